"""The tables of fake jobs: jobs with their versions, evaluations, allocations, deployments.

The leader decides and the log carries whole records (`ChangeWork`). So applying an entry knows no
rule of scheduling, and those rules can change without a new format.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final, TypeVar

import msgspec

from swimnomad.api.job_records import Allocation, Deployment, Evaluation, NomadJob
from swimnomad.names import Value
from swimnomad.nomad.state.tables import Records, Table

Work = NomadJob | Evaluation | Allocation | Deployment
W = TypeVar("W", bound=Work)

THIS_ENTRY: Final = 2**63 - 1
"""In a field of a proposed record: the index of its log entry, which is not known before."""
TABLE_OF: Final[Mapping[type[Any], Table]] = {
    NomadJob: Table.JOBS,
    Evaluation: Table.EVALS,
    Allocation: Table.ALLOCS,
    Deployment: Table.DEPLOYMENTS,
}
WORK_TABLES: Final = tuple(TABLE_OF.values())


class WorkRecords(Value, frozen=True):
    """Records of all four kinds, as commands and snapshots hold them."""

    jobs: tuple[NomadJob, ...] = ()
    evaluations: tuple[Evaluation, ...] = ()
    allocations: tuple[Allocation, ...] = ()
    deployments: tuple[Deployment, ...] = ()

    @classmethod
    def of(cls, records: list[Work]) -> WorkRecords:
        """These records, by kind."""
        kinds: list[Any] = [tuple(one for one in records if type(one) is kind) for kind in TABLE_OF]
        return cls(*kinds)

    def __iter__(self) -> Iterator[Work]:
        """All of them."""
        return iter((*self.jobs, *self.evaluations, *self.allocations, *self.deployments))


def key_of_work(record: Work) -> str:
    """Unique among all kinds. The versions of a job sort from old to new."""
    return f"{record.id} {record.version:020}" if isinstance(record, NomadJob) else record.id


def stamped(record: W, index: int) -> W:
    """A proposed record with the index of its log entry."""
    fields = msgspec.structs.asdict(record).items()
    names = [name for name, value in fields if name.endswith("_index") and value == THIS_ENTRY]
    return msgspec.structs.replace(record, **dict.fromkeys(names, index))


class WorkTables:
    """All records by key, and by the job that they belong to."""

    def __init__(self, records: WorkRecords | None = None) -> None:
        self._all: Records[Work] = Records()
        self._by_job: dict[str, dict[str, Work]] = {}
        for record in records or ():
            self.put(record)

    def put(self, record: Work) -> None:
        """Write a record."""
        key = key_of_work(record)
        known = self._all.get(key)
        if known is not None and known.job_id != record.job_id:
            self.remove(key)
        self._all.put(key, record)
        self._by_job.setdefault(record.job_id, {})[key] = record

    def remove(self, key: str) -> Work | None:
        """Forget a record; returns what it was."""
        record = self._all.remove(key)
        if record is not None:
            del self._by_job[record.job_id][key]
            if not self._by_job[record.job_id]:
                del self._by_job[record.job_id]
        return record

    def records(self) -> WorkRecords:
        """All of them."""
        return WorkRecords.of(list(self._all))

    def job_ids(self) -> list[str]:
        """Of all jobs that have records, purged ones included."""
        return sorted(self._by_job)

    def of_job(self, job_id: str) -> Mapping[str, Work]:
        """The records of a job by key."""
        return self._by_job.get(job_id, {})

    def revision(self, job_id: str) -> tuple[int, int]:
        """Changes with every change of a job's records: their latest write, and their number."""
        records = self.of_job(job_id).values()
        return max((one.modify_index for one in records), default=0), len(records)

    def get(self, kind: type[W], key: str) -> W | None:
        """One record of a kind."""
        found = self._all.get(key)
        return found if isinstance(found, kind) else None

    def find(self, kind: type[W], job_id: str | None = None) -> list[W]:
        """The records of a kind in the order of their keys: all, or those of a job."""
        if job_id is None:
            return [one for one in self._all if isinstance(one, kind)]
        found = self.of_job(job_id).values()
        return sorted([one for one in found if isinstance(one, kind)], key=key_of_work)

    def job(self, job_id: str) -> NomadJob | None:
        """The latest version of a job."""
        return next(reversed(self.find(NomadJob, job_id)), None)

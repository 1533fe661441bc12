"""The tables of fake jobs: job versions, evaluations, allocations and deployments.

The leader does all scheduling and writes complete records to the log (`ChangeWork`). Applying an
entry involves no scheduling logic, so that logic can change without a new log format.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final

from msgspec.structs import astuple, force_setattr, replace

from swimnomad.base.incremental import Incremental, run_now, sort
from swimnomad.base.values import Value
from swimnomad.nomad.api.job_records import Allocation, AllocStub, Deployment, Evaluation, NomadJob
from swimnomad.nomad.state.tables import Table

Work = NomadJob | Evaluation | Allocation | Deployment

THIS_ENTRY: Final = 2**63 - 1
"""Placeholder in a proposed record for the index of its log entry, which is not yet known."""
TABLE_OF: Final[Mapping[type[Any], Table]] = {
    NomadJob: Table.JOBS,
    Evaluation: Table.EVALS,
    Allocation: Table.ALLOCS,
    Deployment: Table.DEPLOYMENTS,
}
WORK_TABLES: Final = tuple(TABLE_OF.values())


class WorkRecords(Value, frozen=True):
    """Jobs, evaluations, allocations and deployments, as stored in commands and snapshots."""

    jobs: tuple[NomadJob, ...] = ()
    evaluations: tuple[Evaluation, ...] = ()
    allocations: tuple[Allocation, ...] = ()
    deployments: tuple[Deployment, ...] = ()

    @classmethod
    def of(cls, records: list[Work]) -> WorkRecords:
        """Group records by type."""
        kinds: list[Any] = [tuple(one for one in records if type(one) is kind) for kind in TABLE_OF]
        return cls(*kinds)

    def __iter__(self) -> Iterator[Work]:
        """Iterate over the records of all types."""
        return iter((*self.jobs, *self.evaluations, *self.allocations, *self.deployments))


def key_of_work(record: Work) -> str:
    """Return a record's key, which is unique across types. Job versions sort oldest first."""
    return f"{record.id} {record.version:020}" if isinstance(record, NomadJob) else record.id


_INDEX_FIELDS: Final = {
    kind: [name for name in kind.__struct_fields__ if name.endswith("_index")] for kind in TABLE_OF
}


def stamped[W: Work](record: W, index: int) -> W:
    """Return a copy of a proposed record with the index of its log entry."""
    names = [name for name in _INDEX_FIELDS[type(record)] if getattr(record, name) == THIS_ENTRY]
    return replace(record, **dict.fromkeys(names, index))


class Deduplicator:
    """Shares equal field values between the allocations of a task group.

    Decoding gives each allocation its own resources and task states. With the maximum number of
    jobs, that is two million containers, and traversing or freeing them would cause a long pause.
    """

    def __init__(self) -> None:
        self._previous: dict[tuple[str, str], AllocStub] = {}

    def share[T](self, record: T) -> T:
        """Deduplicate a record in place; nothing else may refer to it yet."""
        if isinstance(record, AllocStub):
            group = record.job_id, record.task_group
            previous = self._previous.get(group, record)
            values = zip(record.__struct_fields__, astuple(previous), astuple(record), strict=True)
            for name, shared, own in values:
                if shared is not own and shared == own:
                    force_setattr(record, name, shared)
            self._previous[group] = record
        return record


class _JobRecords:
    """The records of one job by key. A write replaces the object, so its caches stay valid."""

    def __init__(self, by_key: Mapping[str, Work]) -> None:
        self.by_key = by_key
        self.revision = max((one.modify_index for one in by_key.values()), default=0), len(by_key)
        self._by_kind: dict[type, tuple[Any, ...]] = {}

    def of_kind[W: Work](self, kind: type[W]) -> tuple[W, ...]:
        if kind not in self._by_kind:
            keys = sorted(key for key, one in self.by_key.items() if type(one) is kind)
            self._by_kind[kind] = tuple(self.by_key[key] for key in keys)
        return self._by_kind[kind]


_NO_RECORDS: Final = _JobRecords({})


class WorkView:
    """Read access to the records, by job."""

    def __init__(self, by_job: Mapping[str, _JobRecords] | None = None) -> None:
        self._by_job = dict(by_job or {})

    def snapshot(self) -> WorkView:
        """Return a view that later writes do not affect. This copies one reference per job."""
        return WorkView(self._by_job)

    def job_ids(self) -> list[str]:
        """Return the sorted IDs of all jobs that have records, including purged jobs."""
        return sorted(self._by_job)

    def of_job(self, job_id: str) -> Mapping[str, Work]:
        """Return the records of a job by key."""
        return self._by_job.get(job_id, _NO_RECORDS).by_key

    def revision(self, job_id: str) -> tuple[int, int]:
        """Return a job's last index and record count, which change with every write to it."""
        return self._by_job.get(job_id, _NO_RECORDS).revision

    def find[W: Work](self, kind: type[W], job_id: str) -> tuple[W, ...]:
        """Return a job's records of one kind, in key order."""
        return self._by_job.get(job_id, _NO_RECORDS).of_kind(kind)

    def job(self, job_id: str) -> NomadJob | None:
        """Return the latest version of a job."""
        return next(reversed(self.find(NomadJob, job_id)), None)

    def scan[W: Work](
        self, kind: type[W], matches: Callable[[W], object] | None = None
    ) -> Incremental[list[W]]:
        """Return the matching records of all jobs in key order, as of the start of the scan."""
        found: list[W] = []
        for records in list(self._by_job.values()):
            found += filter(matches, records.of_kind(kind))
            yield
        return (yield from sort(found, key_of_work))

    def records(self) -> WorkRecords:
        """Return all records. This can take a second, so call it on a snapshot in a thread."""
        kinds: list[Any] = [tuple(run_now(self.scan(kind))) for kind in TABLE_OF]
        return WorkRecords(*kinds)


class WorkTables(WorkView):
    """The current records, which can also be looked up by key."""

    def __init__(self, records: Iterable[Work] = ()) -> None:
        super().__init__()
        self._all: dict[str, Work] = {}
        self.change(records)

    def get[W: Work](self, kind: type[W], key: str) -> W | None:
        """Return the record of this kind with this key."""
        found = self._all.get(key)
        return found if isinstance(found, kind) else None

    def change(self, written: Iterable[Work], removed: Iterable[str] = ()) -> list[Work]:
        """Write records, then delete keys; return the deleted records."""
        copies: dict[str, dict[str, Work]] = {}

        def writable(job_id: str) -> dict[str, Work]:
            if job_id not in copies:
                copies[job_id] = dict(self.of_job(job_id))
            return copies[job_id]

        for record in written:
            key = key_of_work(record)
            if (known := self._all.get(key)) and known.job_id != record.job_id:
                del writable(known.job_id)[key]
            self._all[key] = writable(record.job_id)[key] = record
        deleted = [self._all.pop(key) for key in removed if key in self._all]
        for record in deleted:
            del writable(record.job_id)[key_of_work(record)]
        for job_id, records in copies.items():
            self._by_job[job_id] = _JobRecords(records)
            if not records:
                del self._by_job[job_id]
        return deleted

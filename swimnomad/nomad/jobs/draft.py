"""Drafts, which stage changes to one job's records before the leader commits them."""

from collections.abc import Callable
from operator import attrgetter
from typing import Any, Final

from msgspec.structs import replace

from swimnomad.base.incremental import one_step
from swimnomad.nomad.api.fields import NANOSECONDS
from swimnomad.nomad.api.job_records import (
    DEAD,
    PENDING,
    RUNNING,
    Allocation,
    Deployment,
    Evaluation,
    NomadJob,
)
from swimnomad.nomad.interfaces.failures import coded
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.nomad.state.commands import ChangeWork, Written
from swimnomad.nomad.state.work import THIS_ENTRY, Work, WorkRecords, key_of_work

VERSIONS_KEPT: Final = 6
FINISHED_KEPT: Final = 200
"""Number of finished evaluations, allocations and deployments (each) to keep per job."""


class JobDraft:
    """A job's records with uncommitted changes.

    Attributes:
        state: The state store, for reading only.
        now: The Unix time in nanoseconds.
    """

    def __init__(self, replicated: Replicated, job_id: str, now: int) -> None:
        self.state = replicated.state
        self.new_id = replicated.new_id
        self.job_id = job_id
        self.now = now
        self._before = self.state.work.of_job(job_id)
        self._records = dict(self._before)

    def all[W: Work](self, kind: type[W], matches: Callable[[W], object] | None = None) -> list[W]:
        """Return the matching records of a kind, oldest first."""
        found = [one for one in self._records.values() if isinstance(one, kind)]
        order = attrgetter("create_index", "version" if kind is NomadJob else "id")
        return sorted(filter(matches, found), key=order)

    @property
    def job(self) -> NomadJob | None:
        """The job's latest version, or None if it was purged or never registered."""
        return next(reversed(self.all(NomadJob)), None)

    def version(self, number: int) -> NomadJob | None:
        """Return a version of the job, or None if it is no longer stored."""
        return next((one for one in self.all(NomadJob) if one.version == number), None)

    @property
    def stable_version(self) -> NomadJob | None:
        """The latest stable version, which is kept regardless of its age."""
        return next((one for one in reversed(self.all(NomadJob)) if one.stable), None)

    @property
    def deployment(self) -> Deployment | None:
        """The latest deployment."""
        return next(reversed(self.all(Deployment)), None)

    def put[W: Work](self, record: W, **changes: Any) -> W:  # noqa: ANN401 - fields of any type
        """Store a record in the draft with `changes` applied, and return it."""
        changes |= {"create_index": record.create_index or THIS_ENTRY, "modify_index": THIS_ENTRY}
        if isinstance(record, Evaluation | Allocation):
            changes |= {"create_time": record.create_time or self.now, "modify_time": self.now}
        written: Any = replace(record, **changes)
        self._records[key_of_work(written)] = written
        return written  # type: ignore[no-any-return]

    def remove(self, record: Work) -> None:
        """Delete a record."""
        del self._records[key_of_work(record)]

    def add_version(self, job: NomadJob) -> None:
        """Make `job` the latest version."""
        last = self.job
        self.put(
            replace(job, create_index=last.create_index if last else 0),
            version=last.version + 1 if last else 0,
            job_modify_index=THIS_ENTRY,
            submit_time=self.now,
            stable=False,
            scaling_events=last.scaling_events if last else (),
        )

    def evaluate(self, reason: str, **fields: Any) -> Evaluation:  # noqa: ANN401 - as above
        """Add an evaluation."""
        job = self.job or NomadJob(type="service", priority=50, job_modify_index=THIS_ENTRY)
        evaluation = Evaluation(
            id=self.new_id(),
            job_id=self.job_id,
            triggered_by=reason,
            type=job.type,
            priority=job.priority,
            job_modify_index=job.job_modify_index,
        )
        return self.put(evaluation, **fields)

    def evaluate_job(self, reason: str, priority: int = 0) -> str:
        """Create an evaluation and return its ID, or an empty string for a periodic job.

        A non-zero `priority` overrides the job's priority.

        Raises:
            RequestFailed: The priority is out of range.
        """
        if not 0 <= priority <= 100:
            raise coded(400, "Eval priority must be between 1 and 100 inclusively")
        if self.job and self.job.periodic is not None:
            return ""
        return self.evaluate(reason, **({"priority": priority} if priority else {})).id

    def purge(self) -> None:
        """Delete all versions of the job."""
        for version in self.all(NomadJob):
            self.remove(version)

    def collect_garbage(self) -> None:
        """Delete finished records, and the job itself if it will not run again."""
        job = self.job
        if job and job.status == DEAD and (job.stop or job.type == "batch"):
            self.purge()
        self.forget_finished(0)

    def forget_finished(self, keep: int) -> None:
        """Delete all but the latest `keep` finished records of each kind."""
        job = self.job
        # Without these a job would be deployed again, and a batch job would run again.
        deployment = self.deployment if job else None
        for finished in (
            [one for one in self.all(Evaluation) if not one.is_active],
            [one for one in self.all(Allocation) if not (one.is_active or (job and one.is_wanted))],
            [one for one in self.all(Deployment) if not one.is_active and one is not deployment],
        ):
            for record in finished[: max(len(finished) - keep, 0)]:
                self.remove(record)

    def command(self, event_type: str) -> ChangeWork | None:
        """Return the draft's changes as a command, or None if nothing changed."""
        before, records = self._before, self._records
        if records == before:
            return None
        if (job := self.job) and (status := self._status_of(job)) != job.status:
            self.put(job, status=status)
        older = self.all(NomadJob)[:-1]
        stable, surplus = self.stable_version, max(len(older) + 1 - VERSIONS_KEPT, 0)
        for version in [one for one in older if one is not stable][:surplus]:
            self.remove(version)
        self.forget_finished(FINISHED_KEPT)
        written = [one for key, one in records.items() if one is not before.get(key)]
        removed = tuple(key for key in before if key not in records)
        revision = self.state.work.revision(self.job_id)
        return ChangeWork(event_type, self.job_id, revision, WorkRecords.of(written), removed)

    def _status_of(self, job: NomadJob) -> str:
        if job.type == "system" or job.periodic is not None:
            return DEAD if job.stop else RUNNING
        if any(one.is_active and one.is_wanted for one in self.all(Allocation)):
            return RUNNING
        return PENDING if any(one.is_active for one in self.all(Evaluation)) else DEAD


class JobWriter:
    """Commits changes to jobs on the leader."""

    def __init__(self, replicated: Replicated, services: Services) -> None:
        self._replicated = replicated
        self._services = services

    def draft(self, job_id: str) -> JobDraft:
        """Return a new draft of a job's current records."""
        return JobDraft(self._replicated, job_id, self.now())

    def now(self) -> int:
        """Return the Unix time in nanoseconds."""
        return int(self._services.wall_time() * NANOSECONDS)

    async def change[T](
        self, job_id: str, event_type: str, edit: Callable[[JobDraft], T]
    ) -> tuple[T, int]:
        """Apply `edit` to a draft and commit it, retrying if the job changed concurrently.

        Returns:
            The result of `edit`, and the index of the write (0 if nothing changed).

        Raises:
            OperationError: `edit` raised it, or the change could not be committed.
        """

        def prepare() -> tuple[T, ChangeWork | None]:
            draft = self.draft(job_id)
            return edit(draft), draft.command(event_type)

        while True:
            result, command = await self._services.run_sliced(one_step(prepare))
            if command is None:
                return result, 0
            outcome = await self._replicated.write(command, self._services.now())
            if isinstance(outcome, Written):
                return result, outcome.index

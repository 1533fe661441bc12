"""Child job launches for periodic jobs. The parent itself is never evaluated.

A launch takes two writes: the child, then the launch time in the parent. The child's ID is derived
from its scheduled time, so a new leader that repeats the first write does not create a duplicate.

Source: nomad v1.0.4, nomad/periodic.go.
"""

from typing import Final

from msgspec.structs import replace

from swimnomad.errors import OperationError
from swimnomad.nomad.api.fields import NANOSECONDS
from swimnomad.nomad.api.job_records import DEAD, NomadJob
from swimnomad.nomad.api.jobs import JobRegister
from swimnomad.nomad.jobs.cron import next_launch, periodic_of
from swimnomad.nomad.jobs.draft import JobDraft, JobWriter
from swimnomad.nomad.jobs.registration import register
from swimnomad.nomad.jobs.specs import child_id
from swimnomad.nomad.state.work import WorkView

CHILDREN_KEPT: Final = 20
"""Number of finished child jobs to keep, so that frequent launches do not hit the job limit."""


def children_of(work: WorkView, parent_id: str) -> list[NomadJob]:
    """Return the child jobs of a periodic job, oldest first."""
    prefix = child_id(parent_id, "")
    found = (work.job(one) for one in work.job_ids() if one.startswith(prefix))
    return [job for job in found if job and job.parent_id == parent_id]


def due_time(job: NomadJob | None, now: int) -> int:
    """Return the scheduled launch time in nanoseconds, or 0 if no launch is due."""
    if job is None or job.stop:
        return 0
    due = next_launch(periodic_of(job), max(job.submit_time, job.last_launch))
    return due if 0 < due <= now else 0


async def launch_if_due(writer: JobWriter, work: WorkView, job_id: str) -> None:
    """Launch a periodic job if it is due. Missed launches are coalesced into one.

    Raises:
        OperationError: The launch could not be committed.
    """
    job = work.job(job_id)
    periodic = None if job is None else periodic_of(job)
    due = due_time(job, writer.now())
    if job is None or periodic is None or not due:
        return

    def note(draft: JobDraft) -> None:
        if draft.job:
            draft.put(draft.job, last_launch=draft.now)

    is_running = any(child.status != DEAD for child in children_of(work, job.id))
    try:
        if not (periodic.prohibit_overlap and is_running):
            await launch(writer, work, job, due, is_forced=False)
    except OperationError:
        await writer.change(job.id, "", note)  # Do not retry a rejected child.
        raise
    await writer.change(job.id, "", note)


async def launch(
    writer: JobWriter, work: WorkView, parent: NomadJob, time: int, *, is_forced: bool
) -> tuple[str, int]:
    """Register the child job for `time` (ns); return its evaluation ID and the write index.

    Raises:
        OperationError: The child job was rejected or could not be committed.
    """
    finished = [one for one in children_of(work, parent.id) if one.status == DEAD]
    for old in finished[:-CHILDREN_KEPT]:
        await writer.change(old.id, "", JobDraft.collect_garbage)
    name = child_id(parent.id, str(time // NANOSECONDS))
    child = replace(parent, id=name, name=name, parent_id=parent.id, periodic=None, last_launch=0)

    def edit(draft: JobDraft) -> str:
        if draft.job and not is_forced:
            return ""
        return register(JobRegister(job=child), draft, reason="periodic-job")

    return await writer.change(name, "JobRegistered", edit)

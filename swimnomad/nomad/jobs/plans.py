"""Job plans: a dry run of the scheduler's first step on a draft that is never committed.

Source: nomad v1.0.4, nomad/job_endpoint.go, Plan; scheduler/annotate.go.
"""

from collections import Counter
from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from swimnomad.base.incremental import one_step
from swimnomad.nomad.api.fields import Json
from swimnomad.nomad.api.job_records import Allocation, Evaluation, NomadJob
from swimnomad.nomad.api.jobs import JobPlan, JobPlanned, JobRegister
from swimnomad.nomad.jobs.cron import next_launch, periodic_of
from swimnomad.nomad.jobs.diffs import ADDED, DELETED, EDITED, job_diff
from swimnomad.nomad.jobs.draft import JobDraft, JobWriter
from swimnomad.nomad.jobs.evaluations import carry_out
from swimnomad.nomad.jobs.placement import MIGRATING, UPDATING
from swimnomad.nomad.jobs.registration import register
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.state.work import stamped

_UPDATES: Final = {
    "Ignore": "ignore",
    "Place": "create",
    "Migrate": "migrate",
    "Stop": "destroy",
    "InPlaceUpdate": "in-place update",
    "DestructiveUpdate": "create/destroy update",
    "Canary": "canary",
    "Preemptions": "preemptions",
}
"""The types of allocation update, mapped to their names in a diff."""
_REPLACED: Final = {UPDATING: "DestructiveUpdate", MIGRATING: "Migrate"}
_OF_TASKS: Final = {
    ADDED: "forces create",
    DELETED: "forces destroy",
    EDITED: "forces create/destroy update",
}


async def plan(request: JobPlan, writer: JobWriter, services: Services) -> JobPlanned:
    """Register a job in a draft, evaluate it, and report the outcome.

    Raises:
        RequestFailed: The job would be rejected.
    """
    planned, known, job, counts = await services.run_sliced(
        one_step(lambda: _dry_run(request, writer.draft(request.job.id if request.job else "")))
    )
    if not request.diff:
        return planned
    diff = await services.offload(lambda: _annotated(job_diff(known, job), counts), (known, job))
    return replace(planned, diff=diff)


def _dry_run(
    request: JobPlan, draft: JobDraft
) -> tuple[JobPlanned, NomadJob | None, NomadJob, dict[str, Counter[str]]]:
    """Return the plan without its diff, the old and the new job, and the updates by group."""
    known, before = draft.job, [one for one in draft.all(Allocation) if one.is_wanted]
    register(JobRegister(job=request.job), draft)
    job = draft.job
    assert job is not None
    evaluation = carry_out(draft, draft.evaluate("job-register"))
    counts = _count_updates(job, before, draft, evaluation)
    blocked = [one for one in draft.all(Evaluation) if one.id == evaluation.blocked_eval]
    index = known.job_modify_index if known else 0
    planned = JobPlanned(
        annotations={
            "DesiredTGUpdates": {
                name: {kind: found[kind] for kind in _UPDATES} for name, found in counts.items()
            },
            "PreemptedAllocs": None,
        },
        failed_allocs=evaluation.failed_allocs,
        job_modify_index=index,
        created_evals=tuple(stamped(one, 0) for one in blocked) or None,
        next_periodic_launch=next_launch(periodic_of(job), draft.now),
        index=index,
    )
    return planned, known, job, counts


def _count_updates(
    job: NomadJob, before: list[Allocation], draft: JobDraft, evaluation: Evaluation
) -> dict[str, Counter[str]]:
    """Count the allocation updates of each type, by task group."""
    queued = evaluation.queued_allocations or {}
    counts = {group.name: Counter(Place=queued.get(group.name, 0)) for group in job.task_groups}
    after = {one.id: one for one in draft.all(Allocation)}
    for old in before:
        new, found = after.pop(old.id), counts.setdefault(old.task_group, Counter())
        if new.is_wanted:
            found["Ignore" if new.job_version == old.job_version else "InPlaceUpdate"] += 1
        elif kind := _REPLACED.get(new.desired_description):
            found[kind] += 1
            # Do not count its replacement, placed or queued, as a separate placement.
            found["Place"] -= bool(new.next_allocation) or job.type != "system"
        else:
            found["Stop"] += 1
    for new in after.values():
        if new.eval_id == evaluation.id:
            counts[new.task_group]["Place"] += 1
    return counts


def _annotated(diff: Json, counts: Mapping[str, Counter[str]]) -> Json:
    """Annotate a diff with the effect of each change on the allocations."""
    for group in diff["TaskGroups"] or ():
        found = counts.get(group["Name"], Counter())
        group["Updates"] = {_UPDATES[kind]: count for kind, count in found.items() if count} or None
        for field in group["Fields"] or ():
            if field["Name"] == "Count":
                grows = int(field["New"] or 0) > int(field["Old"] or 0)
                field["Annotations"] = [_OF_TASKS[ADDED if grows else DELETED]]
        for task in group["Tasks"] or ():
            if task["Type"] in _OF_TASKS:
                task["Annotations"] = [_OF_TASKS[task["Type"]]]
    return diff

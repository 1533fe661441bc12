"""Simulation of the allocation updates that clients would send: started, healthy, finished."""

from typing import Final

from msgspec.structs import replace

from swimnomad.nomad.api.fields import NANOSECONDS
from swimnomad.nomad.api.job_records import (
    COMPLETE,
    DEAD,
    PENDING,
    RUNNING,
    Allocation,
    TaskGroup,
    TaskState,
)
from swimnomad.nomad.jobs.deployments import count_allocations, evaluate_deployment, set_health
from swimnomad.nomad.jobs.draft import JobDraft
from swimnomad.nomad.jobs.specs import tasks_of

BATCH_RUN_TIME: Final = 1 * NANOSECONDS


def advance_allocations(draft: JobDraft) -> None:
    """Advance each allocation to its next state when it is due."""
    job, deployment = draft.job, draft.deployment
    groups = {} if job is None else {group.name: group for group in job.task_groups}
    has_progress = False
    for alloc in draft.all(Allocation):
        group, age = groups.get(alloc.task_group), draft.now - alloc.modify_time
        if not alloc.is_active:
            continue
        if not alloc.is_wanted:
            _end(draft, alloc, "Killed", "Task successfully killed")
        elif group is None:
            continue  # an evaluation is about to stop it
        elif alloc.client_status == PENDING:
            _start(draft, alloc, group)
        elif alloc.job_type == "batch" and age >= BATCH_RUN_TIME:
            _end(draft, alloc, "Terminated", "Exit Code: 0")
        elif (
            deployment
            and deployment.is_active
            and (alloc.deployment_id, alloc.is_healthy) == (deployment.id, None)
            and group.update
            and age >= group.update.min_healthy_time
        ):
            set_health(draft, alloc, is_healthy=True)
            has_progress = True
    if has_progress:
        count_allocations(draft)
        evaluate_deployment(draft)


def _start(draft: JobDraft, alloc: Allocation, group: TaskGroup) -> None:
    events = (_event(draft, "Started", "Task started by client"),)
    state = TaskState(state=RUNNING, started_at=draft.now, events=events)
    states = {task.name: state for task in tasks_of(group)}
    draft.put(
        alloc, client_status=RUNNING, client_description="Tasks are running", task_states=states
    )


def _end(draft: JobDraft, alloc: Allocation, kind: str, message: str) -> None:
    event = _event(draft, kind, message)
    states = {
        name: replace(state, state=DEAD, finished_at=draft.now, events=(*state.events, event))
        for name, state in (alloc.task_states or {}).items()
    }
    text = "All tasks have completed"
    draft.put(alloc, client_status=COMPLETE, client_description=text, task_states=states)


def _event(draft: JobDraft, kind: str, message: str) -> dict[str, object]:
    return {"Type": kind, "Time": draft.now, "DisplayMessage": message, "Details": {}}

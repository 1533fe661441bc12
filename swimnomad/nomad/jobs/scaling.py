"""Scaling of task groups, and the scaling events that autoscalers read.

Source: nomad v1.0.4, nomad/job_endpoint.go, Scale, ScaleStatus.
"""

from typing import Final

import msgspec
from msgspec.structs import replace

from swimnomad.nomad.api.job_records import RUNNING, Allocation, NomadJob, ScalingEvent, TaskGroup
from swimnomad.nomad.api.jobs import GroupScale, JobScale, ScaleStatus
from swimnomad.nomad.interfaces.failures import coded
from swimnomad.nomad.jobs.draft import JobDraft
from swimnomad.nomad.jobs.registration import check_index
from swimnomad.nomad.jobs.scaling_policies import policy_of
from swimnomad.nomad.jobs.specs import job_problems
from swimnomad.nomad.state.work import WorkView

EVENTS_KEPT: Final = 20
"""Number of scaling events to keep per job. They are stored with its latest version."""
EVENT_BYTES_MAX: Final = 2_048


def scale(request: JobScale, draft: JobDraft) -> str:
    """Record a scaling event and apply its count, if any; return the evaluation ID or "".

    Raises:
        RequestFailed: The request is invalid or violates the scaling policy.
    """
    job, name, count = draft.job, (request.target or {}).get("Group"), request.count
    if not name:
        raise coded(400, "missing task group name for scaling action")
    if count is not None and request.error:
        raise coded(400, "scaling action should not contain count if error is true")
    if len(msgspec.msgpack.encode((request.message, request.meta))) > EVENT_BYTES_MAX:
        raise coded(400, f"message and meta must not exceed {EVENT_BYTES_MAX} bytes")
    if job is None:
        raise coded(404, f'job "{request.job_id}" not found')
    group = next((one for one in job.task_groups if one.name == name), None)
    if group is None:
        raise coded(400, f'task group "{name}" specified for scaling does not exist in job')
    if count is not None and request.job_modify_index:
        check_index(request.job_modify_index, job)
    event = ScalingEvent(
        group=name,
        time=draft.now,
        count=count,
        previous_count=group.count,
        message=request.message,
        error=request.error,
        meta=request.meta,
        eval_id=None if count is None else _set_count(draft, job, group, count),
    )
    draft.put(draft.job or job, scaling_events=(event, *job.scaling_events)[:EVENTS_KEPT])
    return event.eval_id or ""


def _set_count(draft: JobDraft, job: NomadJob, group: TaskGroup, count: int) -> str:
    policy = policy_of(job, group)
    if policy and count < policy.min:
        raise coded(
            400, f"group count was less than scaling policy minimum: {count} < {policy.min}"
        )
    if policy and count > policy.max:
        raise coded(
            400, f"group count was greater than scaling policy maximum: {count} > {policy.max}"
        )
    if draft.deployment and draft.deployment.is_active:
        raise coded(400, "job scaling blocked due to active deployment")
    groups = tuple(replace(one, count=count) if one is group else one for one in job.task_groups)
    scaled = replace(job, task_groups=groups)
    if problem := next(job_problems(scaled), ""):
        raise coded(400, problem)
    draft.add_version(scaled)
    return draft.evaluate_job("job-scaling")


def scale_status(job_id: str, work: WorkView) -> ScaleStatus | None:
    """Return the desired and actual counts of a job's groups, or None for an unknown job."""
    job = work.job(job_id)
    if job is None:
        return None
    allocs = [one for one in work.find(Allocation, job_id) if one.is_wanted and one.is_active]
    groups = {}
    for group in job.task_groups:
        own = [one for one in allocs if one.task_group == group.name]
        groups[group.name] = GroupScale(
            desired=group.count,
            placed=len(own),
            running=sum(one.client_status == RUNNING for one in own),
            healthy=sum(one.is_healthy is True for one in own),
            unhealthy=sum(one.is_healthy is False for one in own),
            events=tuple(one for one in job.scaling_events if one.group == group.name) or None,
        )
    return ScaleStatus(job.id, job.namespace, job.create_index, job.modify_index, job.stop, groups)

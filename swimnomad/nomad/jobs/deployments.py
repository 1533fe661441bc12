"""The lifecycle of a deployment, from a new service job version until it is healthy.

Source: nomad v1.0.4, nomad/deploymentwatcher/deployment_watcher.go.
"""

from msgspec.structs import replace

from swimnomad.nomad.api.job_records import (
    FAILED,
    RUNNING,
    Allocation,
    AllocHealth,
    Deployment,
    DeploymentState,
    Evaluation,
)
from swimnomad.nomad.jobs.draft import JobDraft
from swimnomad.nomad.jobs.specs import is_same_spec

_TIME_MAX = 2**63 - 1


def current_deployment(draft: JobDraft) -> Deployment | None:
    """Return the latest job version's deployment, creating it if needed. Cancel older ones."""
    job, last = draft.job, draft.deployment
    if job and last and last.job_spec_modify_index == job.job_modify_index:
        return last
    if last and last.is_active:
        why = "due to newer version of job" if job and not job.stop else "because job is stopped"
        draft.put(last, status="cancelled", status_description=f"Cancelled {why}")
    if job is None or job.stop or job.type != "service":
        return None
    groups = {
        group.name: DeploymentState(
            auto_revert=group.update.auto_revert,
            progress_deadline=group.update.progress_deadline,
            desired_total=group.count,
        )
        for group in job.task_groups
        if group.count and group.update and group.update.max_parallel
    }
    if not groups:
        return None
    deployment = Deployment(
        id=draft.new_id(),
        job_id=job.id,
        job_version=job.version,
        job_modify_index=job.modify_index,
        job_spec_modify_index=job.job_modify_index,
        job_create_index=job.create_index,
        task_groups=groups,
    )
    return draft.put(deployment)


def count_allocations(draft: JobDraft) -> None:
    """Update an active deployment's counts, and extend its deadline if it made progress."""
    deployment = draft.deployment
    if deployment is None or not deployment.is_active:
        return
    allocs = [one for one in draft.all(Allocation) if one.deployment_id == deployment.id]
    groups = {}
    for name, state in deployment.task_groups.items():
        own = [one for one in allocs if one.task_group == name]
        healthy = sum(one.is_healthy is True and one.is_wanted for one in own)
        deadline = state.require_progress_by
        if own and state.progress_deadline and (not deadline or healthy > state.healthy_allocs):
            deadline = min(draft.now + state.progress_deadline, _TIME_MAX)
        groups[name] = replace(
            state,
            placed_allocs=len(own),
            healthy_allocs=healthy,
            unhealthy_allocs=sum(one.is_healthy is False for one in own),
            require_progress_by=deadline,
        )
    if groups != deployment.task_groups:
        draft.put(deployment, task_groups=groups)


def set_health(draft: JobDraft, alloc: Allocation, *, is_healthy: bool) -> None:
    """Mark an allocation as healthy or unhealthy. Call `count_allocations` afterwards."""
    health = AllocHealth(healthy=is_healthy, timestamp=draft.now, modify_index=alloc.modify_index)
    draft.put(alloc, deployment_status=health)


def conclude(draft: JobDraft) -> None:
    """Finish a running deployment if it is fully healthy or past its progress deadline."""
    deployment = draft.deployment
    if deployment is None or deployment.status != RUNNING:
        return
    late = [
        one for one in deployment.task_groups.values() if one.healthy_allocs < one.desired_total
    ]
    if not late:
        text = "Deployment completed successfully"
        draft.put(deployment, status="successful", status_description=text)
        if version := draft.version(deployment.job_version):
            draft.put(version, stable=True)
    elif any(0 < one.require_progress_by < draft.now for one in late):
        fail(draft, "Failed due to progress deadline")
        evaluate_deployment(draft)


def fail(draft: JobDraft, reason: str) -> int | None:
    """Fail the latest deployment and return the version that the job reverted to, if any."""
    deployment, job, reverted = draft.deployment, draft.job, None
    assert deployment is not None
    is_current = job and job.job_modify_index == deployment.job_spec_modify_index
    if job and is_current and any(one.auto_revert for one in deployment.task_groups.values()):
        stable = draft.stable_version
        if stable is None:
            reason += " - no stable job version to auto revert to"
        elif not is_same_spec(stable, job):  # Otherwise it would revert forever.
            reason += f" - rolling back to job version {stable.version}"
            reverted = stable.version
            draft.add_version(stable)
    draft.put(deployment, status=FAILED, status_description=reason)
    return reverted


def evaluate_deployment(draft: JobDraft) -> Evaluation:
    """Create an evaluation for a change to the latest deployment."""
    assert draft.deployment is not None
    return draft.evaluate("deployment-watcher", deployment_id=draft.deployment.id)

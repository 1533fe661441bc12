"""Registration of a job in a draft. Error messages match Nomad's.

Source: nomad v1.0.4, nomad/job_endpoint.go, Register, validateJobUpdate.
"""

import msgspec
from msgspec.structs import replace

from swimnomad.nomad.api.fields import Json
from swimnomad.nomad.api.job_records import NomadJob, TaskGroup
from swimnomad.nomad.api.jobs import JobRegister
from swimnomad.nomad.api.nodes import DEFAULT_POOL
from swimnomad.nomad.api.operations import DEFAULT_NAMESPACE
from swimnomad.nomad.interfaces.failures import RequestFailed, errors_text
from swimnomad.nomad.jobs.draft import JobDraft
from swimnomad.nomad.jobs.scaling_policies import with_whole_policies
from swimnomad.nomad.jobs.specs import JOBS_MAX, is_same_spec, job_problems


def register(request: JobRegister, draft: JobDraft, reason: str = "job-register") -> str:
    """Add the job as a new version if it changed; return the evaluation ID, if any.

    Raises:
        RequestFailed: The job is invalid or conflicts with the existing one.
    """
    job, known = request.job, draft.job
    if job is None:
        raise RequestFailed("missing job for registration")
    if problems := list(job_problems(job)):
        raise RequestFailed(errors_text(problems))
    if request.enforce_index:
        check_index(request.job_modify_index, known)
    if known is None and len(draft.state.work.job_ids()) >= JOBS_MAX:
        raise RequestFailed(
            f"no more than {JOBS_MAX} jobs are allowed; run `system gc` to remove old ones"
        )
    if known and known.type != job.type:
        raise RequestFailed(f'cannot update job from type "{known.type}" to "{job.type}"')
    if known and _kind(known) != _kind(job):
        raise RequestFailed(f"cannot update {_kind(known)} job to being {_kind(job)}")
    if known and (request.preserve_counts or request.preserve_resources):
        old = {group.name: group for group in known.task_groups}
        groups = tuple(_preserved(request, one, old.get(one.name, one)) for one in job.task_groups)
        merged = replace(job, task_groups=groups)
        return register(JobRegister(job=merged, eval_priority=request.eval_priority), draft)
    job = replace(
        job,
        namespace=DEFAULT_NAMESPACE,
        datacenters=job.datacenters or ("*",),
        # Normalize defaults, so that reading a job and resubmitting it is not a change.
        node_pool="" if job.node_pool == DEFAULT_POOL else job.node_pool,
        consul_namespace=job.consul_namespace or None,
        consul_token="",
        vault_token="",
    )
    job = with_whole_policies(job)
    if known is None or not is_same_spec(job, known):
        draft.add_version(job)
    return draft.evaluate_job(reason, request.eval_priority)


def _preserved(request: JobRegister, new: TaskGroup, old: TaskGroup) -> TaskGroup:
    """Return the new group, preserving the old count and task resources if requested."""
    if request.preserve_counts:
        new = replace(new, count=old.count)
    if not request.preserve_resources:
        return new
    old_tasks, tasks = (msgspec.convert(group.tasks, list[Json]) for group in (old, new))
    kept = {task["Name"]: {"Resources": task.get("Resources", {})} for task in old_tasks}
    return replace(new, tasks=tuple(task | kept.get(task["Name"], {}) for task in tasks))


def _kind(job: NomadJob) -> str:
    return "non-periodic" if job.periodic is None else "periodic"


def check_index(wanted: int, known: NomadJob | None) -> None:
    """Raise unless the job's modify index is `wanted`. 0 means the job must not exist."""
    if wanted == (known.job_modify_index if known else 0):
        return
    if known is None:
        found = "job does not exist"
    elif not wanted:
        found = "job already exists"
    else:
        found = f"job exists with conflicting job modify index: {known.job_modify_index}"
    raise RequestFailed(f"Enforcing job modify index {wanted}: {found}")

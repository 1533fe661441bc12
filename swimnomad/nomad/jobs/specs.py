"""Validation of job specifications, and accessors for their tasks and resources.

Source: nomad v1.0.4, nomad/structs/structs.go, Job.Validate, Job.SpecChanged.
"""

from collections.abc import Iterator
from typing import Any, Final

import msgspec

from swimnomad.base.values import Value
from swimnomad.nomad.api.job_records import NomadJob, TaskGroup
from swimnomad.nomad.api.nodes import ALL_POOL, DEFAULT_POOL
from swimnomad.nomad.jobs.cron import periodic_problems
from swimnomad.nomad.jobs.scaling_policies import policy_problems

JOBS_MAX: Final = 1_000
TASKS_MAX: Final = 200
"""Maximum tasks across a job's allocations. Replacing them all must fit in one log entry."""
JOB_BYTES_MAX: Final = 65_536
NAME_BYTES_MAX: Final = 64
LIMIT_PREFIX: Final = "Fake jobs cannot have"
"""Prefix of the validation errors that are specific to swimnomad."""


class _Resources(Value, frozen=True, rename={"cpu": "CPU", "memory_mb": "MemoryMB"}):
    cpu: int = 0
    memory_mb: int = 0


class TaskSpec(Value, frozen=True, rename="pascal"):
    """The task fields that swimnomad uses."""

    name: str = ""
    driver: str = ""
    resources: _Resources = _Resources()


class _Disk(Value, frozen=True, rename={"size_mb": "SizeMB"}):
    size_mb: int = 0


def tasks_of(group: TaskGroup) -> list[TaskSpec]:
    """Return the tasks of a task group that has passed validation."""
    return msgspec.convert(group.tasks, list[TaskSpec])


def resources_of(group: TaskGroup) -> dict[str, Any]:
    """Return the resource fields for an allocation of this task group."""
    asked = {task.name: task.resources for task in tasks_of(group)}
    disk = {"DiskMB": msgspec.convert(group.ephemeral_disk or {}, _Disk).size_mb}
    total = _Resources(
        sum(one.cpu for one in asked.values()), sum(one.memory_mb for one in asked.values())
    )
    tasks = {
        name: {"Cpu": {"CpuShares": one.cpu}, "Memory": {"MemoryMB": one.memory_mb}}
        for name, one in asked.items()
    }
    return {
        "resources": msgspec.to_builtins(total) | disk,
        "shared_resources": disk,
        "task_resources": msgspec.to_builtins(asked),
        "allocated_resources": {"Tasks": tasks, "Shared": disk},
    }


def child_id(parent_id: str, seconds: str) -> str:
    """Return the child job ID for a periodic launch at this Unix time."""
    return f"{parent_id}/periodic-{seconds}"


def allows_datacenter(job: NomadJob, datacenter: str) -> bool:
    """Return whether a datacenter matches any of the job's patterns (`*` is a wildcard)."""
    return any(_matches(pattern, datacenter) for pattern in job.datacenters)


def _matches(pattern: str, text: str) -> bool:
    # Not fnmatch: Nomad has no other wildcard, and compiling many patterns would block the agent.
    if "*" not in pattern:
        return pattern == text
    first, *middle, last = pattern.split("*")
    if not text.startswith(first):
        return False
    rest = text[len(first) :]
    for part in filter(None, middle):
        _, found, rest = rest.partition(part)
        if not found:
            return False
    return rest.endswith(last)


def is_same_spec(one: NomadJob, other: NomadJob) -> bool:
    """Return whether two jobs are equal apart from the fields that servers set."""
    names = "status status_description stable version submit_time scaling_events last_launch"
    names += " create_index modify_index job_modify_index"
    return msgspec.structs.replace(one, **{n: getattr(other, n) for n in names.split()}) == other


def job_problems(job: NomadJob) -> Iterator[str]:
    """Yield a job's validation errors, using Nomad's wording where applicable."""
    for what, value in (("ID", job.id), ("name", job.name), ("task groups", job.task_groups)):
        if not value:
            yield f"Missing job {what}"
    if "" in job.datacenters:
        yield "Job datacenter must be non-empty string"
    if job.node_pool not in ("", DEFAULT_POOL, ALL_POOL):
        yield f'job "{job.id}" is in nonexistent node pool "{job.node_pool}"'
    if " " in job.id:
        yield "Job ID contains a space"
    if job.type not in ("service", "batch", "system"):
        yield f'Invalid job type: "{job.type}"'
    if not 1 <= job.priority <= 100:
        yield "Job priority must be between [1, 100]"
    try:
        if limit := _limit_passed(job):
            yield f"{LIMIT_PREFIX} {limit}"
            return
        yield from periodic_problems(job)
        yield from _name_problems("Job task group", [group.name for group in job.task_groups])
        for group in job.task_groups:
            for problem in _group_problems(job, group):
                yield f"Task group {group.name} validation failed: {problem}"
    except (msgspec.ValidationError, UnicodeError) as error:
        yield f"Failed to decode job: {error}"


def _limit_passed(job: NomadJob) -> str:
    groups = job.task_groups
    if len(msgspec.msgpack.encode(msgspec.structs.replace(job, scaling_events=()))) > JOB_BYTES_MAX:
        return f"more than {JOB_BYTES_MAX} bytes"
    if sum(max(group.count, 1) * len(group.tasks) for group in groups) > TASKS_MAX:
        return f"more than {TASKS_MAX} tasks across all allocations"
    names = [job.id, *(group.name for group in groups)]
    names += [task.name for group in groups for task in tasks_of(group)]
    if job.id.startswith("/") or any(len(name.encode()) > NAME_BYTES_MAX for name in names):
        return f"an ID that starts with a slash, or names longer than {NAME_BYTES_MAX} bytes"
    limit = NAME_BYTES_MAX - len(child_id("", "1234567890"))
    if job.periodic is not None and len(job.id.encode()) > limit:
        return f"a periodic block and an ID longer than {limit} bytes"
    if (job.parameterized_job, job.multiregion) != (None, None):
        return "a parameterized or multiregion block"
    return "canaries" if any(group.update and group.update.canary for group in groups) else ""


def _group_problems(job: NomadJob, group: TaskGroup) -> Iterator[str]:
    if group.count < 0:
        yield "Task group count can't be negative"
    if job.type == "system" and group.count > 1:
        yield "Count cannot exceed 1 with system scheduler"
    if not group.tasks:
        yield "Missing tasks for task group"
    if group.update and min(group.update.max_parallel, group.update.progress_deadline) < 0:
        yield "Max parallel and progress deadline can not be less than zero"
    if not all(0 <= amount < 2**63 for amount in resources_of(group)["resources"].values()):
        yield "Resources are out of range"
    yield from (f"Scaling policy invalid: {problem}" for problem in policy_problems(job, group))
    tasks = tasks_of(group)
    yield from _name_problems("Task", [task.name for task in tasks])
    if not all(task.driver for task in tasks):
        yield "Missing task driver"


def _name_problems(what: str, names: list[str]) -> Iterator[str]:
    for place, name in enumerate(names):
        if not name:
            yield f"{what} {place + 1} missing name"
        elif name in names[:place]:
            yield f"{what} {place + 1} redefines '{name}'"

"""The scaling policies of task groups, which autoscalers read.

They have no table of their own: each is read from the `Scaling` block of a job's latest version.

Source: nomad v1.0.4, nomad/scaling_endpoint.go; structs/structs.go, validateScalingPolicy.
"""

import hashlib
import uuid
from collections.abc import Iterator
from typing import Annotated

import msgspec
from msgspec.structs import replace

from swimnomad.base.incremental import Incremental
from swimnomad.base.values import Value
from swimnomad.nomad.api.fields import to_json
from swimnomad.nomad.api.job_records import NomadJob, ScalingPolicy, TaskGroup
from swimnomad.nomad.state.work import WorkView

_Count = Annotated[int, msgspec.Meta(le=2**63 - 1)]


class _Block(Value, frozen=True, rename="pascal"):
    min: _Count | None = None
    max: _Count | None = None
    enabled: bool | None = None
    type: str | None = None
    policy: dict[str, object] | None = None


def policy_of(job: NomadJob, group: TaskGroup) -> ScalingPolicy | None:
    """Return a group's scaling policy with Nomad's defaults. Its ID is stable across versions.

    Raises:
        msgspec.ValidationError: A field of the block has the wrong type.
    """
    if group.scaling is None:
        return None
    block = msgspec.convert(group.scaling, _Block)
    digest = hashlib.sha256(f"{job.id} {group.name}".encode()).digest()
    return ScalingPolicy(
        id=str(uuid.UUID(bytes=digest[:16])),
        type=block.type or "horizontal",
        target={"Namespace": job.namespace, "Job": job.id, "Group": group.name},
        policy=block.policy,
        min=group.count if block.min is None else block.min,
        max=-1 if block.max is None else block.max,
        enabled=block.enabled is not False,
    )


def with_whole_policies(job: NomadJob) -> NomadJob:
    """Return the job with defaults and IDs filled into its `Scaling` blocks.

    Raises:
        msgspec.ValidationError: A field of a block has the wrong type.
    """
    groups = [
        replace(group, scaling=to_json(policy)) if (policy := policy_of(job, group)) else group
        for group in job.task_groups
    ]
    return replace(job, task_groups=tuple(groups))


def policy_problems(job: NomadJob, group: TaskGroup) -> Iterator[str]:
    """Yield the validation errors for a task group's scaling policy."""
    policy = policy_of(job, group)
    if policy is None:
        return
    if policy.type != "horizontal":
        yield f'type "{policy.type}" is not supported'
    if policy.max < 0:
        yield "maximum count must be specified and non-negative"
    elif policy.max < policy.min:
        yield "maximum count must not be less than minimum count"
    elif policy.max < group.count:
        yield "task group count must not be greater than maximum count in scaling policy"
    if policy.min < 0:
        yield "minimum count must be specified and non-negative"
    elif group.count < policy.min:
        yield "task group count must not be less than minimum count in scaling policy"


def all_policies(work: WorkView) -> Incremental[list[ScalingPolicy]]:
    """Return the policies of all jobs that are not stopped."""
    found: list[ScalingPolicy] = []
    for job in filter(None, map(work.job, work.job_ids())):
        policies = () if job.stop else (policy_of(job, group) for group in job.task_groups)
        found += (
            replace(one, create_index=job.create_index, modify_index=job.job_modify_index)
            for one in filter(None, policies)
        )
        yield
    return found

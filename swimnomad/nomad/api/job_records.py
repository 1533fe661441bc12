"""Records for jobs, evaluations, allocations and deployments.

They come from servers with fake jobs enabled, or from a real Nomad region. Fields that fake jobs do
not use pass through as `Detail`. Durations and integer times are in nanoseconds.

Source: nomad v1.0.4, nomad/structs/structs.go.
"""

from collections.abc import Mapping
from typing import Annotated, Final

from swimnomad.nomad.api.fields import LATER, OPTIONAL, UNSENT, ApiRecord, Int, Named, TimeNs
from swimnomad.nomad.api.nodes import Detail, PoolName
from swimnomad.nomad.api.operations import DEFAULT_NAMESPACE

PENDING: Final = "pending"
RUNNING: Final = "running"
COMPLETE: Final = "complete"
BLOCKED: Final = "blocked"
PAUSED: Final = "paused"
FAILED: Final = "failed"
DEAD: Final = "dead"
LOST: Final = "lost"


class WorkRecord(ApiRecord, frozen=True, kw_only=True):
    """The fields common to jobs, evaluations, allocations and deployments."""

    id: str = ""
    namespace: str = DEFAULT_NAMESPACE
    create_index: int = 0
    modify_index: int = 0


# --- jobs -----------------------------------------------------------------------------------------


class UpdateStrategy(ApiRecord, frozen=True, kw_only=True):
    """The rolling update settings of a task group."""

    stagger: Int = 0
    max_parallel: Int = 0
    health_check: str = ""
    min_healthy_time: Int = 0
    healthy_deadline: Int = 0
    progress_deadline: Int = 0
    auto_revert: bool = False
    auto_promote: bool = False
    canary: Int = 0


class TaskGroup(ApiRecord, frozen=True, kw_only=True):
    """A set of tasks that run together, with `count` instances."""

    name: str = ""
    count: Int = 0
    update: UpdateStrategy | None = None
    tasks: tuple[Detail, ...] = ()
    migrate: Detail = None
    constraints: tuple[Detail, ...] | None = None
    scaling: Detail = None
    restart_policy: Detail = None
    ephemeral_disk: Detail = None
    meta: Mapping[str, str] | None = None
    reschedule_policy: Detail = None
    affinities: tuple[Detail, ...] | None = None
    spreads: tuple[Detail, ...] | None = None
    networks: tuple[Detail, ...] | None = None
    services: tuple[Detail, ...] | None = None
    volumes: Detail = None
    shutdown_delay: Int | None = None
    stop_after_client_disconnect: Int | None = None
    consul: Annotated[Detail, LATER, OPTIONAL] = None


class ScalingPolicyStub(ApiRecord, frozen=True, kw_only=True):
    """A scaling policy summary; `target` names its namespace, job and group."""

    id: str = ""
    enabled: bool = False
    type: str = ""
    target: Mapping[str, str] = {}
    create_index: int = 0
    modify_index: int = 0


class ScalingPolicy(ScalingPolicyStub, frozen=True, kw_only=True):
    """The bounds on a task group's count, and an opaque `policy` for autoscalers."""

    policy: Detail = None
    min: Int = 0
    max: Int = 0


class ScalingEvent(ApiRecord, frozen=True, kw_only=True):
    """A change to a task group's count, or a message from an autoscaler."""

    time: Int
    count: Int | None
    previous_count: Int
    message: str
    error: bool
    meta: Detail
    eval_id: str | None
    group: Annotated[str, UNSENT] = ""


class _JobHead(WorkRecord, frozen=True, kw_only=True):
    parent_id: str = ""
    name: str = ""
    type: str = ""
    priority: Int = 0
    datacenters: tuple[str, ...] = ()
    node_pool: PoolName = ""
    multiregion: Detail = None
    stop: bool = False
    status: str = ""
    status_description: str = ""
    submit_time: Int = 0
    job_modify_index: int = 0


class NomadJob(_JobHead, frozen=True, kw_only=True):
    """One version of a job."""

    region: str = ""
    all_at_once: bool = False
    constraints: tuple[Detail, ...] | None = None
    affinities: tuple[Detail, ...] | None = None
    spreads: tuple[Detail, ...] | None = None
    task_groups: tuple[TaskGroup, ...] = ()
    update: UpdateStrategy = UpdateStrategy()
    periodic: Detail = None
    parameterized_job: Detail = None
    dispatched: bool = False
    payload: bytes | None = None
    meta: Mapping[str, str] | None = None
    consul_token: str = ""
    vault_token: str = ""
    vault_namespace: str = ""
    consul_namespace: Annotated[str | None, LATER, OPTIONAL] = None
    ui: Annotated[Detail, LATER, OPTIONAL] = None
    nomad_token_id: str = ""
    stable: bool = False
    version: int = 0
    scaling_events: Annotated[tuple[ScalingEvent, ...], UNSENT] = ()
    last_launch: Annotated[int, UNSENT] = 0

    @property
    def job_id(self) -> str:
        """Alias for the job's ID, for consistency with the other record types."""
        return self.id


class GroupCounts(ApiRecord, frozen=True, kw_only=True):
    """A task group's allocation counts by status; `queued` ones are not yet placed."""

    queued: Int = 0
    complete: Int = 0
    failed: Int = 0
    running: Int = 0
    starting: Int = 0
    lost: Int = 0


class JobCounts(ApiRecord, frozen=True, kw_only=True):
    """The summary of a job, by task group."""

    job_id: str
    namespace: str
    summary: Mapping[str, GroupCounts]
    children: Detail
    create_index: int
    modify_index: int


class JobStub(_JobHead, frozen=True, kw_only=True):
    """A job summary, as returned by list operations."""

    periodic: bool = False
    parameterized_job: bool = False
    job_summary: JobCounts | None = None
    meta: Annotated[Mapping[str, str] | None, LATER, OPTIONAL] = None


# --- evaluations ----------------------------------------------------------------------------------


class Evaluation(WorkRecord, frozen=True, kw_only=True):
    """A scheduling request that reconciles a job with its allocations, and its result."""

    priority: Int = 0
    type: str = ""
    triggered_by: str = ""
    job_id: str = ""
    job_modify_index: int = 0
    node_id: str = ""
    node_modify_index: int = 0
    deployment_id: str = ""
    status: str = PENDING
    status_description: str = ""
    wait: Int = 0
    wait_until: TimeNs = 0
    next_eval: str = ""
    previous_eval: str = ""
    blocked_eval: str = ""
    related_evals: Annotated[tuple[Detail, ...] | None, LATER, OPTIONAL] = None
    failed_allocs: Annotated[Detail, Named("FailedTGAllocs")] = None
    class_eligibility: Detail = None
    quota_limit_reached: str = ""
    escaped_computed_class: bool = False
    annotate_plan: bool = False
    queued_allocations: Mapping[str, Int] | None = None
    snapshot_index: int = 0
    create_time: Int = 0
    modify_time: Int = 0

    @property
    def is_active(self) -> bool:
        """Whether the evaluation is pending or blocked."""
        return self.status in (PENDING, BLOCKED)


# --- allocations ----------------------------------------------------------------------------------


class TaskState(ApiRecord, frozen=True, kw_only=True):
    """The state of one task in an allocation."""

    state: str = PENDING
    failed: bool = False
    restarts: int = 0
    last_restart: TimeNs = 0
    started_at: TimeNs = 0
    finished_at: TimeNs = 0
    events: tuple[Detail, ...] = ()


class AllocHealth(ApiRecord, frozen=True, kw_only=True):
    """Whether an allocation counts as healthy in its deployment."""

    healthy: bool | None = None
    timestamp: TimeNs = 0
    canary: bool = False
    modify_index: int = 0


class DesiredTransition(ApiRecord, frozen=True, kw_only=True):
    """The action that the next evaluation should take on an allocation."""

    migrate: bool | None = None
    reschedule: bool | None = None
    force_reschedule: bool | None = None


class AllocStub(WorkRecord, frozen=True, kw_only=True):
    """An allocation summary, as returned by list operations."""

    eval_id: str = ""
    name: str = ""
    node_id: str = ""
    node_name: str = ""
    job_id: str = ""
    job_type: str = ""
    job_version: int = 0
    task_group: str = ""
    allocated_resources: Annotated[Detail, OPTIONAL] = None
    desired_status: str = "run"
    desired_description: str = ""
    desired_transition: DesiredTransition = DesiredTransition()
    client_status: str = PENDING
    client_description: str = ""
    task_states: Mapping[str, TaskState] | None = None
    deployment_status: AllocHealth | None = None
    followup_eval_id: str = ""
    reschedule_tracker: Detail = None
    preempted_allocations: tuple[str, ...] | None = None
    preempted_by_allocation: str = ""
    create_time: Int = 0
    modify_time: Int = 0


class Allocation(AllocStub, frozen=True, kw_only=True):
    """One instance of a task group on one node. It is stored without its `job`."""

    job: NomadJob | None = None
    resources: Detail = None
    shared_resources: Detail = None
    task_resources: Detail = None
    metrics: Detail = None
    previous_allocation: str = ""
    next_allocation: str = ""
    deployment_id: str = ""
    alloc_modify_index: int = 0

    @property
    def is_active(self) -> bool:
        """Whether the allocation is pending or running."""
        return self.client_status in (PENDING, RUNNING)

    @property
    def is_wanted(self) -> bool:
        """Whether the allocation's desired status is `run`."""
        return self.desired_status == "run"

    @property
    def is_healthy(self) -> bool | None:
        """The allocation's deployment health, or None if it is not yet determined."""
        return None if self.deployment_status is None else self.deployment_status.healthy


# --- deployments ----------------------------------------------------------------------------------


class DeploymentState(ApiRecord, frozen=True, kw_only=True):
    """The progress of one task group in a deployment."""

    auto_revert: bool = False
    auto_promote: bool = False
    progress_deadline: Int = 0
    require_progress_by: TimeNs = 0
    promoted: bool = False
    placed_canaries: tuple[str, ...] | None = None
    desired_canaries: Int = 0
    desired_total: Int = 0
    placed_allocs: Int = 0
    healthy_allocs: Int = 0
    unhealthy_allocs: Int = 0


class Deployment(WorkRecord, frozen=True, kw_only=True):
    """The rollout of one version of a job."""

    job_id: str
    job_version: int
    job_modify_index: int
    job_spec_modify_index: int
    job_create_index: int
    task_groups: Mapping[str, DeploymentState]
    is_multiregion: bool = False
    status: str = RUNNING
    status_description: str = "Deployment is running"

    @property
    def is_active(self) -> bool:
        """Whether the deployment is running or paused."""
        return self.status in (RUNNING, PAUSED)

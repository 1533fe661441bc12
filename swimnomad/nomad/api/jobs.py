"""Operations on jobs, evaluations, allocations and deployments.

Source: nomad v1.0.4, nomad/job_endpoint.go, eval_endpoint.go, alloc_endpoint.go,
deployment_endpoint.go.
"""

from collections.abc import Mapping
from typing import Annotated

from swimnomad.nomad.api import job_records as records
from swimnomad.nomad.api.fields import LATER, ApiRecord, Clean, Int, Named, TimeNs
from swimnomad.nomad.api.nodes import DETAIL_DEPTH_MAX, Detail, WithResources, detail_within
from swimnomad.nomad.api.operations import Answered, Done, Read, Right, Write, operation

Diff = Annotated[object, detail_within(2 * DETAIL_DEPTH_MAX + 8)]
"""A diff of two jobs. It nests twice as deep as a job: a list and an entry per level."""

# --- replies --------------------------------------------------------------------------------------


class JobsFound(Answered, frozen=True, kw_only=True):
    """Jobs, sorted by ID."""

    jobs: tuple[records.JobStub, ...] | None = None


class JobFound(Answered, frozen=True, kw_only=True):
    """The requested job, or None if it does not exist."""

    job: records.NomadJob | None = None


class SummaryFound(Answered, frozen=True, kw_only=True):
    """The job's summary, or None if the job does not exist."""

    job_summary: records.JobCounts | None = None


class VersionsFound(Answered, frozen=True, kw_only=True):
    """A job's versions, newest first, and the diff between each version and its predecessor."""

    versions: tuple[records.NomadJob, ...] | None = None
    diffs: tuple[Diff, ...] | None = None


class EvalsFound(Answered, frozen=True, kw_only=True):
    """Evaluations, sorted by ID."""

    evaluations: tuple[records.Evaluation, ...] | None = None


class EvalFound(Answered, frozen=True, kw_only=True):
    """The requested evaluation, or None if it does not exist."""

    eval: records.Evaluation | None = None


class AllocsFound(Answered, frozen=True, kw_only=True):
    """Allocations, sorted by ID."""

    allocations: tuple[records.AllocStub, ...] | None = None


class NodeAllocsFound(Answered, frozen=True, kw_only=True):
    """The full allocation records of a node."""

    allocs: tuple[records.Allocation, ...] | None = None


class AllocFound(Answered, frozen=True, kw_only=True):
    """The requested allocation, or None if it does not exist."""

    alloc: records.Allocation | None = None


class DeploymentsFound(Answered, frozen=True, kw_only=True):
    """Deployments, sorted by ID."""

    deployments: tuple[records.Deployment, ...] | None = None


class DeploymentFound(Answered, frozen=True, kw_only=True):
    """The requested deployment, or None if it does not exist."""

    deployment: records.Deployment | None = None


class JobWritten(Answered, frozen=True, kw_only=True):
    """The result of a job update, including the evaluation that it triggered."""

    eval_id: str = ""
    eval_create_index: int = 0
    job_modify_index: int = 0
    warnings: str = ""


class JobValidated(ApiRecord, frozen=True, kw_only=True):
    """The errors and warnings from validating a job."""

    driver_config_validated: bool = False
    validation_errors: tuple[str, ...] | None = None
    error: str = ""
    warnings: str = ""


class JobPlanned(ApiRecord, frozen=True, kw_only=True):
    """The result of a job dry run; `job_modify_index` refers to the current version."""

    annotations: Detail = None
    failed_allocs: Annotated[Detail, Named("FailedTGAllocs")] = None
    job_modify_index: int = 0
    created_evals: tuple[records.Evaluation, ...] | None = None
    diff: Diff = None
    next_periodic_launch: TimeNs = 0
    warnings: str = ""
    index: int = 0


class PeriodicForced(ApiRecord, frozen=True, kw_only=True):
    """The evaluation of the launched job."""

    eval_id: str = ""
    eval_create_index: int = 0
    index: int = 0


class AllocStopped(ApiRecord, frozen=True, kw_only=True):
    """The evaluation that replaces an allocation."""

    eval_id: str = ""
    index: int = 0


class DeploymentWritten(ApiRecord, frozen=True, kw_only=True):
    """The result of a deployment update, including the evaluation that it triggered."""

    eval_id: str = ""
    eval_create_index: int = 0
    deployment_modify_index: int = 0
    reverted_job_version: int | None = None
    index: int = 0


# --- jobs -----------------------------------------------------------------------------------------


@operation("Job.List", Right.LIST_JOBS, http="GET /v1/jobs")
class JobList(Read[JobsFound], frozen=True, kw_only=True):
    """List jobs."""

    meta: Annotated[bool, LATER] = False


@operation("Job.GetJob", Right.READ_JOB, http="GET /v1/job/{name}", missing="job not found")
class JobGetJob(Read[JobFound], frozen=True, kw_only=True):
    """Read a job."""

    job_id: str = ""


@operation(
    "Job.Summary", Right.READ_JOB, http="GET /v1/job/{name}/summary", missing="job not found"
)
class JobSummary(Read[SummaryFound], frozen=True, kw_only=True):
    """Count a job's allocations by status."""

    job_id: str = ""


@operation(
    "Job.GetJobVersions",
    Right.READ_JOB,
    http="GET /v1/job/{name}/versions",
    missing="job versions not found",
    is_whole=True,
)
class JobGetJobVersions(Read[VersionsFound], frozen=True, kw_only=True):
    """List a job's versions."""

    job_id: str = ""
    diffs: bool = False


@operation("Job.Evaluations", Right.READ_JOB, http="GET /v1/job/{name}/evaluations")
class JobEvaluations(Read[EvalsFound], frozen=True, kw_only=True):
    """List a job's evaluations."""

    job_id: str = ""


@operation("Job.Allocations", Right.READ_JOB, http="GET /v1/job/{name}/allocations")
class JobAllocations(Read[AllocsFound], frozen=True, kw_only=True):
    """List a job's allocations."""

    job_id: str = ""


@operation("Job.Deployments", Right.READ_JOB, http="GET /v1/job/{name}/deployments")
class JobDeployments(Read[DeploymentsFound], frozen=True, kw_only=True):
    """List a job's deployments."""

    job_id: str = ""


@operation("Job.LatestDeployment", Right.READ_JOB, http="GET /v1/job/{name}/deployment")
class JobLatestDeployment(Read[DeploymentFound], frozen=True, kw_only=True):
    """Read a job's latest deployment."""

    job_id: str = ""


@operation("Job.Register", Right.SUBMIT_JOB)
class JobRegister(Write[JobWritten], frozen=True, kw_only=True):
    """Create or update a job; `enforce_index` makes it a check-and-set."""

    job: records.NomadJob | None = None
    enforce_index: bool = False
    job_modify_index: int = 0
    preserve_counts: bool = False
    preserve_resources: Annotated[bool, LATER] = False
    eval_priority: Annotated[Int, LATER] = 0


@operation("Job.Plan", Right.SUBMIT_JOB)
class JobPlan(Write[JobPlanned], frozen=True, kw_only=True):
    """Dry-run a job registration; `diff` also returns the changes to the job."""

    job: records.NomadJob | None = None
    diff: bool = False


@operation("Job.Validate", Right.READ_JOB)
class JobValidate(Write[JobValidated], frozen=True, kw_only=True):
    """Check a job without registering it."""

    job: records.NomadJob | None = None


@operation("Job.Deregister", Right.SUBMIT_JOB, http="DELETE /v1/job/{name}?eval_priority")
class JobDeregister(Write[JobWritten], frozen=True, kw_only=True):
    """Stop a job; `purge` also deletes it."""

    job_id: str = ""
    purge: bool = False
    eval_priority: Annotated[Int, LATER] = 0


@operation("Job.Evaluate", Right.READ_JOB, http="PUT,POST /v1/job/{name}/evaluate")
class JobEvaluate(Write[JobWritten], frozen=True, kw_only=True):
    """Create an evaluation for a job."""

    job_id: str = ""


@operation("Periodic.Force", Right.DISPATCH_JOB, http="PUT,POST /v1/job/{name}/periodic/force")
class PeriodicForce(Write[PeriodicForced], frozen=True, kw_only=True):
    """Launch a periodic job now."""

    job_id: str = ""


@operation("Job.Revert", Right.SUBMIT_JOB, http="PUT,POST /v1/job/{name}/revert")
class JobRevert(Write[JobWritten], frozen=True, kw_only=True):
    """Revert a job to an earlier version."""

    job_id: str = ""
    job_version: int = 0
    enforce_prior_version: int | None = None


@operation("Job.Stable", Right.SUBMIT_JOB, http="PUT,POST /v1/job/{name}/stable")
class JobStable(Write[JobWritten], frozen=True, kw_only=True):
    """Mark a job version as stable or unstable."""

    job_id: str = ""
    job_version: int = 0
    stable: bool = False


@operation(
    "System.ReconcileJobSummaries", Right.MANAGEMENT, http="PUT /v1/system/reconcile/summaries"
)
class SystemReconcileJobSummaries(Write[Done], frozen=True, kw_only=True):
    """Recompute all job summaries."""


class GroupScale(ApiRecord, frozen=True, kw_only=True):
    """A task group's desired and actual counts, and its scaling events, newest first."""

    desired: Int
    placed: Int
    running: Int
    healthy: Int
    unhealthy: Int
    events: tuple[records.ScalingEvent, ...] | None


class ScaleStatus(ApiRecord, frozen=True):
    """The scaling status of a job, by task group."""

    job_id: str
    namespace: str
    job_create_index: int
    job_modify_index: int
    job_stopped: bool
    task_groups: Mapping[str, GroupScale]


class ScaleFound(Answered, frozen=True, kw_only=True):
    """The job's scaling status, or None if the job does not exist."""

    job_scale_status: ScaleStatus | None = None


@operation(
    "Job.ScaleStatus", Right.READ_SCALING, http="GET /v1/job/{name}/scale", missing="job not found"
)
class JobScaleStatus(Read[ScaleFound], frozen=True, kw_only=True):
    """Read a job's scaling status."""

    job_id: str = ""


@operation("Job.Scale", Right.SCALE_JOB, http="PUT,POST /v1/job/{name}/scale")
class JobScale(Write[JobWritten], frozen=True, kw_only=True):
    """Set the count of the `Group` in `target`, or only record an event if there is no count."""

    job_id: str = ""
    target: Mapping[str, str] | None = None
    count: Int | None = None
    message: Clean = ""
    error: bool = False
    meta: Detail = None
    job_modify_index: Annotated[int, LATER] = 0


class ScalingPoliciesFound(Answered, frozen=True, kw_only=True):
    """Scaling policies."""

    policies: tuple[records.ScalingPolicyStub, ...] | None = None


@operation("Scaling.ListPolicies", Right.LIST_SCALING, http="GET /v1/scaling/policies?job&type")
class ScalingListPolicies(Read[ScalingPoliciesFound], frozen=True, kw_only=True):
    """List scaling policies."""

    job: str = ""
    type: str = ""


class ScalingPolicyFound(Answered, frozen=True, kw_only=True):
    """The requested scaling policy, or None if it does not exist."""

    policy: records.ScalingPolicy | None = None


@operation(
    "Scaling.GetPolicy",
    Right.READ_SCALING_POLICY,
    http="GET /v1/scaling/policy/{name:path}",
    missing="policy not found",
)
class ScalingGetPolicy(Read[ScalingPolicyFound], frozen=True, kw_only=True):
    """Read a scaling policy."""

    id: str = ""


# --- evaluations and allocations ------------------------------------------------------------------


@operation("Eval.List", Right.READ_JOB, http="GET /v1/evaluations?job&status")
class EvalList(Read[EvalsFound], frozen=True, kw_only=True):
    """List evaluations."""

    job: Annotated[str, Named("FilterJobID"), LATER] = ""
    status: Annotated[str, Named("FilterEvalStatus"), LATER] = ""


@operation(
    "Eval.GetEval", Right.READ_JOB, http="GET /v1/evaluation/{name}", missing="eval not found"
)
class EvalGetEval(Read[EvalFound], frozen=True, kw_only=True):
    """Read an evaluation."""

    eval_id: str = ""
    related: Annotated[bool, Named("IncludeRelated"), LATER] = False


@operation("Eval.Allocations", Right.READ_JOB, http="GET /v1/evaluation/{name}/allocations")
class EvalAllocations(Read[AllocsFound], frozen=True, kw_only=True):
    """List the allocations that an evaluation placed."""

    eval_id: str = ""


@operation("Alloc.List", Right.READ_JOB, http="GET /v1/allocations")
class AllocList(Read[AllocsFound], frozen=True, kw_only=True):
    """List allocations."""

    resources: WithResources = False


@operation(
    "Alloc.GetAlloc", Right.READ_JOB, http="GET /v1/allocation/{name}", missing="alloc not found"
)
class AllocGetAlloc(Read[AllocFound], frozen=True, kw_only=True):
    """Read an allocation."""

    alloc_id: str = ""


@operation("Alloc.Stop", Right.ALLOC_LIFECYCLE, http="PUT,POST /v1/allocation/{name}/stop")
class AllocStop(Write[AllocStopped], frozen=True, kw_only=True):
    """Stop an allocation and schedule a replacement."""

    alloc_id: str = ""


@operation("Node.GetAllocs", Right.NODE_READ, http="GET /v1/node/{name}/allocations")
class NodeGetAllocs(Read[NodeAllocsFound], frozen=True, kw_only=True):
    """List a node's allocations."""

    node_id: str = ""
    secret_id: str = ""


# --- deployments ----------------------------------------------------------------------------------


@operation("Deployment.List", Right.READ_JOB, http="GET /v1/deployments")
class DeploymentList(Read[DeploymentsFound], frozen=True, kw_only=True):
    """List deployments."""


@operation(
    "Deployment.GetDeployment",
    Right.READ_JOB,
    http="GET /v1/deployment/{name}",
    missing="deployment not found",
)
class DeploymentGetDeployment(Read[DeploymentFound], frozen=True, kw_only=True):
    """Read a deployment."""

    deployment_id: str = ""


@operation("Deployment.Allocations", Right.READ_JOB, http="GET /v1/deployment/allocations/{name}")
class DeploymentAllocations(Read[AllocsFound], frozen=True, kw_only=True):
    """List a deployment's allocations."""

    deployment_id: str = ""


@operation("Deployment.Fail", Right.SUBMIT_JOB, http="PUT,POST /v1/deployment/fail/{name}")
class DeploymentFail(Write[DeploymentWritten], frozen=True, kw_only=True):
    """Mark a deployment as failed."""

    deployment_id: str = ""


@operation("Deployment.Pause", Right.SUBMIT_JOB, http="PUT,POST /v1/deployment/pause/{name}")
class DeploymentPause(Write[DeploymentWritten], frozen=True, kw_only=True):
    """Pause or resume a deployment."""

    deployment_id: str = ""
    pause: bool = False


@operation(
    "Deployment.SetAllocHealth",
    Right.SUBMIT_JOB,
    http="PUT,POST /v1/deployment/allocation-health/{name}",
)
class DeploymentSetAllocHealth(Write[DeploymentWritten], frozen=True, kw_only=True):
    """Mark a deployment's allocations as healthy or unhealthy."""

    deployment_id: str = ""
    healthy_allocation_ids: tuple[str, ...] = ()
    unhealthy_allocation_ids: tuple[str, ...] = ()

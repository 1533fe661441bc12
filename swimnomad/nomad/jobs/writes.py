"""Handlers for writes to jobs, allocations and deployments. Error messages match Nomad's.

Source: nomad v1.0.4, nomad/job_endpoint.go, alloc_endpoint.go, deployment_endpoint.go.
"""

from collections.abc import Awaitable, Callable
from functools import partial

from msgspec.structs import replace

from swimnomad.base.incremental import collect
from swimnomad.nomad.api import jobs as api
from swimnomad.nomad.api.job_records import (
    PAUSED,
    RUNNING,
    Allocation,
    Deployment,
    DesiredTransition,
    NomadJob,
)
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.api.operations import DEFAULT_NAMESPACE, Done, Write, namespace_of
from swimnomad.nomad.interfaces.failures import NO_JOBS, RequestFailed, coded, errors_text, no_jobs
from swimnomad.nomad.interfaces.handlers import Handlers
from swimnomad.nomad.jobs import deployments, scaling
from swimnomad.nomad.jobs.cron import periodic_of
from swimnomad.nomad.jobs.draft import JobDraft, JobWriter
from swimnomad.nomad.jobs.periodic import launch
from swimnomad.nomad.jobs.plans import plan
from swimnomad.nomad.jobs.reads import look_up
from swimnomad.nomad.jobs.registration import register
from swimnomad.nomad.jobs.specs import LIMIT_PREFIX, job_problems
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.routing.forwarding import Forwarding
from swimnomad.nomad.routing.replicated import Replicated


class JobWrites:
    """A server's handlers for job-related writes, which are rejected unless `fakes_jobs` is set."""

    def __init__(
        self,
        services: Services,
        forwarding: Forwarding,
        replicated: Replicated,
        *,
        fakes_jobs: bool,
    ) -> None:
        self._services = services
        self._forwarding = forwarding
        self._state = replicated.state
        self._writer = JobWriter(replicated, services)
        self._fakes_jobs = fakes_jobs

    def handlers(self) -> Handlers:
        """Return the handler for each request class."""
        return {
            api.JobValidate: self.validate,
            api.JobPlan: self.plan,
            api.JobRegister: self.register,
            api.JobDeregister: self.deregister,
            api.JobEvaluate: self.evaluate,
            api.PeriodicForce: self.force_launch,
            api.JobRevert: self.revert,
            api.JobScale: self.scale,
            api.JobStable: self.set_stable,
            api.SystemReconcileJobSummaries: self.reconcile_summaries,
            api.AllocStop: self.stop_allocation,
            api.DeploymentFail: self.fail,
            api.DeploymentPause: self.pause,
            api.DeploymentSetAllocHealth: self.set_health,
        }

    async def _at_leader[Reply](
        self, request: Write[Reply], answer: Callable[[], Awaitable[Reply]]
    ) -> Reply:
        async def checked() -> Reply:
            if not self._fakes_jobs:
                raise no_jobs()
            if namespace_of(request) != DEFAULT_NAMESPACE:
                raise RequestFailed(f'nonexistent namespace "{request.namespace}"')
            return await answer()

        return await self._forwarding.at_leader(request, checked)

    # --- jobs ---------------------------------------------------------------------------------

    async def validate(self, request: api.JobValidate) -> api.JobValidated:
        """Validate a job. If fake jobs are disabled, also return a warning."""

        async def answer() -> api.JobValidated:
            problems = tuple(job_problems(request.job or NomadJob()))
            if not self._fakes_jobs:
                problems = tuple(
                    problem for problem in problems if not problem.startswith(LIMIT_PREFIX)
                )
            return api.JobValidated(
                # Nomad always sets this; the `nomad` command reads false as "no connection".
                driver_config_validated=True,
                validation_errors=problems or None,
                error=errors_text(problems) if problems else "",
                warnings="" if self._fakes_jobs else NO_JOBS,
            )

        return await self._forwarding.at_leader(request, answer)

    async def plan(self, request: api.JobPlan) -> api.JobPlanned:
        """Return the result of a dry run of registering a job."""

        async def answer() -> api.JobPlanned:
            return await plan(request, self._writer, self._services)

        return await self._at_leader(request, answer)

    async def register(self, request: api.JobRegister) -> api.JobWritten:
        """Register a job."""
        job_id = request.job.id if request.job else ""
        return await self._change_job(request, job_id, "JobRegistered", partial(register, request))

    async def deregister(self, request: api.JobDeregister) -> api.JobWritten:
        """Stop a job."""

        def edit(draft: JobDraft) -> str:
            job = draft.job
            if job is None:
                return ""
            draft.add_version(replace(job, stop=True))
            eval_id = draft.evaluate_job("job-deregister", request.eval_priority)
            if request.purge:
                draft.purge()
            return eval_id

        return await self._change_job(request, request.job_id, "JobDeregistered", edit)

    async def evaluate(self, request: api.JobEvaluate) -> api.JobWritten:
        """Force a new evaluation of a job."""

        def edit(draft: JobDraft) -> str:
            if draft.job is None:
                raise RequestFailed("job not found")
            if draft.job.periodic is not None:
                raise RequestFailed("can't evaluate periodic job")
            return draft.evaluate("job-register").id

        return await self._change_job(request, request.job_id, "EvaluationUpdated", edit)

    async def force_launch(self, request: api.PeriodicForce) -> api.PeriodicForced:
        """Launch a periodic job now."""

        async def answer() -> api.PeriodicForced:
            work = self._state.work
            job = work.job(request.job_id)
            if job is None:
                raise RequestFailed("job not found")
            periodic = periodic_of(job)
            if periodic is None:
                raise RequestFailed("can't force launch non-periodic job")
            if job.stop or not periodic.enabled:
                why = f'can\'t force run non-tracked job "{job.id}" ({job.namespace})'
                raise RequestFailed(f'force launch for job "{job.id}" failed: {why}')
            now = self._writer.now()
            eval_id, index = await launch(self._writer, work, job, now, is_forced=True)
            return api.PeriodicForced(eval_id=eval_id, eval_create_index=index, index=index)

        return await self._at_leader(request, answer)

    async def revert(self, request: api.JobRevert) -> api.JobWritten:
        """Revert a job to an earlier version."""

        def edit(draft: JobDraft) -> str:
            job, prior = draft.job, request.enforce_prior_version
            if job is None:
                raise RequestFailed(f'job "{request.job_id}" not found')
            if request.job_version == job.version:
                raise RequestFailed("can't revert to current version")
            earlier = _version(draft, request.job_version)
            if prior not in (None, job.version):
                raise RequestFailed(
                    f"Current job has version {job.version}; enforcing version {prior}"
                )
            return register(api.JobRegister(job=earlier), draft)

        return await self._change_job(request, request.job_id, "JobRegistered", edit)

    async def scale(self, request: api.JobScale) -> api.JobWritten:
        """Scale a task group."""
        event_type = "" if request.count is None else "JobRegistered"
        return await self._change_job(
            request, request.job_id, event_type, partial(scaling.scale, request)
        )

    async def set_stable(self, request: api.JobStable) -> api.JobWritten:
        """Mark a job version as stable or unstable."""

        def edit(draft: JobDraft) -> str:
            draft.put(_version(draft, request.job_version), stable=request.stable)
            return ""

        return await self._change_job(request, request.job_id, "", edit)

    async def _change_job(
        self,
        request: Write[api.JobWritten],
        job_id: str,
        event_type: str,
        edit: Callable[[JobDraft], str],
    ) -> api.JobWritten:
        """Commit `edit` on the leader. `edit` returns the ID of any evaluation it creates."""

        async def answer() -> api.JobWritten:
            eval_id, index = await self._writer.change(job_id, event_type, edit)
            job = self._state.work.job(job_id)
            return api.JobWritten(
                eval_id=eval_id,
                eval_create_index=index if eval_id else 0,
                job_modify_index=job.job_modify_index if job else index,
                index=index or self._state.last_index,
            )

        return await self._at_leader(request, answer)

    async def reconcile_summaries(self, request: api.SystemReconcileJobSummaries) -> Done:
        """Do nothing: job summaries are computed on every read, so they are never stale."""

        async def answer() -> Done:
            return Done()

        return await self._forwarding.at_leader(request, answer)

    # --- allocations and deployments ----------------------------------------------------------

    async def stop_allocation(self, request: api.AllocStop) -> api.AllocStopped:
        """Stop an allocation and schedule a replacement."""

        def find() -> Allocation:
            alloc = look_up(self._state.work, Allocation, request.alloc_id)
            if alloc is None:
                raise coded(404, "Unknown allocation")
            return alloc

        def edit(draft: JobDraft) -> str:
            draft.put(find(), desired_transition=DesiredTransition(migrate=True))
            return draft.evaluate("alloc-stop").id

        async def answer() -> api.AllocStopped:
            event_type = "AllocationUpdateDesiredStatus"
            eval_id, index = await self._writer.change(find().job_id, event_type, edit)
            return api.AllocStopped(eval_id=eval_id, index=index)

        return await self._at_leader(request, answer)

    async def fail(self, request: api.DeploymentFail) -> api.DeploymentWritten:
        """Fail a deployment."""
        return await self._change_deployment(
            request, "fail", lambda draft, _: deployments.fail(draft, "Deployment marked as failed")
        )

    async def pause(self, request: api.DeploymentPause) -> api.DeploymentWritten:
        """Pause or resume a deployment."""

        def edit(draft: JobDraft, deployment: Deployment) -> None:
            status = PAUSED if request.pause else RUNNING
            draft.put(deployment, status=status, status_description=f"Deployment is {status}")

        return await self._change_deployment(request, "pause" if request.pause else "resume", edit)

    async def set_health(self, request: api.DeploymentSetAllocHealth) -> api.DeploymentWritten:
        """Set the health of allocations. Any unhealthy allocation fails the deployment."""
        verb = "set health of allocations for a"
        return await self._change_deployment(
            request, verb, partial(_set_health, request), "DeploymentAllocHealth"
        )

    async def _change_deployment(
        self,
        request: api.DeploymentFail | api.DeploymentPause | api.DeploymentSetAllocHealth,
        verb: str,
        edit: Callable[[JobDraft, Deployment], int | None],
        event_type: str = "DeploymentStatusUpdate",
    ) -> api.DeploymentWritten:
        """Apply `edit` to an active deployment. `edit` returns any reverted job version."""

        def find() -> Deployment:
            deployment = look_up(self._state.work, Deployment, request.deployment_id)
            if deployment is None:
                raise RequestFailed("deployment not found")
            if not deployment.is_active:
                raise RequestFailed(f"can't {verb} terminal deployment")
            return deployment

        def change(draft: JobDraft) -> tuple[int | None, str]:
            return edit(draft, find()), deployments.evaluate_deployment(draft).id

        async def answer() -> api.DeploymentWritten:
            (version, eval_id), index = await self._writer.change(find().job_id, event_type, change)
            return api.DeploymentWritten(
                eval_id=eval_id,
                eval_create_index=index,
                deployment_modify_index=index,
                reverted_job_version=version,
                index=index,
            )

        return await self._at_leader(request, answer)

    # --- for other requests, at the leader ----------------------------------------------------

    async def evaluate_node(self, node: Node) -> tuple[tuple[str, ...] | None, int]:
        """Evaluate system jobs and a node's jobs; return the evaluation IDs and last index."""
        work = self._state.work.snapshot()

        def if_affected(job_id: str) -> str | None:
            is_system = any(one.type == "system" for one in work.find(NomadJob, job_id))
            is_on_node = any(one.node_id == node.id for one in work.find(Allocation, job_id))
            return job_id if is_system or is_on_node else None

        job_ids = await self._services.run_sliced(collect(work.job_ids(), if_affected))

        def edit(draft: JobDraft) -> str:
            return draft.evaluate(
                "node-update", node_id=node.id, node_modify_index=node.modify_index
            ).id

        made = [await self._writer.change(one, "EvaluationUpdated", edit) for one in job_ids]
        return (tuple(eval_id for eval_id, _ in made), made[-1][1]) if made else (None, 0)

    async def collect_garbage(self) -> None:
        """Delete finished records and the jobs that will not run again."""
        for job_id in self._state.work.job_ids():
            await self._writer.change(job_id, "", JobDraft.collect_garbage)


def _version(draft: JobDraft, number: int) -> NomadJob:
    found = draft.version(number)
    if found is None:
        where = f'in namespace "{DEFAULT_NAMESPACE}" at version {number}'
        raise RequestFailed(f'job "{draft.job_id}" {where} not found')
    return found


def _set_health(
    request: api.DeploymentSetAllocHealth, draft: JobDraft, deployment: Deployment
) -> int | None:
    health = dict.fromkeys(request.healthy_allocation_ids, True)
    health |= dict.fromkeys(request.unhealthy_allocation_ids, False)
    if not health:
        raise RequestFailed("must specify at least one healthy/unhealthy allocation ID")
    allocs = {one.id: one for one in draft.all(Allocation) if one.deployment_id == deployment.id}
    for alloc_id, is_healthy in health.items():
        if alloc_id not in allocs:
            raise RequestFailed(f'alloc "{alloc_id}" is not part of deployment "{deployment.id}"')
        deployments.set_health(draft, allocs[alloc_id], is_healthy=is_healthy)
    deployments.count_allocations(draft)
    if request.unhealthy_allocation_ids:
        return deployments.fail(draft, "Failed due to unhealthy allocations")
    return None

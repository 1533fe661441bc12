"""Handlers for reading jobs, evaluations, allocations and deployments.

All records are in the default namespace. Every read supports blocking queries.
"""

from collections import Counter
from collections.abc import Callable, Generator, Iterable
from functools import partial
from itertools import pairwise
from typing import Any

import msgspec

from swimnomad.base.incremental import Incremental, collect
from swimnomad.nomad.api import jobs as api
from swimnomad.nomad.api.fields import ApiRecord, first_field, to_json
from swimnomad.nomad.api.job_records import (
    BLOCKED,
    COMPLETE,
    DEAD,
    LOST,
    PENDING,
    RUNNING,
    Allocation,
    AllocStub,
    Deployment,
    Evaluation,
    GroupCounts,
    JobCounts,
    JobStub,
    NomadJob,
    ScalingPolicy,
    ScalingPolicyStub,
    WorkRecord,
)
from swimnomad.nomad.api.operations import (
    DEFAULT_NAMESPACE,
    OPERATIONS,
    Answered,
    Read,
    Right,
    namespace_of,
)
from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.nomad.interfaces.handlers import Handlers
from swimnomad.nomad.interfaces.identifiers import key_of, uuid_problem
from swimnomad.nomad.jobs.diffs import job_diff
from swimnomad.nomad.jobs.periodic import children_of
from swimnomad.nomad.jobs.scaling import scale_status
from swimnomad.nomad.jobs.scaling_policies import all_policies
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.routing.access import Access
from swimnomad.nomad.routing.forwarding import Forwarding
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.nomad.state.work import TABLE_OF, WORK_TABLES, Work, WorkTables, WorkView


class JobReads:
    """A server's handlers for job-related reads."""

    def __init__(
        self, services: Services, forwarding: Forwarding, replicated: Replicated, access: Access
    ) -> None:
        self._services = services
        self._forwarding = forwarding
        self._replicated = replicated
        self._access = access

    def handlers(self) -> Handlers:
        """Return the handler for each request class."""
        return {
            api.JobList: self.jobs,
            api.JobGetJob: self.job,
            api.JobSummary: self.summary,
            api.JobScaleStatus: self.scale,
            api.ScalingListPolicies: self.policies,
            api.ScalingGetPolicy: self.policy,
            api.JobGetJobVersions: self.versions,
            api.EvalList: self.evaluations,
            api.EvalGetEval: self.evaluation,
            api.JobEvaluations: self.job_evaluations,
            api.AllocList: self.allocations,
            api.AllocGetAlloc: self.allocation,
            api.JobAllocations: self.job_allocations,
            api.EvalAllocations: self.evaluation_allocations,
            api.DeploymentAllocations: self.deployment_allocations,
            api.NodeGetAllocs: self.node_allocations,
            api.DeploymentList: self.deployments,
            api.DeploymentGetDeployment: self.deployment,
            api.JobDeployments: self.job_deployments,
            api.JobLatestDeployment: self.latest_deployment,
        }

    async def jobs(self, request: api.JobList) -> api.JobsFound:
        """List jobs by ID prefix."""

        def look(work: WorkView) -> Incremental[tuple[JobStub, ...]]:
            found = (work.job(one) for one in work.job_ids() if one.startswith(request.prefix))
            return collect(filter(None, found), partial(_job_stub, work, meta=request.meta))

        return await self._read(request, None, look)

    async def job(self, request: api.JobGetJob) -> api.JobFound:
        """Return the latest version of a job."""
        return await self._read(request, NomadJob, lambda work: work.job(request.job_id))

    async def summary(self, request: api.JobSummary) -> api.SummaryFound:
        """Return a job's allocation counts by task group."""
        return await self._read(
            request, None, lambda work: _summary(work, work.job(request.job_id))
        )

    async def scale(self, request: api.JobScaleStatus) -> api.ScaleFound:
        """Return a job's scaling status."""
        return await self._read(request, None, partial(scale_status, request.job_id))

    async def policies(self, request: api.ScalingListPolicies) -> api.ScalingPoliciesFound:
        """List scaling policies by ID prefix, job and type."""

        def stub(one: ScalingPolicy) -> ScalingPolicyStub | None:
            matches = (
                one.id.startswith(request.prefix)
                and request.job in ("", one.target["Job"])
                and one.type.startswith(request.type)
            )
            return _stub(ScalingPolicyStub, one) if matches else None

        def look(work: WorkView) -> Incremental[tuple[ScalingPolicyStub, ...]]:
            return (yield from collect((yield from all_policies(work)), stub))

        return _from_index_1(await self._read(request, NomadJob, look))

    async def policy(self, request: api.ScalingGetPolicy) -> api.ScalingPolicyFound:
        """Return a scaling policy by ID."""

        def look(work: WorkView) -> Incremental[ScalingPolicy | None]:
            policies = yield from all_policies(work)
            return next((one for one in policies if one.id == request.id), None)

        return _from_index_1(await self._read(request, NomadJob, look))

    async def versions(self, request: api.JobGetJobVersions) -> api.VersionsFound:
        """List a job's versions, with diffs if requested."""
        found = await self._read(
            request, NomadJob, lambda work: work.find(NomadJob, request.job_id)[::-1]
        )
        pairs = pairwise(found.versions or ()) if request.diffs else ()
        diffs = found.diffs or await self._services.offload(
            lambda: tuple(job_diff(old, new) for new, old in pairs), found.versions
        )
        return msgspec.structs.replace(found, diffs=diffs or None)

    async def evaluations(self, request: api.EvalList) -> api.EvalsFound:
        """List evaluations by prefix, job and status."""

        def if_matching(one: Evaluation) -> Evaluation | None:
            matches = request.job in ("", one.job_id) and request.status in ("", one.status)
            return one if matches else None

        def look(work: WorkView) -> Incremental[tuple[Evaluation, ...]]:
            found = yield from _by_prefix(work, Evaluation, request.prefix)
            return (yield from collect(found, if_matching))

        return await self._read(request, Evaluation, look)

    async def evaluation(self, request: api.EvalGetEval) -> api.EvalFound:
        """Return an evaluation by ID."""

        def look(work: WorkView) -> Evaluation | None:
            found = self._look_up(work, Evaluation, request.eval_id)
            return _with_related(work, found) if found and request.related else found

        return await self._read(request, Evaluation, look)

    async def job_evaluations(self, request: api.JobEvaluations) -> api.EvalsFound:
        """List a job's evaluations."""
        return await self._read(
            request, Evaluation, lambda work: work.find(Evaluation, request.job_id)
        )

    async def allocations(self, request: api.AllocList) -> api.AllocsFound:
        """List allocations by ID prefix."""

        def look(work: WorkView) -> Incremental[tuple[AllocStub, ...]]:
            allocs = yield from _by_prefix(work, Allocation, request.prefix)
            return (yield from _stubs(allocs, resources=request.resources))

        return await self._read(request, Allocation, look)

    async def allocation(self, request: api.AllocGetAlloc) -> api.AllocFound:
        """Return an allocation by ID."""

        def look(work: WorkView) -> Allocation | None:
            found = self._look_up(work, Allocation, request.alloc_id)
            return found and _with_job(work, found)

        return await self._read(request, Allocation, look)

    async def job_allocations(self, request: api.JobAllocations) -> api.AllocsFound:
        """List a job's allocations."""
        return await self._read(
            request, Allocation, lambda work: _stubs(work.find(Allocation, request.job_id))
        )

    async def evaluation_allocations(self, request: api.EvalAllocations) -> api.AllocsFound:
        """List the allocations created or updated by an evaluation."""
        return await self._allocations(request, lambda one: one.eval_id == request.eval_id)

    async def deployment_allocations(self, request: api.DeploymentAllocations) -> api.AllocsFound:
        """List a deployment's allocations."""
        return await self._allocations(
            request, lambda one: one.deployment_id == request.deployment_id
        )

    async def _allocations(
        self, request: Read[api.AllocsFound], predicate: Callable[[Allocation], bool]
    ) -> api.AllocsFound:
        def look(work: WorkView) -> Incremental[tuple[AllocStub, ...]]:
            return (yield from _stubs((yield from work.scan(Allocation, predicate))))

        return await self._read(request, Allocation, look)

    async def node_allocations(self, request: api.NodeGetAllocs) -> api.NodeAllocsFound:
        """List a node's allocations. The list is empty if the caller may not read jobs."""

        def look(work: WorkView) -> Incremental[tuple[Allocation, ...]]:
            key = key_of(request.node_id)
            allocs = yield from work.scan(Allocation, lambda one: key_of(one.node_id) == key)
            return (yield from collect(allocs, partial(_with_job, work)))

        async def answer() -> api.NodeAllocsFound:
            may_see = (await self._access.rights_of(request.token)).allow(Right.READ_JOB)
            found = await self._read_here(request, Allocation, look, is_visible=may_see)
            return _from_index_1(found)

        return await self._forwarding.at_leader(request, answer)

    async def deployments(self, request: api.DeploymentList) -> api.DeploymentsFound:
        """List deployments by ID prefix."""
        return await self._read(
            request, Deployment, lambda work: _by_prefix(work, Deployment, request.prefix)
        )

    async def deployment(self, request: api.DeploymentGetDeployment) -> api.DeploymentFound:
        """Return a deployment by ID."""
        return await self._read(
            request, Deployment, lambda work: self._look_up(work, Deployment, request.deployment_id)
        )

    async def job_deployments(self, request: api.JobDeployments) -> api.DeploymentsFound:
        """List a job's deployments."""
        return await self._read(
            request, Deployment, lambda work: work.find(Deployment, request.job_id)
        )

    async def latest_deployment(self, request: api.JobLatestDeployment) -> api.DeploymentFound:
        """Return a job's most recent deployment."""

        def look(work: WorkView) -> Deployment | None:
            found = work.find(Deployment, request.job_id)
            return max(found, key=lambda one: one.create_index, default=None)

        return await self._read(request, Deployment, look)

    def _look_up[W: Work](self, work: WorkView, kind: type[W], uuid: str) -> W | None:
        """Look up a record by ID in the current tables; return it if it is also in `work`."""
        found = look_up(self._replicated.state.work, kind, uuid)
        return found if found and found.id in work.of_job(found.job_id) else None

    async def _read[Found: Answered](
        self, request: Read[Found], kind: type[Work] | None, look: Callable[[WorkView], object]
    ) -> Found:
        """Run the query `look`, which may be incremental, against a snapshot of the tables.

        `kind` selects the table that a blocking query watches; None selects all.
        """
        is_visible = namespace_of(request) == DEFAULT_NAMESPACE
        return await self._forwarding.at_leader(
            request, lambda: self._read_here(request, kind, look, is_visible=is_visible)
        )

    async def _read_here[Found: Answered](
        self,
        request: Read[Found],
        kind: type[Work] | None,
        look: Callable[[WorkView], object],
        *,
        is_visible: bool,
    ) -> Found:
        state, tables = self._replicated.state, (TABLE_OF[kind],) if kind else WORK_TABLES
        reply: type[Found] = OPERATIONS[type(request)].reply_type

        def answer() -> Incremental[Found]:
            index = state.index_of(*tables)
            found = look(state.work.snapshot() if is_visible else WorkView())
            if isinstance(found, Generator):
                found = yield from found
            if isinstance(found, WorkRecord):
                index = found.modify_index
            fields: dict[str, Any] = {first_field(reply)[0]: found or None}
            return reply(**self._replicated.about(index), **fields)

        return await self._replicated.read(request, tables, answer, self._services)


def look_up[W: Work](work: WorkTables, kind: type[W], uuid: str) -> W | None:
    """Look up an evaluation, allocation or deployment by ID.

    Raises:
        RequestFailed: The ID is not a valid UUID.
    """
    if problem := uuid_problem(uuid):
        what = TABLE_OF[kind].removesuffix("s")
        raise RequestFailed(f"{what} lookup failed: index error: {problem}")
    return work.get(kind, uuid.lower())


def _from_index_1[Found: Answered](found: Found) -> Found:
    """Clamp a reply's index to at least 1, because clients cannot block on index 0."""
    return msgspec.structs.replace(found, index=found.index or 1)


def _by_prefix[W: Work](work: WorkView, kind: type[W], prefix: str) -> Incremental[tuple[W, ...]]:
    # Nomad rejects a prefix that is not whole hexadecimal bytes. Here it just matches by its text.
    key = key_of(prefix)
    return tuple((yield from work.scan(kind, lambda one: key_of(one.id).startswith(key))))


def _stub[Stub: ApiRecord](kind: type[Stub], record: ApiRecord, **given: Any) -> Stub:  # noqa: ANN401 - any fields
    copied = {name: getattr(record, name) for name in kind.__struct_fields__ if name not in given}
    return kind(**copied, **given)


def _job_stub(work: WorkView, job: NomadJob, *, meta: bool) -> JobStub:
    flags = {"periodic": job.periodic is not None, "parameterized_job": False}
    return _stub(
        JobStub, job, job_summary=_summary(work, job), meta=job.meta if meta else None, **flags
    )


def _stubs(
    allocs: Iterable[Allocation], *, resources: bool = False
) -> Incremental[tuple[AllocStub, ...]]:
    hidden = {} if resources else {"allocated_resources": None}
    return collect(allocs, lambda one: _stub(AllocStub, one, **hidden))


def _with_related(work: WorkView, evaluation: Evaluation) -> Evaluation:
    """Attach all directly or transitively related evaluations."""
    others = {one.id: one for one in work.find(Evaluation, evaluation.job_id)}
    chain = [others.pop(evaluation.id)]
    for one in chain:
        links = (one.previous_eval, one.next_eval, one.blocked_eval)
        chain.extend(others.pop(link) for link in links if link in others)
    return msgspec.structs.replace(evaluation, related_evals=tuple(map(to_json, chain[1:])))


def _with_job(work: WorkView, alloc: Allocation) -> Allocation:
    """Attach an allocation's job version, or a placeholder if that version was deleted."""
    versions = work.find(NomadJob, alloc.job_id)
    job = next((one for one in versions if one.version == alloc.job_version), None) or NomadJob(
        id=alloc.job_id, name=alloc.job_id, type=alloc.job_type, version=alloc.job_version
    )
    return msgspec.structs.replace(alloc, job=job)


def _summary(work: WorkView, job: NomadJob | None) -> JobCounts | None:
    if job is None:
        return None
    allocs = [one for one in work.find(Allocation, job.id) if one.create_index > job.create_index]
    counts = Counter((one.task_group, one.client_status) for one in allocs)
    blocked = (one for one in work.find(Evaluation, job.id) if one.status == BLOCKED)
    queued = next(blocked, Evaluation()).queued_allocations or {}
    children = Counter(
        () if job.periodic is None else (one.status for one in children_of(work, job.id))
    )
    return JobCounts(
        job_id=job.id,
        namespace=job.namespace,
        summary={
            group.name: GroupCounts(
                queued=queued.get(group.name, 0),
                starting=counts[group.name, PENDING],
                running=counts[group.name, RUNNING],
                complete=counts[group.name, COMPLETE],
                lost=counts[group.name, LOST],
            )
            for group in job.task_groups
        },
        children={word.capitalize(): children[word] for word in (PENDING, RUNNING, DEAD)},
        create_index=job.create_index,
        modify_index=work.revision(job.id)[0],
    )

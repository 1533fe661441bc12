"""Reconciliation of a job with its allocations: stopping, updating and placing them.

Each task group has `count` numbered slots, or one slot per node for a system job. An empty slot
gets an allocation on the ready node in the job's datacenters with the fewest allocations of this
job. Resources and constraints are ignored, since nothing actually runs.

If a new version does not change a group's tasks, its allocations are updated in place. Otherwise
they are replaced, at most `max_parallel` at a time during a deployment.

Source: nomad v1.0.4, scheduler/reconcile.go, computeGroup.
"""

import heapq
from collections import Counter, defaultdict
from collections.abc import Iterator
from functools import cache, cached_property, partial
from itertools import islice
from operator import attrgetter
from typing import Final

from swimnomad.nomad.api.job_records import (
    LOST,
    RUNNING,
    Allocation,
    Deployment,
    Evaluation,
    NomadJob,
    TaskGroup,
)
from swimnomad.nomad.api.nodes import DrainStrategy, Node
from swimnomad.nomad.jobs.draft import JobDraft
from swimnomad.nomad.jobs.specs import TASKS_MAX, allows_datacenter, resources_of
from swimnomad.nomad.state.records import DOWN, ELIGIBLE, READY
from swimnomad.nomad.state.store import StateStore
from swimnomad.nomad.state.work import THIS_ENTRY

NOT_NEEDED: Final = "alloc not needed due to job update"
UPDATING: Final = "alloc is being updated due to job update"
MIGRATING: Final = "alloc is being migrated"
NODE_DOWN: Final = "alloc is lost since its node is down"


def ready_nodes(state: StateStore, job: NomadJob) -> list[Node]:
    """Return the nodes that can accept new allocations of a job."""
    is_allowed = cache(partial(allows_datacenter, job))
    return [
        node
        for node in state.nodes()
        if (node.status, node.eligibility) == (READY, ELIGIBLE) and is_allowed(node.datacenter)
    ]


def reason_to_move(state: StateStore, alloc: Allocation) -> str:
    """Return the reason to move an allocation off its node, or "" if there is none."""
    if not alloc.is_active:
        return ""
    node = state.node(alloc.node_id)
    if node is None or node.status == DOWN:
        return NODE_DOWN
    return MIGRATING if alloc.desired_transition.migrate or is_drained(alloc, node) else ""


def is_drained(alloc: Allocation, node: Node) -> bool:
    """Return whether this allocation is affected by a node drain."""
    return node.drain and not (
        alloc.job_type == "system" and DrainStrategy.of(node).ignore_system_jobs
    )


def uncovered_nodes(
    draft: JobDraft, job: NomadJob, group: TaskGroup, ready: list[Node]
) -> list[Node]:
    """Return the `ready` nodes that still need a system job's allocation, up to the limit."""
    wanted = draft.all(Allocation, lambda one: one.task_group == group.name and one.is_wanted)
    covered = {one.node_id for one in wanted}
    capacity = TASKS_MAX // sum(len(one.tasks) for one in job.task_groups) - len(covered)
    nodes = (node for node in ready if node.id not in covered)
    return list(islice(nodes, max(capacity, 0))) if group.count else []


def place(draft: JobDraft, evaluation: Evaluation, deployment: Deployment | None) -> dict[str, int]:
    """Reconcile a job's allocations; return the number left unplaced in each task group."""
    job = draft.job
    groups = () if job is None or job.stop else job.task_groups
    names = {group.name for group in groups if group.count}
    for alloc in draft.all(Allocation):
        # An allocation older than the job belongs to an earlier job with the same ID.
        is_needed = job and alloc.task_group in names and alloc.create_index > job.create_index
        if alloc.is_wanted and not is_needed:
            _stop(draft, alloc, NOT_NEEDED)
    if job is None or not groups:
        return {}
    survey = _Survey(draft, job)
    return {
        group.name: _GroupPlan(draft, job, group, evaluation, deployment, survey).carry_out()
        for group in groups
    }


def _stop(draft: JobDraft, alloc: Allocation, reason: str) -> Allocation:
    return draft.put(
        alloc,
        desired_status="stop",
        desired_description=reason,
        client_status=LOST if reason == NODE_DOWN else alloc.client_status,
        alloc_modify_index=THIS_ENTRY,
    )


class _Survey:
    """The nodes and allocations of an evaluation, collected once for all task groups.

    Attributes:
        ready: The nodes that can accept new allocations.
        wanted: Each group's allocations before its plan is applied.
        load: The current number of desired allocations on each node.
    """

    def __init__(self, draft: JobDraft, job: NomadJob) -> None:
        self.ready = ready_nodes(draft.state, job)
        self.wanted: defaultdict[str, list[Allocation]] = defaultdict(list)
        self.load: Counter[str] = Counter()
        for alloc in draft.all(Allocation, attrgetter("is_wanted")):
            self.wanted[alloc.task_group].append(alloc)
            self.load[alloc.node_id] += 1

    @cached_property
    def _first_by_name(self) -> list[Node]:
        # At most `TASKS_MAX` nodes hold old allocations and as many get new ones, so the first
        # empty node is always among these.
        return heapq.nsmallest(2 * TASKS_MAX + 1, self.ready, key=attrgetter("name"))

    def least_loaded(self) -> Iterator[Node]:
        """Yield a node for each new allocation, ordered by allocation count and then by name."""
        heap = [(self.load.get(node.id, 0), rank) for rank, node in enumerate(self._first_by_name)]
        heapq.heapify(heap)
        while heap:
            count, rank = heap[0]
            heapq.heapreplace(heap, (count + 1, rank))
            yield self._first_by_name[rank]


class _GroupPlan:
    """The changes that one evaluation makes to one task group."""

    def __init__(
        self,
        draft: JobDraft,
        job: NomadJob,
        group: TaskGroup,
        evaluation: Evaluation,
        deployment: Deployment | None,
        survey: _Survey,
    ) -> None:
        self._draft = draft
        self._job = job
        self._group = group
        self._evaluation = evaluation
        self._deployment = (
            deployment if deployment and group.name in deployment.task_groups else None
        )
        self._survey = survey
        self._nodes = survey.ready
        self._wanted = {one.id: one for one in survey.wanted[group.name]}
        self._resources = resources_of(group)
        self._has_same_tasks = cache(self._compare_tasks)
        self._is_allowed = cache(partial(allows_datacenter, job))
        self._names = [f"{job.id}.{group.name}[{number}]" for number in range(group.count)]

    def carry_out(self) -> int:
        """Apply the plan and return the number of allocations that could not be placed."""
        draft = self._draft
        stopped = self._stop_and_update()
        if self._job.type == "system":
            by_node = {one.node_id: one for one in stopped}
            for node in uncovered_nodes(draft, self._job, self._group, self._nodes):
                self._place(self._names[0], node, by_node.get(node.id))
            return 0
        taken = {one.name for one in self._wanted.values()}
        empty = [name for name in self._names if name not in taken]
        if not self._nodes:
            return len(empty)
        by_name = {one.name: one for one in stopped}
        for name, node in zip(empty, self._survey.least_loaded(), strict=False):
            self._place(name, node, by_name.get(name))
        return 0

    def _stop_and_update(self) -> list[Allocation]:
        """Stop or update existing allocations; return those that need a replacement."""
        draft, stopped, capacity = self._draft, [], self._room_for_updates()
        for alloc in list(self._wanted.values()):
            if alloc.name not in self._names:
                self._stop(alloc, NOT_NEEDED)
            elif reason := reason_to_move(draft.state, alloc):
                stopped.append(self._stop(alloc, reason))
            elif alloc.job_version == self._job.version:
                continue
            elif self._can_update_in_place(alloc):
                self._put(alloc)
            elif capacity > 0 and self._nodes:
                capacity -= 1
                stopped.append(self._stop(alloc, UPDATING))
        return stopped

    def _stop(self, alloc: Allocation, reason: str) -> Allocation:
        del self._wanted[alloc.id]
        self._survey.load[alloc.node_id] -= 1
        return _stop(self._draft, alloc, reason)

    def _room_for_updates(self) -> int:
        deployment, update = self._deployment, self._group.update
        if deployment is None or update is None:
            return TASKS_MAX
        if deployment.status != RUNNING:
            return 0
        own = [one for one in self._wanted.values() if one.deployment_id == deployment.id]
        return update.max_parallel - sum(not one.is_healthy for one in own)

    def _can_update_in_place(self, alloc: Allocation) -> bool:
        node = self._draft.state.node(alloc.node_id)
        if not (node and alloc.is_active and self._is_allowed(node.datacenter)):
            return False
        return self._has_same_tasks(alloc.job_version)

    def _compare_tasks(self, version: int) -> bool:
        old, wanted = self._draft.version(version), _what_runs(self._job, self._group)
        return old is not None and any(_what_runs(old, one) == wanted for one in old.task_groups)

    def _place(self, name: str, node: Node, previous: Allocation | None) -> None:
        alloc = Allocation(
            id=self._draft.new_id(),
            name=name,
            node_id=node.id,
            node_name=node.name,
            job_id=self._job.id,
            job_type=self._job.type,
            task_group=self._group.name,
            previous_allocation=previous.id if previous else "",
            metrics={"NodesEvaluated": len(self._nodes)},
            **self._resources,
        )
        self._put(alloc)
        self._survey.load[node.id] += 1
        if previous is not None:
            self._draft.put(previous, next_allocation=alloc.id)

    def _put(self, alloc: Allocation) -> None:
        """Store an allocation under the current job version."""
        deployment = self._deployment
        self._draft.put(
            alloc,
            eval_id=self._evaluation.id,
            job_version=self._job.version,
            deployment_id=deployment.id if deployment and deployment.is_active else "",
            deployment_status=None,
            alloc_modify_index=THIS_ENTRY,
        )


def _what_runs(job: NomadJob, group: TaskGroup) -> tuple[object, ...]:
    """Return the parts of a task group that cannot be updated in place."""
    return job.meta, group.name, group.meta, group.tasks, group.networks, group.ephemeral_disk

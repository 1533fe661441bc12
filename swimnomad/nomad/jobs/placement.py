"""Compares a job with its allocations, and stops, updates and places some.

Each task group has slots: `count` numbered ones, or for a system job one on each node. A slot
without an allocation gets one, on the ready node of the job's datacenters that has the fewest of
this job. Resources and constraints are not looked at, since nothing runs.

A new version that leaves a group's tasks as they are updates its allocations in place. Otherwise
they are replaced, in a deployment at most `max_parallel` at a time.

Source: nomad v1.0.4, scheduler/reconcile.go, computeGroup.
"""

from __future__ import annotations

from collections import Counter
from functools import cache, partial
from typing import Final

from swimnomad.api.job_records import (
    LOST,
    RUNNING,
    Allocation,
    Deployment,
    Evaluation,
    NomadJob,
    TaskGroup,
)
from swimnomad.api.nodes import DrainStrategy, Node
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
    """The nodes that may get new allocations of a job."""
    is_allowed = cache(partial(allows_datacenter, job))
    return [
        node
        for node in state.nodes()
        if (node.status, node.eligibility) == (READY, ELIGIBLE) and is_allowed(node.datacenter)
    ]


def reason_to_move(state: StateStore, alloc: Allocation) -> str:
    """Why an allocation cannot stay on its node; empty if it can."""
    if not alloc.is_active:
        return ""
    node = state.node(alloc.node_id)
    if node is None or node.status == DOWN:
        return NODE_DOWN
    return MIGRATING if alloc.desired_transition.migrate or is_drained(alloc, node) else ""


def is_drained(alloc: Allocation, node: Node) -> bool:
    """Whether a drain of its node concerns an allocation."""
    return node.drain and not (
        alloc.job_type == "system" and DrainStrategy.of(node).ignore_system_jobs
    )


def uncovered_nodes(draft: JobDraft, job: NomadJob, group: TaskGroup) -> list[Node]:
    """The nodes that should get an allocation of a system job's group, within `TASKS_MAX`."""
    covered = {one.node_id for one in _wanted(draft, group)}
    room = TASKS_MAX // sum(len(one.tasks) for one in job.task_groups) - len(covered)
    nodes = [node for node in ready_nodes(draft.state, job) if node.id not in covered]
    return nodes[: max(room, 0)] if group.count else []


def place(draft: JobDraft, evaluation: Evaluation, deployment: Deployment | None) -> dict[str, int]:
    """Carry out an evaluation; returns for each group how many allocations found no node."""
    job = draft.job
    groups = () if job is None or job.stop else job.task_groups
    names = {group.name for group in groups if group.count}
    for alloc in draft.all(Allocation):
        # Older than the job: of an earlier job with the same identifier.
        is_needed = job and alloc.task_group in names and alloc.create_index > job.create_index
        if alloc.is_wanted and not is_needed:
            _stop(draft, alloc, NOT_NEEDED)
    return {
        group.name: _GroupPlan(draft, job, group, evaluation, deployment).carry_out()
        for group in groups
        if job is not None
    }


def _wanted(draft: JobDraft, group: TaskGroup) -> list[Allocation]:
    return [one for one in draft.all(Allocation) if one.is_wanted and one.task_group == group.name]


def _stop(draft: JobDraft, alloc: Allocation, reason: str) -> Allocation:
    return draft.put(
        alloc,
        desired_status="stop",
        desired_description=reason,
        client_status=LOST if reason == NODE_DOWN else alloc.client_status,
        alloc_modify_index=THIS_ENTRY,
    )


class _GroupPlan:
    """What one evaluation does to one task group."""

    def __init__(
        self,
        draft: JobDraft,
        job: NomadJob,
        group: TaskGroup,
        evaluation: Evaluation,
        deployment: Deployment | None,
    ) -> None:
        self._draft = draft
        self._job = job
        self._group = group
        self._evaluation = evaluation
        self._deployment = (
            deployment if deployment and group.name in deployment.task_groups else None
        )
        self._nodes = ready_nodes(draft.state, job)
        self._is_allowed = cache(partial(allows_datacenter, job))
        self._names = [f"{job.id}.{group.name}[{number}]" for number in range(group.count)]

    def carry_out(self) -> int:
        """Returns how many allocations found no node."""
        draft = self._draft
        stopped = self._stop_and_update()
        if self._job.type == "system":
            by_node = {one.node_id: one for one in stopped}
            for node in uncovered_nodes(draft, self._job, self._group):
                self._place(self._names[0], node, by_node.get(node.id))
            return 0
        taken = {one.name for one in _wanted(draft, self._group)}
        empty = [name for name in self._names if name not in taken]
        if not self._nodes:
            return len(empty)
        by_name = {one.name: one for one in stopped}
        load = Counter(one.node_id for one in draft.all(Allocation) if one.is_wanted)
        for name in empty:
            node = min(self._nodes, key=lambda one: (load[one.id], one.name))
            load[node.id] += 1
            self._place(name, node, by_name.get(name))
        return 0

    def _stop_and_update(self) -> list[Allocation]:
        """Returns the allocations that were stopped to be replaced."""
        draft, stopped, room = self._draft, [], self._room_for_updates()
        for alloc in _wanted(draft, self._group):
            if alloc.name not in self._names:
                _stop(draft, alloc, NOT_NEEDED)
            elif reason := reason_to_move(draft.state, alloc):
                stopped.append(_stop(draft, alloc, reason))
            elif alloc.job_version == self._job.version:
                continue
            elif self._can_update_in_place(alloc):
                self._put(alloc)
            elif room > 0 and self._nodes:
                room -= 1
                stopped.append(_stop(draft, alloc, UPDATING))
        return stopped

    def _room_for_updates(self) -> int:
        deployment, update = self._deployment, self._group.update
        if deployment is None or update is None:
            return TASKS_MAX
        if deployment.status != RUNNING:
            return 0
        own = [
            one for one in _wanted(self._draft, self._group) if one.deployment_id == deployment.id
        ]
        return update.max_parallel - sum(not one.is_healthy for one in own)

    def _can_update_in_place(self, alloc: Allocation) -> bool:
        old, node = self._draft.version(alloc.job_version), self._draft.state.node(alloc.node_id)
        if not (old and node and alloc.is_active and self._is_allowed(node.datacenter)):
            return False
        wanted = _what_runs(self._job, self._group)
        return any(_what_runs(old, group) == wanted for group in old.task_groups)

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
            **resources_of(self._group),
        )
        self._put(alloc)
        if previous is not None:
            self._draft.put(previous, next_allocation=alloc.id)

    def _put(self, alloc: Allocation) -> None:
        """Write an allocation as one of the present version."""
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
    """What cannot change without new allocations."""
    return job.meta, group.name, group.meta, group.tasks, group.networks, group.ephemeral_disk

"""The leader's scheduling loop for fake jobs and node drains.

The loop is stateless: each round reads the state and commits the next step of each job, so a new
leader continues where the previous one stopped. As in Nomad, each step is a separate log entry, so
watchers see an evaluation before its allocations, and see allocations as pending before they run.
"""

import math
from collections.abc import Mapping
from typing import Final

from swimnomad.base.incremental import collect
from swimnomad.errors import OperationError
from swimnomad.nomad.api.fields import NANOSECONDS
from swimnomad.nomad.api.job_records import Allocation, Deployment
from swimnomad.nomad.api.nodes import Node, NodeEvent
from swimnomad.nomad.jobs import deployments
from swimnomad.nomad.jobs.draft import JobWriter
from swimnomad.nomad.jobs.evaluations import notice_nodes, process_oldest
from swimnomad.nomad.jobs.lifecycle import advance_allocations
from swimnomad.nomad.jobs.periodic import due_time, launch_if_due
from swimnomad.nomad.jobs.placement import is_drained
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.nomad.state.commands import SetNodeDrain
from swimnomad.nomad.state.tables import Table
from swimnomad.nomad.state.work import WORK_TABLES, Work

ROUND_INTERVAL: Final = 0.05
LEADER_CHECK_INTERVAL: Final = 1.0
_WATCHED: Final = (Table.NODES, *WORK_TABLES)


class JobScheduler:
    """The scheduler for fake jobs. It runs on every server but only acts on the leader."""

    def __init__(self, replicated: Replicated, services: Services) -> None:
        self._replicated = replicated
        self._state = replicated.state
        self._services = services
        self._writer = JobWriter(replicated, services)
        self._settled: Mapping[str, object] = {}
        """Idle jobs, mapped to the state revision at which they were found to be idle."""

    async def run(self) -> None:
        """Run the scheduling loop until cancelled."""
        state = self._state
        while True:
            index, wait = state.index_of(*_WATCHED), LEADER_CHECK_INTERVAL
            if not (state.work.job_ids() or any(node.drain for node in state.nodes())):
                wait = math.inf
            elif self._replicated.consensus.leads and not await self.run_round():
                wait = 0.0
            await self._services.sleep(ROUND_INTERVAL)
            await self._replicated.watch.changed(_WATCHED, index, wait)

    async def run_round(self) -> bool:
        """Run one scheduling round; return whether all jobs are idle until the state changes."""
        work, settled = self._state.work, {}
        due = collect(work.job_ids(), self._if_due)
        for job_id in await self._services.run_sliced(due):
            try:
                await launch_if_due(self._writer, work, job_id)
            except OperationError as error:
                await self._back_off(f"periodic job {job_id!r}", error)
        for job_id in work.job_ids():
            before = self._state.index_of(Table.NODES), work.revision(job_id)
            if self._settled.get(job_id) == before or await self._advance(job_id):
                settled[job_id] = before
        self._settled = settled
        await self._finish_drains()
        return len(settled) == len(work.job_ids())

    def _if_due(self, job_id: str) -> str | None:
        return job_id if due_time(self._state.work.job(job_id), self._writer.now()) else None

    async def _advance(self, job_id: str) -> bool:
        """Advance one job; return whether it is idle and not waiting for a deadline."""
        has_changed = False
        try:
            for event_type, step in _STEPS:
                _, index = await self._writer.change(job_id, event_type, step)
                has_changed = has_changed or index > 0
        except OperationError as error:
            await self._back_off(f"job {job_id!r}", error)
            return False
        return not (has_changed or any(map(_waits, self._state.work.of_job(job_id).values())))

    async def _finish_drains(self) -> None:
        """End the drain of each node that has no allocations left to move."""
        draining = {node.id: node for node in self._state.nodes() if node.drain}
        if not draining:
            return

        def must_move(alloc: Allocation) -> bool:
            node = draining.get(alloc.node_id)
            return node is not None and alloc.is_active and is_drained(alloc, node)

        # Only this task places allocations, so the result cannot miss new ones.
        left = await self._services.run_sliced(self._state.work.scan(Allocation, must_move))
        occupied = {alloc.node_id for alloc in left}
        for node in draining.values():
            if node.id not in occupied:
                await self._finish_drain(node)

    async def _finish_drain(self, node: Node) -> None:
        if self._state.node(node.id) is not node:
            return  # Its drain may have changed; the write that did so causes another round.
        time = int(self._services.wall_time())
        event = NodeEvent("Node drain complete", time * NANOSECONDS, "Drain")
        try:
            await self._replicated.write(SetNodeDrain(node.id, time, event), self._services.now())
        except OperationError as error:
            await self._back_off(f"the drain of node {node.id}", error)

    async def _back_off(self, what: str, error: OperationError) -> None:
        if self._replicated.consensus.leads:  # Otherwise the next leader retries.
            self._replicated.warn(f"failed to update {what}: {error}")
            await self._services.sleep(LEADER_CHECK_INTERVAL)


def _waits(record: Work) -> bool:
    """Return whether a record has a pending time-based transition."""
    if isinstance(record, Allocation):
        return record.is_active and record.job_type == "batch"
    return isinstance(record, Deployment) and record.is_active


_STEPS: Final = (
    ("DeploymentStatusUpdate", deployments.conclude),
    ("AllocationUpdated", advance_allocations),
    ("EvaluationUpdated", notice_nodes),
    ("PlanResult", process_oldest),
)
"""The scheduler's steps and their event types. Follow-up work happens in the next round."""

"""Executes a `rollout` step as a series of plain steps, and measures the outage that it causes."""

import math
import random
from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from swimnomad.base.prose import some_names
from swimnomad.errors import OperationError
from swimnomad.scenario.facts.history import Workload, WorkloadEnded, WorkloadStarted
from swimnomad.scenario.running.loop_driver import StepRunner
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.backend import RaftAccess, ability
from swimnomad.scenario.steps.base.clients import Clients
from swimnomad.scenario.steps.base.step import StepKind, TimedStep
from swimnomad.scenario.steps.base.step_context import StepContext, leading
from swimnomad.scenario.steps.boots import RestartStep
from swimnomad.scenario.steps.nodes import GracefulLeaveStep, KillStep, ReplaceStep
from swimnomad.scenario.steps.rollout import RolloutStep

INTERVAL = 0.5
"""Seconds between two readiness checks, and between two writes through one server."""


class RolloutDriver:
    """One execution of a rollout. `label` and `place` identify the step, as in `Run.do`."""

    def __init__(
        self, runner: StepRunner, run: StepContext, args: RolloutStep, label: str, place: str
    ) -> None:
        self._runner, self._run, self._args = runner, run, args
        self._label, self._place = label, place
        self._backend, self._facts = run.backend, run.facts
        self._is_writing = False

    async def roll_out(self, names: Sequence[str]) -> None:
        """Restart the nodes, and wait for the cluster to recover.

        Raises:
            OperationError: If a batch does not become ready.
        """
        args = self._args
        position = await self._start_writing() if self._run.cluster.raft else None
        try:
            for first in range(0, len(names), args.batch):
                await self._replace(tuple(names[first : first + args.batch]))
            await self._wait_for(self._has_recovered, args.timeout)
        finally:
            if position is not None:
                self._is_writing = False
                self._run.stream.emit(WorkloadEnded(self._backend.now, position))

    # --- stopping and starting --------------------------------------------------------------------

    async def _replace(self, batch: tuple[str, ...]) -> None:
        args, began = self._args, self._backend.now
        shutdown = self._run.cluster.definition.shutdown
        leaves = args.how == "leave" and args.grace >= shutdown.announced_after
        if args.surge:
            overlap = args.downtime + args.ready_after + args.pause
            await self._do(ReplaceStep(batch, how="leave" if leaves else "kill", overlap=overlap))
            await self._sleep(overlap)
            return
        await self._do(GracefulLeaveStep(batch) if leaves else KillStep(batch))
        exit_time = min(shutdown.leave_time, args.grace) if leaves else 0.0
        exited = max(began + exit_time, self._backend.now)
        await self._sleep(exited + args.downtime - self._backend.now)
        if args.replaces_nodes:
            await self._do(ReplaceStep(batch))
        else:
            await self._do(RestartStep(batch, data=args.data, address=args.address))
        await self._wait_until_available([self._facts.nodes.successor(name) for name in batch])
        if args.poll:
            polls = math.ceil((self._backend.now - began) / args.poll)
            await self._sleep(max(began + polls * args.poll - self._backend.now, 0.0))

    async def _do(self, args: StepKind) -> None:
        await self._runner.do(TimedStep(args), self._label, f"{self._place}.1")

    # --- waiting ----------------------------------------------------------------------------------

    async def _wait_until_available(self, batch: Sequence[str]) -> None:
        """Wait until the nodes have been ready continuously for the length of the pause."""
        args = self._args
        await self._sleep(args.ready_after)
        is_ready = partial(self._are_ready, batch)

        async def is_unready() -> bool:
            return not await is_ready()

        deadline = self._backend.now + args.timeout
        while await self._wait_for(is_ready, deadline - self._backend.now):
            if not await self._wait_for(is_unready, args.pause):
                return
        text = f"{some_names(batch)} did not become ready within {show_seconds(args.timeout)}"
        raise OperationError(f"the rollout is stuck: {text}", may_have_happened=False)

    async def _are_ready(self, batch: Sequence[str]) -> bool:
        if any(self._facts.nodes.lives[name] != "running" for name in batch):
            return False
        if self._args.ready == "running":
            return True
        access = ability(self._backend, RaftAccess)
        if any(name not in self._facts.nodes.places.servers for name in batch):
            return await leading(self._backend, self._facts.nodes.running_servers) is not None
        views = await access.raft_views(batch)
        if self._args.ready == "voter" and any(name not in views[name].voters for name in batch):
            return False
        return all(view.leader for view in views.values())

    async def _has_recovered(self) -> bool:
        if self._facts.lists.converged_since is None:
            return False
        if not self._run.cluster.raft:
            return True
        servers = self._facts.nodes.running_servers
        views = await ability(self._backend, RaftAccess).raft_views(servers)
        return all(view.leader and set(view.voters) == set(servers) for view in views.values())

    async def _wait_for(self, condition: Callable[[], Awaitable[bool]], seconds: float) -> bool:
        """Return whether a condition was met within a time."""
        deadline = self._backend.now + seconds
        while not await condition():
            if self._backend.now >= deadline - 1e-6:
                return False
            await self._sleep(min(INTERVAL, deadline - self._backend.now))
        return True

    async def _sleep(self, seconds: float) -> None:
        await self._runner.wait_until(self._backend.now + seconds)

    # --- writes -----------------------------------------------------------------------------------

    async def _start_writing(self) -> int:
        """Write through every server once that can succeed, and return the workload's index."""
        backend, facts = self._backend, self._facts
        await self._wait_for(self._has_recovered, self._args.timeout)
        rng = random.Random(self._run.rng.getrandbits(64))
        clients = Clients(None, self._place, backend, self._run.stream, rng)
        start, position = backend.now, len(facts.history.workloads)
        workload = Workload(self._place, None, clients.prefix, start, math.inf)
        self._run.stream.emit(WorkloadStarted(start, workload))
        self._is_writing = True

        async def write() -> None:
            if not self._is_writing:
                return
            servers = [name for name in facts.nodes.current if name in facts.nodes.places.servers]
            for name in facts.nodes.running_servers or servers:
                clients.write_through(name)
            backend.do_at(backend.now + INTERVAL, write)

        backend.do_at(start, write)
        await self._sleep(INTERVAL)  # A write from before the first restart must survive too.
        return position

"""Executes a `rollout` step as a series of plain steps."""

import math
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from itertools import batched

from swimnomad.base.prose import some_names
from swimnomad.errors import OperationError
from swimnomad.scenario.running.loop_driver import StepRunner
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.backend import GracePeriods, ability
from swimnomad.scenario.steps.base.step import StepKind, TimedStep
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.boots import RestartStep
from swimnomad.scenario.steps.nodes import GracefulLeaveStep, KillStep, ReplaceStep
from swimnomad.scenario.steps.rollout import RolloutStep

INTERVAL = 0.5
"""Seconds between two readiness checks."""


class RolloutDriver:
    """One execution of a rollout. `label` and `place` identify the step, as in `Run.do`."""

    def __init__(
        self, runner: StepRunner, run: StepContext, args: RolloutStep, label: str, place: str
    ) -> None:
        self._runner, self._run, self._args = runner, run, args
        self._label, self._place = label, place
        self._backend, self._facts = run.backend, run.facts

    async def roll_out(self, names: Sequence[str]) -> None:
        """Restart the nodes, and wait for the cluster to recover.

        Raises:
            OperationError: If a batch does not become ready.
        """
        args, zones = self._args, dict[str, list[str]]()
        for name in names:
            zones.setdefault(self._facts.nodes.places[name] if args.by_zone else "", []).append(
                name
            )
        for zone in zones.values():
            for batch in batched(zone, args.batch, strict=False):
                await self._replace(batch)
        await self._wait_for(self._has_recovered, args.timeout)

    # --- stopping and starting --------------------------------------------------------------------

    async def _replace(self, batch: tuple[str, ...]) -> None:
        args, began = self._args, self._backend.now
        shutdown = self._run.cluster.definition.shutdown
        leaves = args.how == "leave" and args.grace >= shutdown.announced_after
        for name in batch if leaves else ():
            ability(self._backend, GracePeriods).limit_leave(name, args.grace)
        if args.surge:
            overlap = args.downtime + args.ready_after + args.pause
            await self._do(ReplaceStep(batch, how="leave" if leaves else "kill", overlap=overlap))
            await self._sleep(overlap)
            return
        await self._do(GracefulLeaveStep(batch) if leaves else KillStep(batch))
        await self._sleep(args.downtime)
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
        text += f", because {why}" if (why := self._why_unready(batch)) else ""
        raise OperationError(f"the rollout is stuck: {text}", may_have_happened=False)

    async def _are_ready(self, batch: Sequence[str]) -> bool:
        return all(self._facts.nodes.lives[name] == "running" for name in batch)

    def _why_unready(self, batch: Sequence[str]) -> str:
        return ""

    async def _has_recovered(self) -> bool:
        return self._facts.lists.converged_since is not None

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

"""The waits between a scenario's last step and its result."""

from __future__ import annotations

import math
from collections.abc import Callable

from swimnomad.scenario.results.app_failures import (
    lacks_member_lists,
)
from swimnomad.scenario.running.run_loop import RunLoop
from swimnomad.scenario.spec.bounds import heartbeat_bounds
from swimnomad.scenario.steps.base.agenda import EPSILON, POLL
from swimnomad.scenario.steps.base.kinds import Scenario
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.sim.app.turns import AWAIT_SECONDS

CLIENTS_POLL = 1.0
"""Seconds between two evaluations of the clients' statuses."""


class Aftermath:
    """Waits until the effects of a run's steps can be judged.

    `node_count` and `converged_since` are those of `Checker`.
    """

    def __init__(
        self,
        scenario: Scenario,
        context: StepContext,
        loop: RunLoop,
        node_count: Callable[[], int],
        converged_since: Callable[[], float | None],
    ) -> None:
        self._scenario, self._loop, self._checker = scenario, loop, loop.checker
        self._backend, self._facts, self._lasting = context.backend, context.facts, context.lasting
        self._node_count, self._converged_since = node_count, converged_since

    async def wait_for_effects(self) -> None:
        """Give peers time to react to the last step, then wait for convergence."""
        bound = self._scenario.cluster.bound(self._node_count())
        await self._loop.wait_until(self._loop.calm_since + bound.detection)
        await self._wait_for_convergence()
        if self._facts.clients.lives:
            await self._wait_for_clients()

    async def wait_for_checks(self) -> None:
        """Wait until all timed checks are decided."""
        if undecided := self._checker.undecided():
            self._facts.on_progress(f"waiting for checks: {', '.join(dict.fromkeys(undecided))}")
        await self._loop.wait_until(math.inf, lambda: not self._checker.undecided())

    async def wait_for_summary(self) -> None:
        """Let a cluster without active faults converge, so that the summary can say when it did."""
        if "paused" in self._facts.lives.values() or self._lasting.steps_in_force():
            return
        # The run continues only for its summary, which must not fail a check.
        if not self._facts.app_errors:
            await self._checker.finish_passing(self._loop.calm_since)
        await self._wait_for_convergence()

    async def wait_for_crashed_tasks(self) -> None:
        """Continue until each task that has raised an exception is awaited, or fails the run."""
        facts, backend = self._facts, self._backend
        waiting, limit = dict(facts.caught.crashed_tasks), backend.now + AWAIT_SECONDS
        while not facts.app_errors and waiting.items() & facts.caught.crashed_tasks.items():
            if backend.now > limit:  # Its node is paused, or has a slow clock.
                break
            await self._loop.wait_until(backend.now + POLL)
        for node in facts.lives:
            for undecided in facts.caught.take_crashed(node):
                facts.caught.add_logged(undecided)

    async def _wait_for_clients(self) -> None:
        """Wait until a missed heartbeat has had its effect, and all statuses are right again."""
        clients = self._facts.clients
        usual, longest = heartbeat_bounds(self._scenario.cluster.agent_values, len(clients.lives))
        await self._loop.wait_until(self._loop.calm_since + usual)
        while self._backend.now < self._loop.calm_since + longest - EPSILON:
            # A new leader may still be waiting for a client that is cut off.
            if clients.are_settled and not self._lasting.steps_in_force():
                return
            await self._loop.wait_until(self._backend.now + CLIENTS_POLL)

    async def _wait_for_convergence(self) -> None:
        if lacks_member_lists(self._scenario, self._facts):
            return
        limit = self._loop.calm_since + self._scenario.cluster.bound(self._node_count()).total
        await self._loop.wait_until(limit, lambda: self._converged_since() is not None)

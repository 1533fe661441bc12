"""Injects a fault with `every` again, until its rounds are over or it is healed."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress

from swimnomad.errors import UsageError
from swimnomad.scenario.runtime.kinds import TimedStep
from swimnomad.scenario.runtime.step_context import StepContext
from swimnomad.scenario.step_log import StepLog
from swimnomad.scenario.steps.links import HealStep


class RecurringFaults:
    """The recurring faults of one run. `execute` runs a step once, and returns its nodes."""

    def __init__(
        self,
        context: StepContext,
        log: StepLog,
        execute: Callable[[TimedStep, str], Awaitable[tuple[str, ...]]],
    ) -> None:
        self._backend, self._agenda = context.backend, context.agenda
        self._log, self._execute = log, execute
        self._steps: dict[str, TimedStep] = {}
        """The steps that have not been healed, by position."""

    def add(self, step: TimedStep, place: str, start: float, injections: int) -> None:
        """Schedule the rest of a step's injections, the first of which was at `start`."""
        self._steps[place] = step
        self._schedule(step, place, start, injections - 1)

    def stop(self, ids: Sequence[str]) -> None:
        """Stop the recurring faults of these steps, or of all steps."""
        for place, step in list(self._steps.items()):
            if step.args.is_ended_by(HealStep) and (not ids or step.id in ids):
                del self._steps[place]

    def _schedule(self, step: TimedStep, place: str, previous: float, remaining: int) -> None:
        """Schedule the next injection of a recurring fault, if any remain."""
        due = previous + step.args.period

        async def inject() -> None:
            if place not in self._steps:
                return
            start = self._backend.now
            # Skip a round in which another step has killed or paused the target.
            with suppress(UsageError):
                self._log.report_step(step, place, start, await self._execute(step, place))
            self._schedule(step, place, due, remaining - 1)

        if remaining > 0:
            self._agenda.add(due, f"{place} ({step.word})", inject)

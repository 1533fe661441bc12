"""Executes the steps that repeat something: `repeat`, `rolling`, and faults with `every`."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Protocol

from swimnomad.errors import UsageError
from swimnomad.scenario.facts.nodes import NodesChosen
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.files.attaching import with_aliases
from swimnomad.scenario.running.step_log import StepLog
from swimnomad.scenario.steps.base.backend import Backend
from swimnomad.scenario.steps.base.step import StepKind, TimedStep
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.loops import BATCH_ID, RepeatStep, RollingStep


class StepRunner(Protocol):
    """The parts of `Run` through which a loop or a rollout acts and waits."""

    stream: EventStream

    @property
    def backend(self) -> Backend: ...

    async def do(self, step: TimedStep, label: str, place: str) -> tuple[str, ...]: ...

    async def wait_until(self, time: float) -> None: ...

    async def wait_for(self, step: TimedStep, label: str) -> None: ...

    def end_of(self, step: TimedStep, start: float) -> float: ...


async def run_rounds(
    run: StepRunner, repeat: TimedStep, args: RepeatStep, label: str, place: str
) -> tuple[str, ...]:
    """Run the rounds of a `repeat` step, and return the nodes that they acted on."""
    hit: dict[str, None] = {}
    for turn in range(1, args.times + 1):
        start = run.backend.now
        for number, step in enumerate(args.steps, 1):
            label_here = f"{label}, round {turn}, step {number}"
            hit.update(dict.fromkeys(await run.do(step, label_here, f"{place}.{number}")))
            if repeat.id:
                run.stream.emit(NodesChosen(run.backend.now, repeat.id, tuple(hit)))
        await run.wait_until(start + args.every)
    return tuple(hit)


async def run_batches(
    run: StepRunner,
    rolling: TimedStep,
    args: RollingStep,
    names: tuple[str, ...],
    label: str,
    place: str,
) -> None:
    """Run the batches of a `rolling` step on these nodes."""
    batch = f"{BATCH_ID} of step {place}"  # Another rolling step may run concurrently.
    each = {f"of {BATCH_ID}": f"of {batch}"}
    for first in range(0, len(names), args.batch):
        label_here = f"{label}, batch {first // args.batch + 1}"
        if first:
            await run.wait_for(with_aliases(args.between_batches, each), label_here)
        now, done = run.backend.now, first + args.batch
        run.stream.emit(NodesChosen(now, batch, names[first:done]))
        if rolling.id:
            run.stream.emit(NodesChosen(now, rolling.id, names[:done]))
        end = now
        for number, step in enumerate(with_aliases(args.batch_steps, each), 1):
            await run.do(step, f"{label_here}, step {number}", f"{place}.{number}")
            end = max(end, run.end_of(step, run.backend.now))
        # A batch is not done until its faults with `for` have ended.
        await run.wait_until(end)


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

    def stop(self, args: StepKind) -> None:
        """Stop the recurring faults that a step heals."""
        self._steps = {place: step for place, step in self._steps.items() if not args.heals(step)}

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

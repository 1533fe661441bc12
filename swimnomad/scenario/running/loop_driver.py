"""Executes the steps that repeat something: `repeat`, `rolling`, and faults with `every`."""

from collections.abc import Awaitable, Callable
from typing import Protocol

from swimnomad.errors import UsageError
from swimnomad.scenario.facts.nodes import NodesChosen
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.files.aliases import with_aliases
from swimnomad.scenario.running.step_log import StepLog
from swimnomad.scenario.steps.base.backend import Backend
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.links import HealStep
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
        self._context, self._log, self._execute = context, log, execute

    def add(self, step: TimedStep, place: str, start: float, injections: int) -> None:
        """Schedule the rest of a step's injections, the first of which was at `start`."""
        if step.args.is_ended_by(HealStep):
            last = start + (injections - 1) * step.args.period
            self._context.lasting.recurs_until[step.identity(place).name] = last
        self._schedule(step, place, start, injections - 1)

    def _schedule(self, step: TimedStep, place: str, previous: float, remaining: int) -> None:
        """Schedule the next injection of a recurring fault, if any remain."""
        run, due = self._context.for_step(step.identity(place)), previous + step.args.period

        async def inject() -> None:
            if step.args.is_ended_by(HealStep) and run.step.name not in run.lasting.recurs_until:
                return
            start = run.backend.now
            try:
                self._log.report_step(step, place, start, await self._execute(step, place))
            except UsageError as error:  # Another step may have killed or paused the target.
                run.note_no_effect(str(error))
            self._schedule(step, place, due, remaining - 1)

        if remaining > 0:
            run.agenda.add(due, run.step.title, inject)

"""Executes `repeat` and `rolling` as a series of their inner steps."""

from __future__ import annotations

from typing import Protocol

from swimnomad.scenario.files.attaching import with_aliases
from swimnomad.scenario.rollout_driver import StepRunner
from swimnomad.scenario.runtime.backend import Backend
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import TimedStep
from swimnomad.scenario.steps.loops import BATCH_ID, RepeatStep, RollingStep


class LoopRunner(StepRunner, Protocol):
    """The parts of `Run` that a loop uses."""

    facts: Facts

    @property
    def backend(self) -> Backend: ...

    async def wait_for(self, step: TimedStep, label: str) -> None: ...

    def end_of(self, step: TimedStep, start: float) -> float: ...


async def run_rounds(
    run: LoopRunner, repeat: TimedStep, args: RepeatStep, label: str, place: str
) -> tuple[str, ...]:
    """Run the rounds of a `repeat` step, and return the nodes that they acted on."""
    hit: dict[str, None] = {}
    for turn in range(1, args.times + 1):
        start = run.backend.now
        for number, step in enumerate(args.steps, 1):
            label_here = f"{label}, round {turn}, step {number}"
            hit.update(dict.fromkeys(await run.do(step, label_here, f"{place}.{number}")))
            if repeat.id:
                run.facts.set_hits(run.backend.now, repeat.id, tuple(hit))
        await run.wait_until(start + args.every)
    return tuple(hit)


async def run_batches(
    run: LoopRunner,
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
        run.facts.set_hits(now, batch, names[first:done])
        if rolling.id:
            run.facts.set_hits(now, rolling.id, names[:done])
        end = now
        for number, step in enumerate(with_aliases(args.batch_steps, each), 1):
            await run.do(step, f"{label_here}, step {number}", f"{place}.{number}")
            end = max(end, run.end_of(step, run.backend.now))
        # A batch is not done until its faults with `for` have ended.
        await run.wait_until(end)

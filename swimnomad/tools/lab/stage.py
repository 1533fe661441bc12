"""One cluster that somebody plays with: a scenario's plan, and what is done to it in between.

The steps are those of scenarios, carried out by the runner of scenarios. What happens is written in
the lines of a run's record. So a story that was played can be saved as a file that repeats it.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import takewhile

import msgspec

from swimnomad.errors import OperationError, UsageError
from swimnomad.scenario.files.loader import read_step
from swimnomad.scenario.files.validate import can_overlap
from swimnomad.scenario.run import excuse_grace
from swimnomad.scenario.runner import Runner, StepFailed
from swimnomad.scenario.runtime.backend import Backend
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import STEP_TIMEOUT, Scenario, StepKind, TimedStep
from swimnomad.tools.report.record import RecordLine
from swimnomad.tools.report.recorder import LineMaker, header_of


@dataclass(eq=False)
class Deed:
    """Something that is done to the cluster, by the scenario (`is_planned`) or by somebody."""

    at: float
    step: TimedStep
    place: str
    """Names its faults if the step has no id."""
    is_planned: bool = False
    text: str = ""
    """What it did, in a few words for people."""
    problem: str = ""
    """Why it could not be done."""
    ended: float = math.inf
    """When it was done: a leave takes a while."""
    is_answered: bool = False
    """Whether who asked for it was told that it is under way."""

    @property
    def name(self) -> str:
        """What the record calls it."""
        return self.step.id or f"step-{self.place}"

    def again(self) -> Deed:
        """The same, not done yet."""
        return replace(self, text="", problem="", ended=math.inf, is_answered=False)

    def to_json(self, *, is_undone: bool = False) -> dict[str, object]:
        """As the page shows it."""
        length = self.step.args.length
        return {
            "at": self.at,
            "word": self.step.word,
            "text": self.text or describe_step(self.step),
            "step": self.name,
            "ends": round(_last_act(self), 3) if length else None,
            "is_planned": self.is_planned,
            "is_undone": is_undone,
            "problem": self.problem,
        }


class Stage:
    """What a simulated cluster and one of real agents have in common.

    Attributes:
        scenario: What it began with; its steps are the plan.
        head: First line of the record.
        lines: All others so far.
        deeds: What was done, in the order in which it began.
        coming: What somebody wants to have done later, in the order of time.
        failures: What could not be done, in sentences.
    """

    def __init__(self, scenario: Scenario, backend: str, seed: int) -> None:
        self.scenario = scenario
        self.seed = seed
        self.head = header_of(scenario, backend, seed)
        self.lines: list[RecordLine] = []
        self.record = LineMaker(self.lines.append)
        self.facts = Facts(excuse_grace(scenario))
        self.facts.observer = self.record
        self.deeds: list[Deed] = []
        self.coming: list[Deed] = []
        self.failures: list[str] = []
        self.is_open = False
        """Whether the cluster stands: only then something can be done to it."""
        self.changes = 0
        """Counts what happens to the lists of deeds."""
        self.backend: Backend
        self.runner: Runner
        self._next_step = 0

    def use(self, backend: Backend) -> None:
        """Play on this backend."""
        self.backend = backend
        self.runner = Runner(self.scenario, backend, self.facts, self.seed, is_endless=True)

    @property
    def now(self) -> float:
        """Seconds since the cluster stood."""
        return self.backend.now

    @property
    def planned(self) -> list[dict[str, object]]:
        """What the scenario and others will still do, as the page shows it."""
        steps: list[dict[str, object]] = [
            {
                "at": step.at,
                "word": step.word,
                "text": describe_step(step),
                "waits": step.waiting("it"),
            }
            for step in self.scenario.steps[self._next_step :]
        ]
        return [*steps, *(deed.to_json() for deed in self.coming)]

    def partition_groups(self) -> list[list[int]]:
        """Group the node numbers by their side of every active partition; empty without one."""
        sides = [set(side) for partition in self.runner.partitions() for side in partition]
        if not sides:
            return []
        groups: dict[tuple[bool, ...], list[int]] = {}
        for name, number in self.record.numbers.items():
            groups.setdefault(tuple(name in side for side in sides), []).append(number)
        return list(groups.values())

    async def play(self) -> None:
        """Start the cluster, and do what the scenario says; then time passes without an end."""
        runner = self.runner
        await runner.open()
        self.is_open = True
        self.changes += 1
        for number, step in enumerate(self.scenario.steps, 1):
            label, place = f"step {number}", str(number)
            try:
                await runner.wait_for(step, label)
            except StepFailed:
                self._next_step = number
                self.changes += 1
                self.failures.append(f"{label} of the scenario timed out on its condition")
                continue
            self._next_step = number
            deed = Deed(self.now, step, place, is_planned=True)
            self._add(deed)
            carry_out = partial(self._carry_out_planned, deed, label)
            if step.background:
                self.backend.start_soon(carry_out)
            else:
                await carry_out()
        while True:
            await runner.wait_until(math.inf)

    async def _carry_out_planned(self, deed: Deed, label: str) -> None:
        try:
            hit = await self.runner.carry_out(deed.step, label, deed.place)
            deed.text = deed.step.text(hit)
        except StepFailed:
            deed.problem = f"{label} of the scenario failed"
            self.failures.append(deed.problem)
        deed.ended = self.now
        self.changes += 1

    def read(self, text: str, number: int) -> TimedStep:
        """A step as scenario files have it, as JSON, that is to be done now.

        Without an id it gets one with this number, so that checks and a heal can mean it.

        Raises:
            ConfigError: If it is none, or cannot be done with this cluster.
        """
        step = read_step(text, self.story(), self.backend.name)
        return msgspec.structs.replace(step, id=step.id or f"{step.word}-{number}")

    async def carry_out(self, deed: Deed) -> None:
        """Do something; what comes of it stands in the deed."""
        self._add(deed)
        try:
            deed.text = deed.step.text(await self.runner.act(deed.step, deed.place))
        except (UsageError, OperationError) as error:
            deed.problem = str(error)
            if deed.is_answered:
                self.failures.append(deed.problem)
        deed.ended = self.now
        self.changes += 1

    def _add(self, deed: Deed) -> None:
        self.deeds.append(deed)
        self.changes += 1

    def story(self) -> Scenario:
        """All that was done so far, as a scenario that does it again.

        Steps of the plan stay as they were written, until somebody interferes: from then on every
        step has the time at which it was done, and waits for none before it.
        """
        done = [deed for deed in self.deeds if not deed.problem]
        as_planned = list(takewhile(lambda deed: deed.is_planned and not deed.problem, self.deeds))
        steps: list[TimedStep] = []
        for deed in done:
            changes: dict[str, object] = {
                "background": can_overlap(deed.step) and _goes_on(deed, done)
            }
            if deed.step.args.period:
                changes["args"] = self._without_future_rounds(deed)
            if deed not in as_planned:
                changes |= {"at": round(deed.at, 6), "after": None, "timeout": STEP_TIMEOUT}
            steps.append(msgspec.structs.replace(deed.step, **changes))
        return msgspec.structs.replace(self.scenario, steps=tuple(steps), duration=self.now)

    def _without_future_rounds(self, deed: Deed) -> StepKind:
        """Return a recurring fault with `times` set to the number of its rounds so far."""
        args = deed.step.args
        planned = args.injections(self.scenario.duration - deed.at)
        started = math.floor((self.now - deed.at) / args.period) + 1
        return msgspec.structs.replace(args, times=min(planned, started))


def _goes_on(deed: Deed, others: Sequence[Deed]) -> bool:
    """Whether something else has happened while this was under way.

    The plan's own steps hold up what earlier ones have still to do, such as the end of a fault.
    """
    if deed.is_planned:
        return any(deed.at < other.at < deed.ended for other in others)
    return deed.ended > deed.at and any(
        deed.at <= _last_act(other) and other.at < deed.ended
        for other in others
        if other is not deed
    )


def _last_act(deed: Deed) -> float:
    """When something was done last that this deed has begun: churn brings its nodes back."""
    args = deed.step.args
    return deed.at + (args.injections(0.0) - 1) * args.period + args.span


def describe_step(step: TimedStep) -> str:
    """What a step will do, in a few words: its nodes may not be known yet."""
    args = step.args
    targets = getattr(args, "target", None) or getattr(args, "side", None) or ()
    return step.text((targets,) if isinstance(targets, str) else targets)

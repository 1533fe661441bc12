"""An interactive cluster: a scenario's planned steps, interleaved with the user's actions.

Actions are ordinary scenario steps, executed by the scenario runner, and events are stored as
record lines. A session can therefore be saved as a scenario file that reproduces it.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from itertools import takewhile

import msgspec

from swimnomad.errors import OperationError, UsageError
from swimnomad.scenario.files.loader import read_step
from swimnomad.scenario.files.validate import can_overlap
from swimnomad.scenario.run import RunOptions
from swimnomad.scenario.runner import Run
from swimnomad.scenario.runtime.backend import Backend
from swimnomad.scenario.runtime.kinds import STEP_TIMEOUT, Scenario, StepKind, TimedStep
from swimnomad.scenario.step_log import StepFailed
from swimnomad.tools.report.record import RecordLine
from swimnomad.tools.report.recorder import LineMaker, header_of


@dataclass(eq=False)
class Action:
    """A step applied to the cluster, by the scenario (`is_planned`) or by the user."""

    at: float
    step: TimedStep
    place: str
    """The fallback name for the step's faults, used if it has no ID."""
    is_planned: bool = False
    text: str = ""
    """A short description of what the step did."""
    problem: str = ""
    """The reason the step failed, or empty."""
    ended: float = math.inf
    """The time at which the step finished; some steps, such as `leave`, are not instant."""
    is_answered: bool = False
    """Whether the caller has already been notified that the step is in progress."""

    @property
    def name(self) -> str:
        """The step's name in the record."""
        return self.step.id or f"step-{self.place}"

    def again(self) -> Action:
        """Return a fresh copy of the action for replay."""
        return replace(self, text="", problem="", ended=math.inf, is_answered=False)

    def to_json(self, *, is_undone: bool = False) -> dict[str, object]:
        """Return the action as JSON for the page."""
        length = self.step.args.length
        return {
            "at": self.at,
            "word": self.step.word,
            "text": self.text or self.step.planned_text(),
            "step": self.name,
            "ends": round(_last_effect(self), 3) if length else None,
            "is_planned": self.is_planned,
            "is_undone": is_undone,
            "problem": self.problem,
        }


class Stage:
    """Base class for interactive clusters, simulated or real.

    Attributes:
        scenario: The initial scenario, whose steps are the plan.
        head: The record's header.
        lines: The record's lines so far.
        actions: The actions so far, ordered by start time.
        coming: The user's pending actions, in chronological order.
        failures: Error messages of the steps that failed.
    """

    def __init__(self, scenario: Scenario, backend: str, seed: int) -> None:
        self.scenario = scenario
        self.seed = seed
        self.head = header_of(scenario, backend, seed)
        self.lines: list[RecordLine] = []
        self.record = LineMaker(self.lines.append)
        self.options = RunOptions(on=backend, is_endless=True, watched_by=self.record)
        self.actions: list[Action] = []
        self.coming: list[Action] = []
        self.failures: list[str] = []
        self.is_open = False
        """Whether the cluster is ready to accept actions."""
        self.changes = 0
        """Number of changes to the lists of actions."""
        self._next_step = 0

    def use(self, run: Run[Backend]) -> None:
        """Attach the run, which was built with `options`."""
        self.run, self.backend, self.facts = run, run.backend, run.facts

    @property
    def now(self) -> float:
        """Seconds since the cluster became ready."""
        return self.backend.now

    @property
    def planned(self) -> list[dict[str, object]]:
        """Return the remaining scenario steps and pending user actions, as JSON for the page."""
        steps: list[dict[str, object]] = [
            {
                "at": step.at,
                "word": step.word,
                "text": step.planned_text(),
                "waits": step.waiting("it"),
            }
            for step in self.scenario.steps[self._next_step :]
        ]
        return [*steps, *(action.to_json() for action in self.coming)]

    def partition_groups(self) -> list[list[int]]:
        """Group node numbers by partition side; return no groups if there is no partition."""
        sides = [set(side) for partition in self.run.partitions() for side in partition]
        if not sides:
            return []
        groups: dict[tuple[bool, ...], list[int]] = {}
        for name, number in self.record.numbers.items():
            groups.setdefault(tuple(name in side for side in sides), []).append(number)
        return list(groups.values())

    async def play(self) -> None:
        """Start the cluster, run the scenario's steps, and then keep running indefinitely."""
        run = self.run
        await run.open()
        self.is_open = True
        self.changes += 1
        for number, step in enumerate(self.scenario.steps, 1):
            label, place = f"step {number}", str(number)
            try:
                await run.wait_for_turn(step, label, place)
            except StepFailed:
                self._next_step = number
                self.changes += 1
                self.failures.append(f"scenario {label} timed out waiting for its condition")
                continue
            self._next_step = number
            action = Action(self.now, step, place, is_planned=True)
            self._add(action)
            carry_out = partial(self._run_planned, action, label)
            if step.background:
                self.backend.start_soon(carry_out)
            else:
                await carry_out()
        await run.wait_for_timed_faults()
        with suppress(StepFailed):  # The summary reports it.
            await run.wait_for_recovery()
        await run.wait_until(math.inf)

    async def _run_planned(self, action: Action, label: str) -> None:
        try:
            hit = await self.run.carry_out(action.step, label, action.place)
            action.text = action.step.text(hit)
        except StepFailed:
            action.problem = f"scenario {label} failed"
            self.failures.append(action.problem)
        action.ended = self.now
        self.changes += 1

    def read(self, text: str, number: int) -> TimedStep:
        """Parse a scenario step from JSON, to be run at the current time.

        A step without an ID gets one based on `number`, so that checks and `heal` can refer to it.

        Raises:
            ConfigError: If the step is invalid or this cluster does not support it.
        """
        step = read_step(text, self.to_scenario(), self.backend.name)
        return msgspec.structs.replace(step, id=step.id or f"{step.word}-{number}")

    async def carry_out(self, action: Action) -> None:
        """Run an action and record its outcome."""
        self._add(action)
        try:
            action.text = action.step.text(await self.run.act(action.step, action.place))
        except (UsageError, OperationError) as error:
            action.problem = str(error)
            if action.is_answered:
                self.failures.append(action.problem)
        action.ended = self.now
        self.changes += 1

    def _add(self, action: Action) -> None:
        self.actions.append(action)
        self.changes += 1

    def to_scenario(self) -> Scenario:
        """Return a scenario that reproduces all actions so far.

        Planned steps are kept as written up to the first user action. From then on, each step gets
        an absolute start time and does not wait for earlier steps.
        """
        done = [action for action in self.actions if not action.problem]
        as_planned = list(
            takewhile(lambda action: action.is_planned and not action.problem, self.actions)
        )
        steps: list[TimedStep] = []
        for action in done:
            changes: dict[str, object] = {
                "background": can_overlap(action.step) and _overlaps(action, done)
            }
            if action.step.args.period:
                changes["args"] = self._without_future_rounds(action)
            if action not in as_planned:
                at = round(max(action.at - self.run.origin, 0.0), 6)
                changes |= {"at": at, "after": None, "timeout": STEP_TIMEOUT}
            steps.append(msgspec.structs.replace(action.step, **changes))
        duration = max(self.now - self.run.origin, 0.0)
        return msgspec.structs.replace(self.scenario, steps=tuple(steps), duration=duration)

    def _without_future_rounds(self, action: Action) -> StepKind:
        """Return a recurring fault with `times` set to the number of rounds run so far."""
        args = action.step.args
        planned = args.injections(self.run.origin + self.scenario.duration - action.at)
        started = math.floor((self.now - action.at) / args.period) + 1
        return msgspec.structs.replace(args, times=min(planned, started))


def _overlaps(action: Action, others: Sequence[Action]) -> bool:
    """Return whether another action overlapped with this one.

    Planned steps block the deferred effects of earlier steps, such as the end of a fault.
    """
    if action.is_planned:
        return any(action.at < other.at < action.ended for other in others)
    return action.ended > action.at and any(
        action.at <= _last_effect(other) and other.at < action.ended
        for other in others
        if other is not action
    )


def _last_effect(action: Action) -> float:
    """Return the time of an action's last effect, such as `churn` restarting its last node."""
    args = action.step.args
    return action.at + (args.injections(0.0) - 1) * args.period + args.span

"""What a Python script has done to a cluster so far, in the form of a scenario."""

from __future__ import annotations

import math
from dataclasses import dataclass, field

from msgspec.structs import replace

from swimnomad.scenario.runtime.kinds import (
    ROUNDING,
    STEP_TIMEOUT,
    Condition,
    Expectation,
    Scenario,
    TimedStep,
)

PLACES = 9
"""Decimal places of a time, which remove the rounding errors of the simulated clock."""


@dataclass
class Script:
    """The steps, waits and checks that have completed. A run can be replayed from them.

    Attributes:
        setup: The cluster and the network, without steps or checks.
        now: The simulated time, in seconds.
    """

    setup: Scenario
    now: float = 0.0
    _steps: list[tuple[TimedStep, float]] = field(default_factory=list)
    """Each step with its start time."""
    _checks: list[Expectation] = field(default_factory=list)
    _step_ended: float = 0.0
    _condition: tuple[Condition, float] | None = None
    """The condition and its timeout, if the script waited for nothing else since the last step."""

    @property
    def steps(self) -> tuple[TimedStep, ...]:
        """The steps so far."""
        return tuple(step for step, _ in self._steps)

    @property
    def has_waited(self) -> bool:
        """Whether time has passed since the last step, or since the cluster was started."""
        return self.now > self._step_ended

    def start_of(self, number: int) -> float:
        """Return the time at which a step started. The first has the number 1."""
        return self._steps[number - 1][1]

    def started(self, now: float) -> None:
        """Record that all nodes have been started."""
        self.now = self._step_ended = now

    def waited(self, now: float, condition: tuple[Condition, float] | None = None) -> None:
        """Record a wait, with the condition and timeout that ended it, if any."""
        if now > self.now or condition:
            self._condition = None if self.has_waited else condition
        self.now = now

    def add_step(self, step: TimedStep, ended: float) -> None:
        """Record a step that started at `now`."""
        after = round(self.now - self._step_ended, PLACES) or None
        if self._condition is not None:
            step = replace(step, after=self._condition[0], timeout=self._condition[1])
        else:
            step = replace(step, after=after, timeout=STEP_TIMEOUT)
        self._steps.append((step, self.now))
        self._condition = None
        self.started(ended)

    def add_check(self, expectation: Expectation, decided: float) -> None:
        """Record a check, and the wait for its result."""
        self._checks.append(expectation)
        self.waited(decided)

    def scenario(self) -> Scenario:
        """Return the scenario that leads to the current state."""
        return replace(
            self.setup,
            steps=self.steps,
            expect=tuple(self._checks),
            duration=round(self.now, PLACES),
        )

    def finished(self) -> Scenario:
        """Return the scenario with each recurring fault limited to its rounds so far."""
        steps = []
        for step, start in self._steps:
            if is_endless(step):
                rounds = math.floor((self.now - start) / step.args.period + ROUNDING) + 1
                step = replace(step, args=replace(step.args, times=rounds))
            steps.append(step)
        return replace(self.scenario(), steps=tuple(steps))


def is_endless(step: TimedStep) -> bool:
    """Return whether a step recurs until the end of the run."""
    return bool(step.args.period) and getattr(step.args, "times", None) is None

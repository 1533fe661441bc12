"""Compares a run's steps with the times in its file.

Steps run in order, so one that takes long delays the next. A fault that starts late, but ends at a
fixed time, is then shorter than the one that the file describes.
"""

import math
from typing import NamedTuple

from swimnomad.protocol.cluster_events import RunObserver
from swimnomad.scenario.facts.events import CheckDecided, CheckResult
from swimnomad.scenario.facts.faults import Fault
from swimnomad.scenario.results.executed import ExecutedStep
from swimnomad.scenario.results.result import SHORTENED_FAULT, LateStep
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.step import TimedStep

NOTABLE_DELAY = 0.1
"""Seconds from which a delay is reported even if it does not fail the run."""
OVERRUN = "a timed fault was still ending, a drill was recovering, or the machine stalled"
"""The reason for a delay that arose while the run was waiting for an `at`."""


class _Activity(NamedTuple):
    """What occupied the run from `start` until the next activity, in the terms of `LateStep`."""

    start: float
    reason: str
    step: str | None = None


class _LateFault(NamedTuple):
    title: str
    fault: Fault
    length: float
    """Its `for`, or infinity."""
    delay: LateStep


class Lateness:
    """The late steps of one run.

    Attributes:
        failures: One for each fault that lasted less than half of its time.
    """

    def __init__(self, emit: RunObserver) -> None:
        self.failures: list[CheckResult] = []
        self._emit = emit
        self._reported: dict[str, LateStep] = {}
        self._activities = [_Activity(0.0, "the cluster was still starting")]
        self._current: LateStep | None = None
        """The latest step with `at`, if it was late. The steps that follow it share its delay."""
        self._delays: dict[str, LateStep] = {}
        """The delay of each late step, by its position."""
        self._active: list[_LateFault] = []

    @property
    def steps(self) -> tuple[LateStep, ...]:
        """The steps that started notably later than their `at`."""
        return tuple(self._reported.values())

    def note_start(self, step: TimedStep, place: str, *, reached: float, started: float) -> None:
        """Record when the run reached a step, and when it started it, both counted as `at` is."""
        title = f"step {place} ({step.word})"
        if step.at is None:
            self._activities.append(_Activity(reached, f"{title} was still waiting to start"))
        else:
            self._activities.append(_Activity(reached, OVERRUN))
            self._current = self._delay_of(title, step.at, started)
            if self._current and self._current.late_s >= NOTABLE_DELAY:
                self._reported[title] = self._current
        if self._current:
            self._delays[place] = self._current
        self._activities.append(_Activity(started, f"{title} had not finished", title))

    def _delay_of(self, title: str, at: float, started: float) -> LateStep | None:
        """Return a step's delay, if any, with the activity that took the longest part of it."""
        if (seconds := round(started - at, 6)) <= 0:
            return None
        end, longest, cause = started, 0.0, self._activities[0]
        for activity in reversed(self._activities):
            if (part := end - max(activity.start, at)) > longest:
                longest, cause = part, activity
            if (end := activity.start) <= at:
                break
        return LateStep(title, at, seconds, cause.reason, cause.step)

    def note_execution(self, step: TimedStep, place: str, execution: ExecutedStep) -> None:
        """Judge the late faults that a step has ended, and watch its own if it is late."""
        delay = self._delays.get(place.partition(".")[0])
        for late in self._active:
            if execution.time <= (end := late.fault.end) < math.inf:
                self._judge(late, end, planned_end=end - (delay.late_s if delay else 0.0))
        self._active = [late for late in self._active if late.fault.end == math.inf]
        if delay and execution.fault and execution.fault.end == math.inf:
            title, length = f"step {place} ({step.word})", step.args.length or math.inf
            self._active.append(_LateFault(title, execution.fault, length, delay))

    def finish(self, now: float, planned_end: float) -> None:
        """Judge the late faults that last until the end of the run."""
        for late in self._active:
            if late.fault.end == math.inf:
                self._judge(late, now, planned_end)

    def _judge(self, late: _LateFault, end: float, planned_end: float) -> None:
        delay, actual = late.delay, round(end - late.fault.start, 6)
        planned = round(min(planned_end - late.fault.start + delay.late_s, late.length), 5)
        if actual >= planned / 2:
            return
        measured = (
            f"the fault of {late.title} lasted {show_seconds(actual)} instead of"
            f" {show_seconds(planned)}, because {delay.reason}"
        )
        expected = "each fault lasts at least half of the time that the file gives it"
        self.failures.append(CheckResult(SHORTENED_FAULT, False, expected, measured))
        self._reported[delay.step] = delay
        self._emit(CheckDecided(end, self.failures[-1]))

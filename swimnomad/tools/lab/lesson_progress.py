"""Track the user's progress through a lesson and detect its pause points."""

from __future__ import annotations

import itertools
import math
from dataclasses import dataclass
from fnmatch import filter as matching

from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.lab.details import suspects_of
from swimnomad.tools.lab.lessons import KeyMoment, Lesson, LessonStep
from swimnomad.tools.lab.sim_stage import SimStage
from swimnomad.tools.report.record import LeadsLine

CHECKS_PER_SECOND = 20
"""Simulated seconds between pause point checks; fixed, so that speed has no effect."""


@dataclass
class Checkpoint:
    """The saved state for returning to an earlier lesson step.

    Attributes:
        time: Simulated time at which the step was reached.
        scenario: The scenario, with the settings then in effect.
        seed: The random seed then in effect.
        actions: Number of actions that the user had performed so far.
        completed: Simulated time at which the step's task was completed, or None.
    """

    time: float
    scenario: Scenario
    seed: int
    actions: int
    completed: float | None


class LessonProgress:
    """A lesson in progress. `checkpoints` has one entry for each step reached so far."""

    def __init__(self, lesson: Lesson, stage: SimStage) -> None:
        self.lesson = lesson
        self.checkpoints: list[Checkpoint] = []
        self._checked = -1.0
        """Simulated time of the last check."""
        self._reach(stage)

    @property
    def step(self) -> LessonStep:
        """The current step."""
        return self.lesson.steps[len(self.checkpoints) - 1]

    @property
    def next_step(self) -> LessonStep | None:
        """The step after the current one, if there is one."""
        return next(iter(self.lesson.steps[len(self.checkpoints) :]), None)

    @property
    def request(self) -> str | None:
        """The current step's pending task, if any; see `LessonStep.request`."""
        return self.step.request if self.checkpoints[-1].completed is None else None

    def complete(self, request: str, now: float) -> bool:
        """Record a user action; return whether it completes the current step's task."""
        if request != self.request:
            return False
        self.checkpoints[-1].completed = now
        return True

    def next_check(self, now: float) -> float:
        """Return the time of the next check, or infinity if no pause point is pending."""
        if self.request is not None or self.next_step is None:
            return math.inf
        tick = math.floor(now * CHECKS_PER_SECOND)
        times = (number / CHECKS_PER_SECOND for number in itertools.count(tick))
        return next(time for time in times if time >= now and time != self._checked)

    def check(self, stage: SimStage) -> bool:
        """Advance to the next step if its condition is met; return True if so."""
        self._checked = stage.now
        step, since = self.next_step, self.checkpoints[-1].completed
        if step is None or since is None or not _is_due(step.until, stage, since):
            return False
        self._reach(stage)
        return True

    def rewind(self, time: float) -> None:
        """Discard all progress made after `time`."""
        self.checkpoints = [one for one in self.checkpoints if one.time <= time]
        last = self.checkpoints[-1]
        if last.completed is not None and last.completed > time:
            last.completed = None

    def previous(self, now: float) -> Checkpoint:
        """Rewind to the start of the current step, or to the previous step if already there."""
        if len(self.checkpoints) > 1 and self._is_at_step(now):
            self.checkpoints.pop()
        if self.step.request is not None:
            self.checkpoints[-1].completed = None
        return self.checkpoints[-1]

    def to_json(self, now: float) -> dict[str, object]:
        """Return the lesson progress as JSON for the page."""
        return {
            "name": self.lesson.name,
            "step": len(self.checkpoints) - 1,
            "is_at_step": self._is_at_step(now),
            "request": self.request,
        }

    def _is_at_step(self, now: float) -> bool:
        return now == self.checkpoints[-1].time and self.request == self.step.request

    def _reach(self, stage: SimStage) -> None:
        has_request = self.lesson.steps[len(self.checkpoints)].request is not None
        actions = sum(not action.is_planned for action in stage.actions)
        completed = None if has_request else stage.now
        self.checkpoints.append(
            Checkpoint(stage.now, stage.scenario, stage.seed, actions, completed)
        )


def _is_due(moment: KeyMoment, stage: SimStage, since: float) -> bool:
    if stage.now < max(moment.time, since + moment.after):
        return False
    lives = stage.facts.nodes.lives
    subjects = matching(lives, moment.of)
    return (
        (moment.life is None or all(lives[name] == moment.life for name in subjects))
        and moment.partitioned in (None, bool(stage.run.lasting.partitions()))
        and (moment.leader is None or moment.leader == _has_leader(stage))
        and (moment.seen is None or _is_seen(moment, stage, subjects))
    )


def _has_leader(stage: SimStage) -> bool:
    changes = (line for line in reversed(stage.lines) if isinstance(line, LeadsLine))
    return next((line.node is not None for line in changes), False)


def _is_seen(moment: KeyMoment, stage: SimStage, subjects: list[str]) -> bool:
    matches: list[bool] = []
    for observer in matching(stage.facts.nodes.running, moment.by_any or moment.by_all):
        # Views are Serf's, in which a suspect still counts as alive.
        views, suspects = stage.facts.lists.views[observer], suspects_of(stage.sim, observer)
        matches += [
            ("suspect" if subject in suspects else views.get(subject)) == moment.seen
            for subject in subjects
            if subject != observer
        ]
    return any(matches) if moment.by_any else bool(matches) and all(matches)

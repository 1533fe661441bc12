"""Track the user's progress through a lesson and detect its pause points.

The texts of a lesson describe one run. After an action or a setting that the lesson has not asked
for, they may be false, and the next pause point may never come. The lesson is then on hold until
that change is undone.

No change counts as harmless, because the texts name nodes and times. Conditions are tested every 50
ms of simulated time, so a lesson stops at the same moments at any speed.
"""

import itertools
import math
from dataclasses import dataclass
from fnmatch import filter as matching

import msgspec

from swimnomad.base.prose import listed
from swimnomad.scenario.files.loader import read_step
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.tools.lab.details import suspects_of
from swimnomad.tools.lab.lessons import KeyMoment, Lesson, LessonStep
from swimnomad.tools.lab.settings import ChangedSettings, Difference, differences
from swimnomad.tools.lab.sim_stage import SimStage
from swimnomad.tools.lab.stage import action_text
from swimnomad.tools.report.record import LeadsLine

CHECKS_PER_SECOND = 20
"""Simulated seconds between pause point checks; fixed, so that speed has no effect."""
OVERDUE = "What the next step describes has not happened in this run."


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
        self._deviation = ""
        """A sentence on how the run differs from the lesson's, or empty."""
        self._is_overdue = False
        """Whether the next pause point has not come in time."""
        self._reminder = ""
        """What the current step still needs, after an attempt that has changed nothing."""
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

    @property
    def is_on_hold(self) -> bool:
        """Whether the lesson cannot continue from the current run."""
        return self._is_overdue or bool(self._deviation)

    def note_change(self, kind: str, stage: SimStage) -> bool:
        """Take note of the user's action or `settings`; return whether that was the step's task."""
        request = self.request
        self._review(stage)
        is_attempt = kind == request == "settings" and self.request is not None
        missing = self._missing_settings(stage) if is_attempt else []
        self._reminder = f"Nothing has changed. {_needs(missing)}" if missing else ""
        return request is not None and self.request is None and not self.is_on_hold

    def next_check(self, now: float) -> float:
        """Return the time of the next check, or infinity if no pause point is pending."""
        if self.request is not None or self.next_step is None or self.is_on_hold:
            return math.inf
        tick = math.floor(now * CHECKS_PER_SECOND)
        times = (number / CHECKS_PER_SECOND for number in itertools.count(tick))
        return next(time for time in times if time >= now and time != self._checked)

    def check(self, stage: SimStage) -> bool:
        """Advance to the next step if it is due; return True if so, or if it is now overdue."""
        self._checked = stage.now
        self._review(stage)
        step, since = self.next_step, self.checkpoints[-1].completed
        if step is None or since is None or self.is_on_hold:
            return False
        earliest = max(step.until.time, since + step.until.after)
        if stage.now >= earliest and _is_met(step.until, stage):
            self._reach(stage)
            return True
        self._is_overdue = stage.now >= earliest + step.until.within
        return self._is_overdue

    def rewind(self, time: float, stage: SimStage) -> None:
        """Discard all progress made after `time`, up to which `stage` is a replay."""
        self.checkpoints = [one for one in self.checkpoints if one.time <= time]
        last = self.checkpoints[-1]
        if last.completed is not None and last.completed > time:
            last.completed = None
        self._is_overdue, self._reminder = False, ""
        self._review(stage)

    def previous(self, now: float) -> Checkpoint:
        """Rewind to the start of the current step, or to the previous step if already there."""
        if len(self.checkpoints) > 1 and self._is_at_step(now):
            self.checkpoints.pop()
        if self.step.request is not None:
            self.checkpoints[-1].completed = None
        self._is_overdue, self._deviation, self._reminder = False, "", ""
        return self.checkpoints[-1]

    def to_json(self, now: float) -> dict[str, object]:
        """Return the lesson progress as JSON for the page."""
        return {
            "name": self.lesson.name,
            "step": len(self.checkpoints) - 1,
            "is_at_step": self._is_at_step(now),
            "request": self.request,
            "is_on_hold": self.is_on_hold,
            "notice": OVERDUE if self._is_overdue else self._deviation or self._reminder,
        }

    def _is_at_step(self, now: float) -> bool:
        is_unchanged = self.request == self.step.request and not self.is_on_hold
        return is_unchanged and now == self.checkpoints[-1].time

    def _review(self, stage: SimStage) -> None:
        """Compare the run with the lesson's, and note whether the current task is done.

        This reads the state of the run, so it also covers the effects of a rewind and of Redo.
        """
        last, step = self.checkpoints[-1], self.step
        own = [action for action in stage.actions if not action.is_planned]
        actions = [action for action in own[last.actions :] if not action.problem]
        changed = differences((last.scenario, last.seed), (stage.scenario, stage.seed))
        missing = self._missing_settings(stage)
        completed = None
        if step.action and actions and _is_requested(actions[0], step.action, last.scenario):
            completed = actions.pop(0).at
        elif step.settings and not missing:
            completed, changed = stage.now, []
        if last.completed is None:
            last.completed = completed
        if self.next_step is None:  # No text follows that could be false.
            self._deviation = ""
        elif actions:
            self._deviation = f"This action is not part of the lesson: {action_text(actions[0])}."
        elif changed or (missing and last.completed is not None):
            restored = [Difference(one.name, one.after, one.before) for one in changed]
            self._deviation = _needs(missing or restored)
        else:
            self._deviation = ""

    def _missing_settings(self, stage: SimStage) -> list[Difference]:
        """Return how the settings must change to be those that the current step asks for."""
        if self.step.settings is None:
            return []
        last = self.checkpoints[-1]
        wanted = ChangedSettings(self.step.settings).applied_to(last.scenario, last.seed)
        return differences((stage.scenario, stage.seed), wanted)

    def _reach(self, stage: SimStage) -> None:
        has_request = self.lesson.steps[len(self.checkpoints)].request is not None
        actions = sum(not action.is_planned for action in stage.actions)
        self._reminder = ""
        completed = None if has_request else stage.now
        self.checkpoints.append(
            Checkpoint(stage.now, stage.scenario, stage.seed, actions, completed)
        )


def _needs(settings: list[Difference]) -> str:
    values = [f"`{setting.name}` {setting.after}" for setting in settings]
    return f"The lesson needs {listed(values)}."


def _is_requested(action: Action, request: dict[str, object], scenario: Scenario) -> bool:
    """Return whether an action has the requested arguments, with its targets in any order."""
    wanted = read_step(msgspec.json.encode(request).decode(), scenario, "sim")

    def arguments(step: TimedStep) -> list[object]:
        values = msgspec.structs.astuple(step.args)
        return [set(value) if isinstance(value, tuple) else value for value in values]

    return action.step.word == wanted.word and arguments(action.step) == arguments(wanted)


def _is_met(moment: KeyMoment, stage: SimStage) -> bool:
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

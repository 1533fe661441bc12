"""Guided lessons, one YAML file each; docs/how-to/lab.md describes the format."""

from functools import cache
from pathlib import Path
from typing import Any, Literal

import msgspec

from swimnomad.base.suggestions import choices
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.files.shipped import find_scenario
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT


class KeyMoment(Value, frozen=True, forbid_unknown_fields=True, rename="kebab"):
    """The state of the cluster at which a lesson pauses. Every given condition must be met.

    Attributes:
        time: Earliest simulated time, in seconds.
        after: Seconds since the previous step was reached or its task was completed.
        within: Seconds after `time` and `after` at which the lesson stops waiting.
        of: Glob of the nodes that `life` and `seen` refer to.
        life: Required process state of all matching nodes.
        seen: Required status in the member lists of `by_all` or `by_any`.
        by_all: Glob of running observers; each must report `seen` for every matching node.
        by_any: Glob of running observers; at least one must report `seen` for a matching node.
        leader: Whether there is a Raft leader.
        partitioned: Whether a partition is active.
    """

    time: float = 0.0
    after: float = 0.0
    within: float = 30.0
    of: str = "*"
    life: Literal["running", "paused", "killed", "left"] | None = None
    seen: Literal["alive", "suspect", "failed", "left"] | None = None
    by_all: str = "*"
    by_any: str | None = None
    leader: bool | None = None
    partitioned: bool | None = None


class LessonStep(Value, frozen=True, forbid_unknown_fields=True):
    """One step of a lesson.

    Attributes:
        text: Explanation, shown once the step is reached.
        highlight: Page elements to highlight, such as `matrix` or `node node-5`.
        until: The pause condition. By default, the simulation does not advance.
        speed: Simulated seconds per real second until the pause.
        select: Nodes to select on the page.
        action: Scenario step that the user is asked to perform.
        settings: Overrides that the user is asked to apply.
    """

    text: str
    highlight: tuple[str, ...]
    until: KeyMoment = KeyMoment()
    speed: float = 1.0
    select: tuple[str, ...] = ()
    action: dict[str, Any] | None = None
    settings: dict[str, Any] | None = None

    @property
    def request(self) -> str | None:
        """The user's task: a scenario step name, `settings`, or None."""
        if self.action is not None:
            return next(iter(self.action))
        return None if self.settings is None else "settings"


class Lesson(Value, frozen=True, forbid_unknown_fields=True):
    """A guided walkthrough of a built-in scenario with a fixed seed.

    Attributes:
        delay: If given, the time in seconds of the scenario's first step. A lesson needs it if that
            step would have run before the lesson's first text is shown.
    """

    name: str
    number: int
    title: str
    scenario: str
    steps: tuple[LessonStep, ...]
    seed: int = 1
    delay: float | None = None

    def load(self) -> Scenario:
        """Load the lesson's scenario."""
        path = find_scenario(self.scenario)
        assert path is not None, f"lesson {self.name}: {self.scenario} is not a built-in scenario"
        scenario = load_scenario(path)
        if self.delay is None:
            return scenario
        first, *others = scenario.steps
        first = msgspec.structs.replace(first, at=self.delay, after=None, timeout=STEP_TIMEOUT)
        return msgspec.structs.replace(scenario, steps=(first, *others))

    def to_json(self) -> dict[str, object]:
        """Return the lesson's entry in `GET /api/lessons`."""
        first, *others = self.steps
        texts = {"text": [first.text], "tasks": [step.text for step in others]}
        return {**msgspec.structs.asdict(self), **texts, "pace": first.speed}


@cache
def lessons() -> tuple[Lesson, ...]:
    """Return all lessons in order."""
    found = [
        msgspec.convert({"name": path.stem, **msgspec.yaml.decode(path.read_bytes())}, Lesson)
        for path in Path(__file__).parent.glob("*.yaml")
    ]
    return tuple(sorted(found, key=lambda lesson: lesson.number))


def find_lesson(name: str) -> Lesson:
    """Return the lesson with this name.

    Raises:
        UsageError: If there is no such lesson.
    """
    known = {lesson.name: lesson for lesson in lessons()}
    if name not in known:
        raise UsageError(f"unknown lesson {name!r}; expected {choices(name, known, 'none')}")
    return known[name]

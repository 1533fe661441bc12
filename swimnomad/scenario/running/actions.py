"""The log of the steps that were submitted to a run, and the scenario that repeats them."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import zip_longest

from msgspec.structs import replace

from swimnomad.scenario.files.validate import can_overlap
from swimnomad.scenario.steps.base.agenda import EPSILON, to_nanoseconds
from swimnomad.scenario.steps.base.check import Condition
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT, TimedStep
from swimnomad.scenario.steps.base.step_traits import ROUNDING


@dataclass(eq=False)
class Action:
    """A step that starts `at` a time. It `is_planned` if the run's scenario has it."""

    at: float
    step: TimedStep
    place: str
    """Its position, such as `2`, which names its faults if it has no ID."""
    is_planned: bool = False
    nodes: tuple[str, ...] = ()
    """The nodes that it has acted on."""
    ended: float = math.inf
    problem: str = ""
    """Why it has failed, or empty."""
    is_rejected: bool = False
    """Whether it was not planned, and has failed without any effect. That fails no run."""

    @property
    def released(self) -> float:
        """The time from which the next step of a file or a script could start."""
        return self.at if self.step.background else self.ended

    def again(self) -> Action:
        """Return the action without its outcome, for a replay."""
        return Action(self.at, self.step, self.place, self.is_planned)


def scenario_of_actions(
    setup: Scenario, actions: Sequence[Action], *, origin: float, opened: float, now: float
) -> Scenario:
    """Return a scenario that repeats a run until `now`.

    Planned steps keep their timing up to the first other action. A step that waited for a
    condition in a script keeps that. All others start at the time at which they did.

    Args:
        setup: The run's scenario. Unless it has `exact_timing`, failed steps are left out.
        actions: The run's actions, in order.
        origin: The time from which `at` counts.
        opened: The time at which the cluster had started.
        now: The current time.
    """
    changes = (number for number, one in enumerate(actions) if one.problem or not one.is_planned)
    as_planned = next(changes, len(actions))
    kept = [one for one in actions if not (one.is_rejected if setup.exact_timing else one.problem)]
    steps, released = [], opened
    for number, (action, following) in enumerate(zip_longest(kept, kept[1:])):
        step = _limited(action, now, planned_end=origin + setup.duration)
        if following and following.at < action.ended - EPSILON and can_overlap(step):
            step = replace(step, background=True)
        has_condition = isinstance(step.after, Condition) and not action.is_planned
        if number >= as_planned and not has_condition:
            step = replace(step, at=None, after=None, timeout=STEP_TIMEOUT)
            if setup.exact_timing:
                step = replace(step, after=to_nanoseconds(max(action.at - released, 0.0)) or None)
            else:
                step = replace(step, at=to_nanoseconds(max(action.at - origin, 0.0)))
        steps.append(step)
        released = action.at if step.background else action.ended
    # With a `duration` of 0, the run would continue until its effects are over.
    return replace(setup, steps=tuple(steps), duration=to_nanoseconds(max(now - origin, EPSILON)))


def _limited(action: Action, now: float, planned_end: float) -> TimedStep:
    """Return an action's step, with a recurring fault limited to its rounds so far."""
    step, args = action.step, action.step.args
    if not args.period:
        return step
    rounds = math.floor((now - action.at) / args.period + ROUNDING) + 1
    times = min(args.injections(planned_end - action.at), rounds)
    return replace(step, args=replace(args, times=times))

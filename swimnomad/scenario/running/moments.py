"""The inputs of a check, whose sequence is the same for every check of a run."""

from typing import Literal

from swimnomad.base.values import Value
from swimnomad.scenario.facts.faults import Fault
from swimnomad.scenario.facts.topic import Aspect
from swimnomad.scenario.steps.base.check_context import Scene
from swimnomad.scenario.steps.base.step import TimedStep

Phase = Literal["started", "returned", "failed", "ended"]


class Moment(Value, frozen=True):
    """A point at which checks are evaluated. Further actions may follow at the same time."""

    time: float
    is_converged: bool


class BeforeFault(Moment, frozen=True):
    """The moment just before a fault starts or ends."""


class Interval(Moment, frozen=True):
    """The facts on `aspects` changed at `time`, and none changed again before `until`."""

    until: float
    aspects: tuple[Aspect, ...]


class StepPhase(Value, frozen=True):
    """A step has started, returned or failed, or its faults have ended."""

    phase: Phase
    step: TimedStep
    scene: Scene
    """The context for a check that starts now."""
    faults: tuple[Fault, ...]
    """The faults that are active or have ended recently."""

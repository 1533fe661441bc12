"""What the steps of a run have actually done, where that can be less than their arguments say.

A step is identified by its title, such as `2 (churn)`. All its executions in a loop share that.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.facts.topic import on


class RoundDone(RunEvent, frozen=True):
    """A step that spreads its actions over time has done one of them, to these nodes."""

    time: float
    step: str
    nodes: Sequence[str] = ()


class NothingDone(RunEvent, frozen=True):
    """A step, or one of its rounds or nodes, has had no effect."""

    time: float
    step: str
    reason: str


class IneffectiveStep(Value, frozen=True):
    """A step that had no effect `count` times. `time_s` and `reason` describe the first time."""

    step: str
    time_s: float
    reason: str
    count: int = 1


@dataclass(eq=False)
class Rounds:
    """The number of rounds that steps have done, and the nodes that those have acted on."""

    count: int = 0
    nodes: set[str] = field(default_factory=set)


class StepEffects:
    """The effects of one run's steps."""

    def __init__(self) -> None:
        self.ineffective: dict[str, IneffectiveStep] = {}
        self._rounds: dict[str, Rounds] = {}

    def rounds_of(self, steps: Iterable[str]) -> Rounds:
        """Return the rounds of some steps together."""
        parts = [self._rounds[step] for step in self._rounds.keys() & steps]
        nodes = {node for part in parts for node in part.nodes}
        return Rounds(sum(part.count for part in parts), nodes)

    @on(RoundDone)
    def _on_round(self, event: RoundDone) -> None:
        rounds = self._rounds.get(event.step) or self._rounds.setdefault(event.step, Rounds())
        rounds.count += 1
        rounds.nodes.update(event.nodes)

    @on(NothingDone)
    def _on_nothing(self, event: NothingDone) -> None:
        if known := self.ineffective.get(event.step):
            self.ineffective[event.step] = replace(known, count=known.count + 1)
        else:
            title, time = f"step {event.step}", round(event.time, 6)
            self.ineffective[event.step] = IneffectiveStep(title, time, event.reason)

"""The facts that a run reads only at intervals, because its agents report no event for them.

A sample can show that something has happened, but not that it has never happened.
"""

from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.facts.topic import Aspect, on


class SamplingStarted(RunEvent, frozen=True):
    """This aspect of at least one node is read only at intervals."""

    time: float
    aspect: Aspect


class Samples:
    """The aspects whose changes between two samples are unknown."""

    def __init__(self) -> None:
        self.aspects: set[Aspect] = set()

    @on(SamplingStarted)
    def _on_started(self, event: SamplingStarted) -> None:
        self.aspects.add(event.aspect)

"""What the parts of both simulators share: their reports, and their rest."""

from collections.abc import Iterator

from swimnomad.features.updates.facts import UPDATES, Updates, UpdatesCounted
from swimnomad.scenario.facts.queues import LoadSent
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.sim.rest import Calm, Part, Unrest


class UpdatesPart(Part):
    """The updates of `broadcast` steps, as far as their backend has reported them."""

    def __init__(self, stream: EventStream, cluster: ScenarioCluster) -> None:
        self._emit, self._facts, self._cluster = stream.emit, stream.facts, cluster
        self._updates = stream.facts.of(Updates)

    def report(self, counted: UpdatesCounted) -> None:
        """Emit the progress of one step's updates."""
        self._emit(counted)
        self._emit(LoadSent(counted.time, counted.last_sent))

    def unrest(self, calm: Calm) -> Iterator[Unrest]:
        if missing := self._updates.of_step().missing:
            patience = self._cluster.bound(self._facts.nodes.count).total
            text = "the updates to spread"
            yield Unrest(text, patience, missing, can_recur=False, aspect=UPDATES)

"""The joins that an application repeats at an interval, on the model."""

from collections.abc import Iterator

import numpy as np

from swimnomad.scenario.backends.model.nodes import NodeArrays
from swimnomad.scenario.facts.nodes import NodeAdded
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.sim.model.application import ModelApplication
from swimnomad.sim.rest import Calm, Part, Sign, Unrest


class ModelRejoins(Part):
    """The rejoins of all members of a pool."""

    def __init__(
        self,
        application: ModelApplication,
        cluster: ScenarioCluster,
        nodes: NodeArrays,
        stream: EventStream,
    ) -> None:
        self._application, self._cluster, self._nodes = application, cluster, nodes
        self._facts = stream.facts
        stream.listen(NodeAdded, lambda added: self._add_member(added.node))

    def open(self, phases: np.random.Generator) -> None:
        """Start the rejoins of the initial nodes, of which all or none are running."""
        for name in self._nodes.names:
            self._add_member(name)
        self._application.start_rejoins(self.period, phases)

    def _add_member(self, name: str) -> None:
        is_seed = self._cluster.selects(self._cluster.seeds, name)
        self._application.set_seed(self._nodes.number_of(name), is_seed=is_seed)

    @property
    def period(self) -> float:
        return self._cluster.rejoin_interval

    def unrest(self, calm: Calm) -> Iterator[Unrest]:
        cluster, nodes, lists = self._cluster, self._facts.nodes, self._facts.lists
        if lists.converged_since is not None:
            return
        missing = 0
        for side in calm.sides or (nodes.with_life("running"),):
            seeds = (name for name in side if cluster.selects(cluster.seeds, name))
            if (seed := next(seeds, None)) is not None:
                missing += len(side) - 1 - len(lists.tables.peers_by_status(seed).get("alive", ()))
        if missing > 0:
            yield Unrest("a rejoin", 2 * self.period, missing, Sign.MISJUDGED)

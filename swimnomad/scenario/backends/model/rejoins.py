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
    """The rejoins of a pool in which all or none of the initial nodes are running."""

    def __init__(
        self,
        application: ModelApplication,
        cluster: ScenarioCluster,
        nodes: NodeArrays,
        stream: EventStream,
        phases: np.random.Generator,
    ) -> None:
        self._facts, self._cluster = stream.facts, cluster

        def add_member(name: str) -> None:
            is_seed = cluster.selects(cluster.seeds, name)
            application.set_seed(nodes.number_of(name), is_seed=is_seed)

        for name in nodes.names:
            add_member(name)
        stream.listen(NodeAdded, lambda added: add_member(added.node))
        application.start_rejoins(cluster.rejoin_interval, phases)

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

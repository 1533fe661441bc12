"""The interface of an obstacle."""

from collections.abc import Sequence
from typing import ClassVar

from msgspec.structs import replace

from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Layer, Node
from swimnomad.tools.diagnose.state.planning.hypotheses import Hypothesis
from swimnomad.tools.diagnose.state.wording import subject

OBSTACLES: dict[str, Obstacle] = {}
"""One instance of each subclass by its kind, in the order of their definitions."""


class Obstacle(Hypothesis):
    """A fault that disables one layer of a node until an action removes it."""

    layer: ClassVar[Layer]
    needs_restart: ClassVar[bool] = True
    is_manual: ClassVar[bool] = True
    """Whether the user removes the obstacle by following `instruction`, instead of an action."""
    is_shared: ClassVar[bool] = False
    """Whether one instruction covers all nodes that have the obstacle."""
    risk: ClassVar[str] = ""

    def __init_subclass__(cls) -> None:
        OBSTACLES[cls.kind] = cls()

    def fits(self, cluster: Cluster, node: Node) -> bool:
        """Return whether this obstacle can explain the state of a running node."""
        return False

    def assume(self, cluster: Cluster, nodes: Sequence[Node]) -> Cluster:
        return cluster.with_nodes(map(self.placed_on, nodes))

    def placed_on(self, node: Node) -> Node:
        """Return a node that has this obstacle."""
        return replace(node, obstacles={**node.obstacles, self.layer: self.kind})

    def removed_from(self, cluster: Cluster, node: Node) -> Node:
        """Return the node without this obstacle. `settle` derives the effects of that."""
        others = {layer: kind for layer, kind in node.obstacles.items() if layer is not self.layer}
        return replace(node, obstacles=others)

    def is_on(self, node: Node) -> bool:
        """Return whether a node is assumed to have this obstacle."""
        return node.obstacles.get(self.layer) == self.kind

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return f"{subject(nodes, 'belongs', 'belong')} to this cluster"

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        """Say how to remove the obstacle from one node, or from all nodes if it `is_shared`."""
        raise NotImplementedError


class Unsolved(Hypothesis):
    """A fault that belongs to another problem. No action removes it."""

    kind = "unsolved"

    def __init__(self, layer: Layer) -> None:
        self._layer = layer

    def assume(self, cluster: Cluster, nodes: Sequence[Node]) -> Cluster:
        changed = (replace(n, obstacles={**n.obstacles, self._layer: self.kind}) for n in nodes)
        return cluster.with_nodes(changed)

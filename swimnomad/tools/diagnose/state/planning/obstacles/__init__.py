"""The faults that can explain why a running node does not work, with their manual remedies.

Those of one layer are offered in the order of their definitions.
"""

from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Layer, Node
from swimnomad.tools.diagnose.state.planning.obstacles import gossip, raft, rings  # noqa: F401
from swimnomad.tools.diagnose.state.planning.obstacles.obstacle import OBSTACLES, Obstacle


def obstacles_for(cluster: Cluster, node: Node, layer: Layer) -> tuple[Obstacle, ...]:
    """Return the obstacles that could explain why one layer of a node is broken.

    The result is empty if the layer works. If the readings show an obstacle, it is the only one.
    """
    fitting = [one for one in OBSTACLES.values() if one.layer is layer and one.fits(cluster, node)]
    return tuple([one for one in fitting if one.is_observed][:1] or fitting)

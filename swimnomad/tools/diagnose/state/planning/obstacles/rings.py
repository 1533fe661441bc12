"""Why an instance may not be a healthy part of a ring."""

from collections.abc import Sequence

from msgspec.structs import replace

from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Layer, Node
from swimnomad.tools.diagnose.state.planning.obstacles.obstacle import Obstacle
from swimnomad.tools.diagnose.state.wording import subject


class RingId(Obstacle):
    """The instance writes to the ring entry of another instance."""

    kind = "ring-id"
    layer = Layer.RING
    is_observed = True

    def fits(self, cluster: Cluster, node: Node) -> bool:
        return any(node.key == copy.key for _, *copies in cluster.ring_rivals for copy in copies)

    def removed_from(self, cluster: Cluster, node: Node) -> Node:
        entries = tuple(replace(entry, id=entry.address) for entry in node.entries)
        return replace(super().removed_from(cluster, node), entries=entries)

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return subject(nodes, "is the copy", "are the copies")

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return (
            f"Give the instance at {nodes[0].host} its own ring `instance_id`"
            " (`-ingester.lifecycler.ID` or `-ingester.ring.instance-id`), and restart it."
        )


class RingPrefix(Obstacle):
    """The instance stores its ring under another key than its peers."""

    kind = "ring-prefix"
    layer = Layer.RING
    risk = "Its tokens change, so series move."

    def fits(self, cluster: Cluster, node: Node) -> bool:
        is_stranger = any(node.key == other.key for other in cluster.ring_strangers)
        rings = node.rings.items()
        return is_stranger and any(ids.isdisjoint(cluster.rings[ring]) for ring, ids in rings)

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return "they should share one ring"

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return "Give it the ring's `kvstore` `store` and `prefix` of the others, and restart it."


class SlowHeartbeat(Obstacle):
    """The instance renews its ring entry less often than its peers expect."""

    kind = "heartbeat"
    layer = Layer.RING

    def fits(self, cluster: Cluster, node: Node) -> bool:
        return node.has_unhealthy_entry and not cluster.is_outside(node)

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return "its `heartbeat_period` is longer than the ring's `heartbeat_timeout`"

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return "Set `heartbeat_period` to a fraction of the timeout, and restart it."


class ReplicationFactor(Obstacle):
    """The instance asks for more replicas than there are ingesters."""

    kind = "replication-factor"
    layer = Layer.SIZE
    risk = "Later writes have fewer copies."

    def fits(self, cluster: Cluster, node: Node) -> bool:
        is_complete = not (node.missing_joins or cluster.outsiders)
        return is_complete and 0 < len(cluster.ingesters) < (node.replication_factor or 0)

    def removed_from(self, cluster: Cluster, node: Node) -> Node:
        factor = len(cluster.ingesters)
        return replace(super().removed_from(cluster, node), replication_factor=factor)

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return "no more ingesters should run"

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return f"Set `replication_factor` to {len(cluster.ingesters)}, and restart it."

"""The key that selects the members of the ring."""

from typing import Self

from swimnomad.products.product import Product
from swimnomad.scenario.spec.cluster import ClusterKeys, ScenarioCluster
from swimnomad.scenario.spec.quantities import Selection


class RingKeys(ClusterKeys, frozen=True):
    """The keys of `cluster` for the ring."""

    ring: Selection = ()
    """The nodes that are in dskit's hash ring, as for `servers`. Default: all; 0 for no ring."""

    def for_product(self, product: Product) -> Self:
        return self if product.dskit else type(self)()

    def background_rate(self, cluster: ScenarioCluster) -> float:
        return 1 / cluster.agent_values["heartbeat_period"] if has_ring(cluster) else 0.0


def has_ring(cluster: ScenarioCluster) -> bool:
    """Return whether simulated nodes gossip a hash ring."""
    is_wanted = cluster.definition.dskit and cluster.of(RingKeys).ring != 0
    return is_wanted and not (cluster.raft or cluster.runs_own_code)


def is_in_ring(cluster: ScenarioCluster, name: str) -> bool:
    """Return whether a node has an entry in the cluster's ring."""
    return cluster.selects(cluster.of(RingKeys).ring, name)

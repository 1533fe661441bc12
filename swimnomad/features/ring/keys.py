"""The keys that select the members of the ring, and say how long they take to start and stop."""

from collections.abc import Iterator, Sequence
from typing import Self

import msgspec

from swimnomad.products.gaps import Gap
from swimnomad.products.layout import OtherRing
from swimnomad.products.product import Product
from swimnomad.products.workloads import Workload
from swimnomad.scenario.facts.nodes import NodeTable
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ClusterKeys, ScenarioCluster
from swimnomad.scenario.spec.quantities import Duration, Selection


class RingKeys(ClusterKeys, frozen=True):
    """The keys of `cluster` for the ring."""

    ring: Selection = ()
    """The nodes that are in dskit's hash ring, as for `servers`. Default: all; 0 for no ring."""
    replay_time: Duration = 0.0
    """The time for which an ingester that restarts with its data replays its log. Meanwhile it
    sends no heartbeats, and serves no requests."""
    flush_time: Duration = 0.0
    """The time for which an ingester that leaves is `LEAVING`, besides its `final_sleep`."""
    other_rings: dict[str, OtherRing] = msgspec.field(default_factory=dict)
    """The targets, such as groups, whose nodes send heartbeats to the ring of another component.
    Only the traffic of such a ring is simulated."""

    def for_product(self, product: Product) -> Self:
        return self if product.dskit else type(self)()

    def for_workloads(self, workloads: Sequence[Workload]) -> Self:
        ingesters = tuple(one.name for one in workloads if one.is_ingester) or 0
        others = {one.name: one.other_ring for one in workloads if one.other_ring}
        return msgspec.structs.replace(
            self,
            ring=ingesters if self.ring == () else self.ring,
            other_rings=self.other_rings or others,
        )

    def gaps(self, cluster: ScenarioCluster, on: str) -> Iterator[Gap]:
        if not has_ring(cluster):
            return
        values = cluster.agent_values
        if values["zone_awareness_enabled"] and not (cluster.zones or cluster.regions):
            text = "`zone_awareness_enabled` is on, and the nodes have no zones"
            yield Gap("ring", f"{text}; set `cluster.zones` in place of `nodes`")
        if capabilities(on).is_approximate:
            if values["autoforget_unhealthy"]:
                text = f"the {on} does not simulate `autoforget_unhealthy`; use `--on sim`"
                yield Gap("ring", text)
            if self.other_rings:
                text = f"the {on} does not simulate `other-rings`; use `--on sim`"
                yield Gap("traffic", text, only_adds_load=True)

    def notes(self, cluster: ScenarioCluster) -> Iterator[str]:
        if has_ring(cluster) and cluster.agent_values["ingest_storage"]:
            yield (
                "Writes go to Kafka, which was assumed to work. A read needs one owner of each "
                "partition, and `replication_factor` has no effect."
            )
        if has_ring(cluster) and not self.other_rings:
            yield "Only the ingesters' ring was simulated; those of other components add traffic."

    def background_rate(self, cluster: ScenarioCluster) -> float:
        return 1 / cluster.agent_values["heartbeat_period"] if has_ring(cluster) else 0.0


def has_ring(cluster: ScenarioCluster) -> bool:
    """Return whether the nodes gossip a hash ring that can be judged."""
    is_wanted = cluster.definition.dskit and cluster.of(RingKeys).ring != 0
    return is_wanted and not (cluster.raft or cluster.runs_own_code)


def is_selected(
    cluster: ScenarioCluster, selection: Selection, nodes: NodeTable, name: str
) -> bool:
    """Return whether a selection includes a node, or the node that it has replaced."""
    return cluster.selects(selection, name) or cluster.selects(
        selection, nodes.origins.get(name, name)
    )

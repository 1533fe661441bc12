"""The product's own health checks pass.

A passing check does not prove that the cluster is healthy, but a failing one proves a fault.
"""

from collections.abc import Iterator, Sequence

from swimnomad.tools.diagnose.findings import Confidence
from swimnomad.tools.diagnose.state.invariants.evidence import Evidence
from swimnomad.tools.diagnose.state.invariants.invariant import (
    NO_LEADER,
    BlindSpot,
    Invariant,
    Rank,
    Result,
    Unchecked,
    Violation,
)
from swimnomad.tools.diagnose.state.model.cluster import Cluster, by_name
from swimnomad.tools.diagnose.state.model.node import Node
from swimnomad.tools.diagnose.state.wording import named, subject


def _check(cluster: Cluster) -> Iterator[Result]:
    if unready := [node for node in cluster.running if node.view.is_ready is False]:
        yield NotReady(cluster, unready)
    if not cluster.product.has_raft:
        return
    if cluster.leader is None:
        yield NO_LEADER
    elif cluster.has_old_protocol:
        yield BlindSpot("Autopilot's health with Raft protocol 2")
    elif all(node.view.autopilot is None for node in cluster.running):
        yield Unchecked("Autopilot's health")
    if unhealthy := by_name(n for n in cluster.nodes.values() if n.unhealthy_for is not None):
        yield Unhealthy(cluster, unhealthy)


class Unhealthy(Violation):
    """Autopilot calls servers unhealthy."""

    cause = "unhealthy"
    rank = Rank.OPINION
    is_divisible = True

    @property
    def confidence(self) -> Confidence:
        return "medium"

    def summary(self) -> str:
        return f"Autopilot calls {named(self.nodes)} unhealthy."

    def advice(self) -> Iterator[str]:
        yield (
            "Its limits are strict, such as 200 ms since the last contact with the leader. A slow"
            " disk or network, or a blocked RPC port, can exceed them. Read the leader's log."
        )


class NotReady(Unhealthy):
    """Nodes fail their own readiness check."""

    is_divisible = False

    @property
    def scope(self) -> Sequence[Node]:
        """The nodes with unhealthy ring entries, because one such entry makes ingesters unready."""
        nodes = self.cluster.nodes.values()
        return [node for node in nodes if node.has_unhealthy_entry] or self.nodes

    @property
    def may_remain(self) -> bool:
        return True  # The model does not predict it.

    def summary(self) -> str:
        return f"{subject(self.nodes, 'reports that it is', 'report that they are')} not ready."

    def evidence(self) -> Evidence:
        return ((node.name, "/ready has the status 503") for node in self.nodes)

    def advice(self) -> Iterator[str]:
        yield "That is normal for some time after a start. Otherwise `/ready` and its log say why."


OWN_HEALTH = Invariant("own-health", "the product does not call itself unhealthy", 9, _check)

"""The traffic that a product is known to have, but that swimnomad does not send in its place."""

from __future__ import annotations

from swimnomad.products.program import OWN_AGENT
from swimnomad.scenario.spec.capabilities import ATTACHED
from swimnomad.scenario.steps.base.check_context import Scene


def unsimulated_traffic(scene: Scene) -> str:
    """Return what the real product would also have sent by now, with a remedy; or else nothing."""
    cluster, product = scene.cluster, scene.cluster.definition
    if scene.backend.name == ATTACHED or cluster.main_program != OWN_AGENT:
        return ""
    if product.app_gossip:
        gossip = f"{product.title} also gossips {product.app_gossip}"
        return f"{gossip}, which is not simulated; run the real program on hosts"
    if leave := scene.facts.nodes.second_leave:
        for earlier in product.differences(cluster.version):
            if earlier.second_leave_bug:
                return (
                    f"{leave.node} left twice, and {product.title} {cluster.version}"
                    f" {earlier.second_leave_bug}, which is not simulated; use `prune`,"
                    f" set `version` to {earlier.before} or later, or run the real program on hosts"
                )
    return ""

"""Decides whether a node can force a node of another datacenter to leave.

Consul's datacenters share only the WAN pool, whose members are the servers. A run has a single
pool, in which any node could otherwise remove any other.

Source: consul v1.11.0, agent/agent.go, ForceLeave and ForceLeaveWAN.
"""

from swimnomad.scenario.steps.base.step_context import StepContext


def force_leave_refusal(run: StepContext, by: str, name: str) -> str:
    """Return why the node `by` cannot force a node to leave, or an empty string if it can."""
    cluster, nodes = run.cluster, run.facts.nodes
    product, datacenter = cluster.definition, nodes.regions[name]
    if not cluster.has_wan_pool or nodes.regions[by] == datacenter:
        return ""
    problem, remedy = f"{by} cannot remove {name}", f"set `by` to a running node of {datacenter}"
    for node in (by, name):
        if cluster.raft and node not in nodes.places.servers:
            return f"{problem}: {node} is a client, and only servers are in the WAN pool; {remedy}"
    if release := product.wan_force_leave_needs(cluster.version):
        return (
            f'{problem}: {product.title} {cluster.version} answers "No node found with name" for a '
            f"server of another datacenter; {remedy}, or `cluster.version` to {release} or later, "
            "which has `force-leave -wan`"
        )
    return ""

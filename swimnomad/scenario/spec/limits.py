"""The limits on the nodes that a run has at once, whether it begins with them or adds them."""

from collections import Counter
from collections.abc import Iterable

from swimnomad.protocol.raft.config import SERVERS_MAX
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.quantities import LOCAL_NODES_MAX


def exceeded_limit(
    cluster: ScenarioCluster, on: str, nodes: int, server_regions: Iterable[str]
) -> str:
    """Return the error if a backend cannot run this many nodes, or else an empty string.

    Args:
        cluster: The initial cluster.
        on: The backend.
        nodes: The number of nodes, including servers and clients.
        server_regions: The region of each Raft server. It is read only if `nodes` is allowed.
    """
    most, where = capabilities(on).nodes_max, f"on {on}"
    if capabilities(on).runs_python and cluster.has_commands:
        most, where = LOCAL_NODES_MAX, "with a program"
    if nodes > most:
        return f"expected at most {most} nodes {where}, got {nodes}"
    if capabilities(on).is_attached and len(cluster.server_names) > SERVERS_MAX:
        return ""  # A running cluster is valid as it is.
    for region, count in Counter(server_regions).items():
        if count > SERVERS_MAX:
            return f"supports up to {SERVERS_MAX} servers per region, got {count} in {region}"
    return ""

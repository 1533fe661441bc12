"""Counts the voters that can be relied on.

Each is judged by its own answers, because Autopilot and the member lists both lag a crash.
"""

from swimnomad.tools.diagnose.state.invariants import violations_of
from swimnomad.tools.diagnose.state.invariants.invariant import Rank, Violation
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Key, Layer, Node


def objections_to(cluster: Cluster) -> dict[Key, Violation]:
    """Map each node that a quorum cannot rely on to the first violation that affects it."""
    objections: dict[Key, Violation] = {}
    for violation in violations_of(cluster):
        if violation.rank is not Rank.OPINION and violation.layer is not Layer.WAN:
            for node in violation.scope:
                objections.setdefault(node.key, violation)
    return objections


def reliable_voters(cluster: Cluster) -> list[Node]:
    """Return the voters whose Raft state was read, and that violate no invariant."""
    if cluster.leader is None or cluster.leader.raft.term is None:
        return []
    objections = objections_to(cluster)
    read = (node for node in cluster.voters if node.raft.term is not None)
    return [node for node in read if node.key not in objections]


def failure_tolerance(cluster: Cluster) -> int | None:
    """Return how many more voters may fail; None without a leader, or if a server was not read."""
    if cluster.leader is None or cluster.unread_servers:
        return None
    return max(len(reliable_voters(cluster)) - cluster.quorum, 0)

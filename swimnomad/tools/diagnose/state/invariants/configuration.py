"""All servers have the same Raft configuration."""

from collections.abc import Iterator

from swimnomad.tools.diagnose.state.invariants.invariant import (
    NO_LEADER,
    Invariant,
    Rank,
    Result,
    Unchecked,
    Violation,
    has_raft,
)
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.wording import subject


def _check(cluster: Cluster) -> Iterator[Result]:
    if cluster.leader is None:
        yield NO_LEADER
        return
    if cluster.unread_servers:
        yield Unchecked("the Raft state", cluster.unread_servers)
    expected = set(cluster.peers)
    if others := [node for node in cluster.followers if set(node.raft.peers or ()) != expected]:
        yield OtherConfiguration(cluster, others)


class OtherConfiguration(Violation):
    """Some servers disagree with the leader about the peers."""

    cause = "raft-configuration"
    rank = Rank.SYMPTOM
    is_divisible = True

    def summary(self) -> str:
        return f"{subject(self.nodes, 'has', 'have')} another Raft configuration than the leader."

    def advice(self) -> Iterator[str]:
        yield (
            "A peers.json that was not the same on all servers can cause this. They count votes"
            " differently, so do not stop the leader. The next change of the peers replaces it."
        )


CONFIGURATION = Invariant(
    "configuration", "all servers have the same Raft configuration", 2, _check, has_raft
)

"""All servers hold the same cluster's data. Only public identifiers are compared."""

from collections.abc import Iterator, Sequence

from swimnomad.base.prose import abbreviated, listed
from swimnomad.tools.diagnose.state.invariants.evidence import Evidence, raft_evidence
from swimnomad.tools.diagnose.state.invariants.invariant import (
    NO_LEADER,
    BlindSpot,
    Invariant,
    Rank,
    Result,
    Unchecked,
    Violation,
    has_raft,
)
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Node
from swimnomad.tools.diagnose.state.wording import named, subject


def _check(cluster: Cluster) -> Iterator[Result]:
    if len(cluster.sides) > 1:
        yield Split(cluster, [node for side in cluster.sides.values() for node in side])
        return
    if (leader := cluster.leader) is None:
        yield NO_LEADER
        return
    if len(cluster.live_servers) == 1:
        return
    if unread := [node for node in cluster.live_servers if node.raft.history is None]:
        yield Unchecked("the identifiers in the data", unread, may_resolve=_is_new(leader))
    elif not leader.raft.history:
        yield BlindSpot("whether the servers' data has diverged (this version has no identifiers)")
    elif others := [n for n in cluster.followers if n.raft.history != leader.raft.history]:
        yield Diverged(cluster, others)


def _is_new(leader: Node) -> bool:
    """Return whether a leader may not have stored the identifiers yet."""
    return (
        leader.raft.last_log is not None and leader.raft.last_log[1] < 20 and not leader.view.gaps
    )


def _identifiers(nodes: Sequence[Node]) -> Evidence:
    for node in nodes:
        if node.raft.history:
            yield node.name, f"its data has {abbreviated(node.raft.history, 2)}"


class Split(Violation):
    """The servers hold the data of several clusters."""

    cause = "split-cluster"
    rank = Rank.DATA

    @property
    def scope(self) -> Sequence[Node]:
        cluster = self.cluster
        peers = [peer for node in self.nodes for peer in node.raft.peers or ()]
        seated = {node.key for node in map(cluster.node_of, peers) if node}
        return [node for node in cluster.servers if node.is_up or node.key in seated]

    def _is_merged(self) -> bool:
        """Return whether all sides follow one leader."""
        leaders = {node.raft.leader for node in self.nodes}
        return len(leaders) == 1 and all(leaders)

    def summary(self) -> str:
        sides = list(self.cluster.sides.values())
        if self._is_merged():
            parts = listed([f"that of {named(side)}" for side in sides])
            return f"The servers follow one leader, but hold different data: {parts}."
        parts = listed([f"one of {named(side)} ({_leadership(side)})" for side in sides])
        name = f" named {self.cluster.pool}" if self.cluster.pool else ""
        return f"There are {len(sides)} clusters{name}, each with its own data: {parts}."

    def evidence(self) -> Evidence:
        yield from _identifiers([side[0] for side in self.cluster.sides.values()])
        yield from raft_evidence(self.cluster)

    def advice(self) -> Iterator[str]:
        hints = self.cluster.product.hints
        yield (
            "The Raft logs do not show which side has the data that you need, so look at both. With"
            " ACLs, each command needs a token of the side that it addresses."
        )
        if self._is_merged():
            yield (
                "Two installations were joined. To keep both, stop all servers, remove their"
                " `serf/snapshot` files, and give each side a peers.json with only its own servers."
                f" {hints.isolate}."
            )
            return
        yield "Do not join them without emptying one: that silently discards one side's data."
        yield f"Afterwards, correct {hints.join} so that it names all servers."
        yield f"If they are separate on purpose, nothing is broken. {hints.isolate}."


def _leadership(side: Sequence[Node]) -> str:
    leaders = [node for node in side if node.raft.is_leader]
    if leaders:
        return f"leader {named(leaders)}"
    return "no leader" if all(node.raft.leader == "" for node in side) else "leader unknown"


class Diverged(Violation):
    """Followers have other identifiers than the leader, but not those of another cluster."""

    cause = "split-cluster"
    rank = Rank.SYMPTOM
    is_divisible = True

    def summary(self) -> str:
        return f"{subject(self.nodes, 'does', 'do')} not hold the same data as the leader."

    def evidence(self) -> Evidence:
        return _identifiers(self.cluster.live_servers)

    def advice(self) -> Iterator[str]:
        yield "If this lasts, save a stale snapshot of each server, and compare them."


HISTORY = Invariant(
    "history",
    "the servers form one cluster, and no identifier in their data differs",
    7,
    _check,
    has_raft,
)

"""All servers follow one leader in one term, which does not change and is one of the voters."""

from collections.abc import Iterator, Sequence
from itertools import pairwise

from swimnomad.base.prose import times
from swimnomad.products.state.views import Peer
from swimnomad.tools.diagnose.state.invariants.evidence import Evidence, peer_name
from swimnomad.tools.diagnose.state.invariants.invariant import (
    RESTART_TIME,
    BlindSpot,
    Invariant,
    Rank,
    Result,
    Unchecked,
    Violation,
    has_raft,
)
from swimnomad.tools.diagnose.state.invariants.leaderless import why_leaderless
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import CONTACT_MAX, Layer, Node
from swimnomad.tools.diagnose.state.wording import named

BACKOFF_TIME = 15.0
"""Seconds after which a leader has tried a follower again, even after many failures."""


def _check(cluster: Cluster) -> Iterator[Result]:
    changes = _changes(cluster)
    if changes > 1 or (changes and len(cluster.terms) == 2):
        yield UnstableLeader(cluster, ())
    elif len(set(cluster.terms)) > 1 and cluster.leader is not None:
        yield Unchecked("readings without an election", remedy="run this command again")
    if cluster.leader is not None:
        yield from _check_followers(cluster, cluster.leader)
    elif cluster.reference is None or cluster.reference.raft.leader is None:
        yield Unchecked("the Raft state", cluster.servers)
    elif cluster.peers or cluster.reference.is_server:
        yield why_leaderless(cluster)
    else:
        yield Unchecked("the Raft state of any server")


def _changes(cluster: Cluster) -> int:
    return sum(before != after for before, after in pairwise(filter(None, cluster.terms)))


def _check_followers(cluster: Cluster, leader: Node) -> Iterator[Result]:
    if leader not in cluster.voters:
        yield RemovedLeader(cluster, [leader])
    if cluster.unread_servers:
        yield Unchecked("the Raft state", cluster.unread_servers)
    peers = [node for node in cluster.followers if node.key in cluster.seats]
    yield from (Unreplicated(cluster, [node]) for node in peers if not cluster.follows(node))
    if cluster.is_leader_unreachable:
        yield UnreachableLeader(cluster, [leader])
    elif cluster.stranded_followers:
        yield StrandedFollowers(cluster, cluster.stranded_followers)
    if untested := [
        node for node in filter(cluster.follows, peers) if node.raft.reaches_leader is None
    ]:
        yield Unchecked("the connection to the leader", untested)
    if len(peers) > 1:
        yield BlindSpot("whether the followers can connect to each other, as an election requires")


class UnstableLeader(Violation):
    """There were several elections during the readings."""

    cause = "leader-loss"
    rank = Rank.SYMPTOM
    spans_readings = True

    @property
    def scope(self) -> Sequence[Node]:
        return self.cluster.live_servers

    def summary(self) -> str:
        cluster, changes = self.cluster, _changes(self.cluster)
        often = "in every reading" if changes == len(cluster.terms) - 1 else times(changes)
        return f"The leader or its term changed {often} within {cluster.duration:.0f} s."

    def evidence(self) -> Evidence:
        for address, term in filter(None, self.cluster.terms):
            yield peer_name(self.cluster, Peer(address)), f"led in term {term}"

    def advice(self) -> Iterator[str]:
        yield (
            "The usual causes are slow disks, starved CPUs, packet loss, and a server that can send"
            " but not receive. Run `swimnomad diagnose` on the servers' logs."
        )


class RemovedLeader(Violation):
    """The leader is not a voter in its own configuration."""

    cause = "not-in-raft"
    rank = Rank.REPLICATION

    def summary(self) -> str:
        return f"{named(self.nodes)} leads, but is not a voter in its own Raft configuration."

    def advice(self) -> Iterator[str]:
        yield "It steps down once a quorum has stored its removal. Make sure that all voters run."


class Unreplicated(Violation):
    """A server in the configuration does not hear from the leader."""

    cause = "rpc-failure"
    rank = Rank.REPLICATION
    layer = Layer.RAFT

    @property
    def may_pass(self) -> bool:
        (node,) = self.nodes
        has_lasted = (node.raft.last_contact or 0.0) > BACKOFF_TIME
        return not has_lasted and (node.unhealthy_for or 0.0) <= RESTART_TIME

    def summary(self) -> str:
        (node,) = self.nodes
        silence = node.raft.last_contact
        if silence is None:
            return f"{node.name} has not heard from the leader since it started."
        if silence <= CONTACT_MAX:
            return f"{node.name} does not follow the leader."
        return f"{node.name} has not heard from the leader for {silence:,.0f} s."

    def advice(self) -> Iterator[str]:
        (node,) = self.nodes
        if self.may_pass:
            yield "After a restart, this can last 15 s. Run this command again in a minute."
        yield (
            f"The leader's log says why it cannot reach {node.raft_address}. If that port is open,"
            f" compare {self.cluster.product.hints.tls}."
        )
        yield f"Restarting {node.name} does not help. Do not stop another server meanwhile."


class UnreachableLeader(Violation):
    """The leader replicates, but followers cannot forward requests to it."""

    cause = "rpc-failure"
    rank = Rank.REPLICATION
    layer = Layer.RAFT

    def summary(self) -> str:
        followers = named(self.cluster.stranded_followers)
        return f"{followers} cannot forward requests to the leader."

    def evidence(self) -> Evidence:
        for node in self.cluster.stranded_followers:
            yield node.name, "hears from the leader, but gets no reply to a forwarded request"

    def advice(self) -> Iterator[str]:
        yield "Writes through a follower fail. An overloaded leader can look the same."


class StrandedFollowers(UnreachableLeader):
    """Some followers cannot forward requests, although others can."""

    @property
    def may_pass(self) -> bool:
        return True

    def advice(self) -> Iterator[str]:
        yield (
            "Writes through such a follower fail. On a new server, that can last a minute if"
            " another server is down. Otherwise, check its connections to the leader's RPC port."
        )


LEADER = Invariant("leader", "all servers follow one stable leader", 1, _check, has_raft)

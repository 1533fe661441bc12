"""Every running server votes. Every voter runs and is current."""

from collections.abc import Iterator, Sequence

from swimnomad.base.prose import plural
from swimnomad.tools.diagnose.findings import Confidence
from swimnomad.tools.diagnose.state.invariants.invariant import (
    NO_LEADER,
    RESTART_TIME,
    Invariant,
    Rank,
    Result,
    Unchecked,
    Violation,
    has_raft,
)
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Layer, Node, Process
from swimnomad.tools.diagnose.state.wording import named, subject

STALL_TIME = 11.0
"""Seconds after which a follower that stores no entry is stalled.

This exceeds the leader's longest pause between two attempts to replicate.
"""


def _check(cluster: Cluster) -> Iterator[Result]:
    if cluster.leader is None:
        yield NO_LEADER
        return
    if cluster.unread_servers:
        yield Unchecked("the Raft state", cluster.unread_servers)
    yield from (DeadVoter(cluster, [node]) for node in _dead(cluster))
    for node in cluster.live_servers:
        if node.key not in cluster.seats and node is not cluster.leader:
            yield NotInRaft(cluster, [node])
    yield from _check_following(cluster, list(filter(cluster.follows, cluster.followers)))


def _check_following(cluster: Cluster, following: Sequence[Node]) -> Iterator[Violation]:
    for node in following:
        if node.raft.is_stalled or node.raft.is_behind:
            yield (Stalled if node.raft.is_stalled else Lagging)(cluster, [node])
    seated = (node for node in following if node.key in cluster.seats and not node.is_read_replica)
    if others := [node for node in seated if not cluster.seats[node.key].is_voter]:
        yield NonVoters(cluster, others)


def _dead(cluster: Cluster) -> list[Node]:
    return [node for node in cluster.select(cluster.seats) if not (node.is_up and node.is_server)]


def _spare_voters(cluster: Cluster) -> int:
    """Return by how many the voters that are up exceed the quorum."""
    return sum(node.is_up and node.is_server for node in cluster.voters) - cluster.quorum


class DeadVoter(Violation):
    """A server in the configuration is down, hangs, or runs as a client."""

    cause = "dead-voter"
    rank = Rank.PROCESS
    layer = Layer.RAFT

    @property
    def may_pass(self) -> bool:
        (node,), count = self.nodes, len(self.cluster.voters)
        # Clusters have an odd size. An even number above the planned size means a replacement.
        is_replaced = count % 2 == 0 and count > self.cluster.expected_servers > 0
        # Only Autopilot says since when it is down.
        is_timed = any(server.view.autopilot for server in self.cluster.running)
        is_recent = is_timed and (node.unhealthy_for or 0.0) < RESTART_TIME
        return node.process is Process.SILENT and is_recent and not is_replaced

    @property
    def confidence(self) -> Confidence:
        return "high"

    def summary(self) -> str:
        (node,), spare = self.nodes, _spare_voters(self.cluster)
        state = "hangs" if node.process is Process.HUNG else "does not respond"
        text = f"{node.name} {'runs as a client' if node.is_up else state}, but is still"
        if node not in self.cluster.voters:
            return f"{text} in the Raft configuration."
        tolerated = plural(spare, "more failure") if spare > 0 else "no further failure"
        count = len(self.cluster.voters)
        return f"{text} one of {count} voters, so the cluster tolerates {tolerated}."

    def advice(self) -> Iterator[str]:
        if _spare_voters(self.cluster) <= 0:
            yield "Do not stop another server: the cluster would lose its leader."
        if self.nodes[0].process is Process.SILENT:
            yield f"If {named(self.nodes)} is being restarted, wait for it."
        if self.may_pass:
            yield "Otherwise start it or, if it is gone, run this command again in a minute."


class NotInRaft(Violation):
    """A live server is missing from the configuration."""

    cause = "not-in-raft"
    rank = Rank.REPLICATION
    layer = Layer.RAFT

    @property
    def confidence(self) -> Confidence:
        return "medium"

    def summary(self) -> str:
        return f"{named(self.nodes)} is running, but is not in the leader's Raft configuration."

    def advice(self) -> Iterator[str]:
        yield (
            "The leader adds the servers that gossip with it within a minute. If this lasts, its"
            " log says why."
        )


class NonVoters(Violation):
    """Servers follow the leader, but have no vote."""

    cause = "non-voter"
    rank = Rank.REPLICATION
    is_divisible = True

    @property
    def confidence(self) -> Confidence:
        return "medium"

    def summary(self) -> str:
        spare = _spare_voters(self.cluster)
        tolerated = f"only {plural(spare, 'failure')}" if spare > 0 else "no failure"
        do_not_vote = subject(self.nodes, "does not vote", "do not vote")
        return f"{do_not_vote}, so the cluster tolerates {tolerated}."

    def advice(self) -> Iterator[str]:
        yield (
            "Autopilot promotes a server once it has been healthy for `server_stabilization_time`,"
            " by default 10 s. If this lasts, check that setting."
        )


class Lagging(Violation):
    """A follower lacks entries that it should have."""

    cause = "stalled-follower"
    rank = Rank.REPLICATION

    @property
    def confidence(self) -> Confidence:
        return "medium"

    def summary(self) -> str:
        return f"{named(self.nodes)} has not caught up with the leader's log."

    def advice(self) -> Iterator[str]:
        yield (
            f"The API does not show why; the logs of {named(self.nodes)} and the leader do. It may"
            " also be receiving a large snapshot, or packets above some size may be lost."
        )
        yield "Do not stop another server meanwhile."


class Stalled(Lagging):
    """A follower hears from the leader, but has stored nothing since the first reading."""

    layer = Layer.RAFT
    spans_readings = True

    @property
    def may_pass(self) -> bool:
        return self.cluster.duration < STALL_TIME

    def summary(self) -> str:
        if self.may_pass:
            return super().summary()
        return f"{named(self.nodes)} hears from the leader, but stores no new log entries."


VOTERS = Invariant("voters", "every server runs, votes and is current", 3, _check, has_raft)

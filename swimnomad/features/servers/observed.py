"""The rest of real servers, as far as their leaders and peers show it."""

from collections.abc import Iterator, Sequence

from swimnomad.features.servers.bounds import election_bound, peers_bound
from swimnomad.features.servers.facts import RaftStates
from swimnomad.protocol.cluster_views import RaftInfo
from swimnomad.protocol.raft.config import timings
from swimnomad.scenario.backends.shared.quiet_period import ObservedPart
from swimnomad.sim.rest import Calm, Sign, Unrest


class ObservedRaft(ObservedPart):
    """The leaders and the peers of the servers."""

    @property
    def reaction_time(self) -> float:
        return election_bound(self._cluster.agent_values["raft_multiplier"])

    def unrest(self, calm: Calm) -> Iterator[Unrest]:
        values = self._cluster.agent_values
        patience = peers_bound(self._bound, values["raft_multiplier"])
        groups = list(self.groups(calm))
        if not all(_has_settled(servers, views) for servers, views in groups):
            yield Unrest("Raft to settle on a leader", patience, sign=Sign.MISJUDGED)
        if any(self._has_obsolete_peers(servers, views) for servers, views in groups):
            yield Unrest("the Raft peers to change", patience, sign=Sign.STATUS)
        timeout = timings(values["raft_multiplier"])["heartbeat_timeout"]
        yield from self._quiet("Raft's timeouts", calm.since, 2 * timeout)

    def groups(self, calm: Calm) -> Iterator[tuple[list[str], list[RaftInfo]]]:
        """Yield the servers of a region that reach each other, with the views that they report."""
        nodes, views = self._facts.nodes, self._facts.of(RaftStates).views
        for side in self._sides(calm):
            for servers in nodes.groups(name for name in side if name in nodes.places.servers):
                yield servers, [views[name] for name in servers if name in views]

    def _has_obsolete_peers(self, servers: Sequence[str], views: Sequence[RaftInfo]) -> bool:
        nodes, cleans_up = self._facts.nodes, self._cluster.agent_values["cleanup_dead_servers"]
        return any(
            cleans_up or name in nodes.forced_out or nodes.lives.get(name) == "left"
            for view in views
            if view.leader is not None
            for name in set(view.peers).difference(servers)
        )


def _has_settled(servers: Sequence[str], views: Sequence[RaftInfo]) -> bool:
    """Return whether some servers follow one of themselves if, and only if, they have a quorum."""
    leaders = {view.leader for view in views}
    # A server has no peers before it has bootstrapped, and a program need not report them.
    configured = [view for view in views if view.peers]
    has_quorum = [2 * len({*view.voters} & {*servers}) > len(view.voters) for view in configured]
    if leaders == {None}:
        return bool(configured) and not any(has_quorum)
    are_all_peers = all(set(view.peers).issuperset(servers) for view in configured)
    return len(leaders) <= 1 and leaders <= set(servers) and all(has_quorum) and are_all_peers

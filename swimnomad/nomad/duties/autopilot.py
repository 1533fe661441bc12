"""Autopilot: dead server cleanup, server health, and promotion of new servers.

Source: Nomad v1.0.4, its vendored copy of Consul's autopilot; for the cleanup,
hashicorp/raft-autopilot v0.1.6, reconcile.go, pruneDeadServers.
"""

from collections.abc import Mapping
from typing import NamedTuple

import msgspec

from swimnomad.base.durations import parse_duration
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.nomad.api.operators import AutopilotConfig, RegionHealth, ServerHealth
from swimnomad.nomad.api.status import RaftStats
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.duties.view import ServerView
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.nomad.server_core.identity import entry_at, entry_of, is_owner, raft_id, relation
from swimnomad.protocol.serf.events import Status


class CleanUp(NamedTuple):
    """Failed members to force-leave and stale peers to remove.

    `refused` is the number of dead voters that cannot be removed safely.
    """

    force_leave: tuple[str, ...] = ()
    remove: tuple[RaftPeer, ...] = ()
    refused: int = 0


def clean_up(
    view: ServerView, config: AutopilotConfig, *, removes_unknown: bool = False
) -> CleanUp:
    """Return the dead servers that can be removed without risking the quorum.

    With `removes_unknown`, peers that are missing from the member list are removed even if
    `cleanup_dead_servers` is off.
    """
    if not config.cleanup_dead_servers and not removes_unknown:
        return CleanUp()
    servers, peers = view.servers, view.peers
    failed = [server for server in servers.values() if server.status is Status.FAILED]
    stale = tuple(
        peer for peer in peers if not any(relation(server, peer) for server in servers.values())
    )
    voters = sum(peer.is_voter for peer in peers)
    if not config.cleanup_dead_servers:
        remaining = voters - sum(peer.is_voter for peer in stale)
        return CleanUp(remove=stale) if remaining >= config.min_quorum else CleanUp()
    # Non-voters, including servers that never became peers, are always safe to remove.
    voting = [
        server
        for server in servers.values()
        if any(relation(server, peer) and peer.is_voter for peer in peers)
    ]
    dead = [
        *sorted((peer for peer in stale if peer.is_voter), key=lambda peer: peer.id),
        *sorted((server for server in voting if server.status is Status.FAILED), key=raft_id),
    ]
    # The removal of a voter that has left may still be waiting.
    left = sum(server.status is Status.LEFT for server in voting)
    limit = max(0, min((voters - 1) // 2, voters - left - config.min_quorum))
    if len(dead) > limit and not view.removes_dead_singly:
        limit = 0
    kept = dead[limit:]
    return CleanUp(
        tuple(server.name for server in failed if server not in kept),
        tuple(peer for peer in stale if peer not in kept),
        len(kept),
    )


class _Seen(Value, frozen=True):
    """A server's latest health status.

    Attributes:
        fit_since: The monotonic time since which it has qualified for a promotion, if it does.
    """

    health: ServerHealth
    fit_since: float | None
    stats: RaftStats | None


class HealthTable:
    """The health of each server, as of the leader's latest poll."""

    def __init__(self) -> None:
        self._seen: dict[str, _Seen] = {}

    def clear(self) -> None:
        """Discard all health records after losing leadership."""
        self._seen.clear()

    def update(
        self,
        view: ServerView,
        config: AutopilotConfig,
        answers: Mapping[str, RaftStats | None],
        now: float,
        wall_time: float,
    ) -> None:
        """Update health from Raft statistics. `now` is monotonic, `wall_time` is Unix time."""
        seen: dict[str, _Seen] = {}
        for name, server in view.servers.items():
            peer = entry_of(server, view.peers) or entry_at(server.address, view.peers)
            # Skip non-peers that do not respond: they may not exist.
            if peer is None and (server.status is not Status.ALIVE or answers.get(name) is None):
                continue
            known, stats = self._seen.get(name), answers.get(name)
            if stats is None and known is not None and view.keeps_stats:
                stats = known.stats
            health = _health(server, peer, view, config, stats)
            is_stable = known is not None and known.health.healthy == health.healthy
            since = known.health.stable_since if known and is_stable else wall_time
            fit_since = now if known is None or known.fit_since is None else known.fit_since
            # Nomad also promotes a server on the evidence of its last response.
            has_responded = view.is_upstream or answers.get(name) is not None
            is_fit = health.healthy and has_responded and server.status is Status.ALIVE
            health = msgspec.structs.replace(health, stable_since=since)
            seen[name] = _Seen(health, fit_since if is_fit else None, stats)
        self._seen = seen

    def region(self) -> RegionHealth:
        """Return the overall health of the region."""
        servers = tuple(self._seen[name].health for name in sorted(self._seen))
        voters = [server for server in servers if server.voter]
        healthy = sum(server.healthy for server in voters)
        return RegionHealth(
            healthy=bool(servers) and all(server.healthy for server in servers),
            failure_tolerance=max(0, healthy - (len(voters) // 2 + 1)),
            servers=servers,
        )

    def promotable(
        self, view: ServerView, config: AutopilotConfig, now: float
    ) -> tuple[RaftPeer, ...]:
        """Return the non-voters that have been healthy long enough to become voters."""
        found = []
        for name, server in view.servers.items():
            seen = self._seen.get(name)
            if server.is_nonvoter or seen is None or seen.fit_since is None:
                continue
            if now - seen.fit_since < config.server_stabilization_time:
                continue
            found += [
                RaftPeer(peer.id, peer.address, True)
                for peer in view.peers
                if is_owner(server, peer) and not peer.is_voter
            ]
        return tuple(found)


def _health(
    server: Server,
    peer: RaftPeer | None,
    view: ServerView,
    config: AutopilotConfig,
    stats: RaftStats | None,
) -> ServerHealth:
    contact = _contact(stats)
    raft = view.raft
    # A crashed server that is forced out is `leaving` until gossip would have marked it failed.
    status = Status.ALIVE if server.status is Status.LEAVING and view.keeps_stats else server.status
    healthy = (
        status is Status.ALIVE
        and stats is not None
        and contact is not None
        and max(contact - raft.contact_slack, 0.0) <= config.last_contact_threshold
        and stats.last_term == raft.last_log_term
        and stats.last_index + config.max_trailing_logs >= raft.last_log_index
    )
    return ServerHealth(
        id=server.id if peer is None else peer.id,
        name=server.name,
        address=str(server.address),
        serf_status=status.text,
        version=server.build,
        leader=server.name == view.own_name,
        last_contact=contact or 0.0,
        last_term=0 if stats is None else stats.last_term,
        last_index=0 if stats is None else stats.last_index,
        healthy=healthy,
        voter=peer is not None and peer.is_voter,
    )


def _contact(stats: RaftStats | None) -> float | None:
    """Return the seconds since a server's last contact with the leader, or None if unknown."""
    if stats is None:
        return None
    try:
        contact = parse_duration(stats.last_contact)
    except UsageError:
        return None
    return contact if contact >= 0 else None

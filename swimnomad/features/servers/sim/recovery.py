"""Decides whether the servers of a region have recovered."""

from collections.abc import Sequence

from swimnomad.features.servers.sim.server import SimServer
from swimnomad.nomad.server_core.identity import migrated_peers
from swimnomad.nomad.server_core.view import voter_problem
from swimnomad.protocol.raft.servers import Server


def recovery_problem(servers: Sequence[SimServer]) -> str:
    """Return why these servers are not exactly the voters under one leader, or ""."""
    for server in servers:
        if why := voter_problem(server, server.node.config.id, server.address):
            return f"{server.name}: {why}"
    leaders = [server for server in servers if server.is_ready]
    if len(leaders) != 1:
        return "there are several leaders" if leaders else "no leader is ready"
    (leader,) = leaders
    for server in servers:
        if _peers(server) != _peers(leader):
            return f"{server.name} has other Raft peers than the leader"
    own_ids = {server.node.config.id: server.name for server in servers}
    for server_id, name in own_ids.items():
        if not leader.node.configuration.is_voter(server_id):
            return f"{name} is not a voter under its Raft ID"
    removes = leader.settings.autopilot.cleanup_dead_servers or leader.settings.removes_unknown
    stale = [peer.address for peer in leader.configuration if peer.id not in own_ids]
    return f"the stale peer {stale[0]} remains" if stale and removes else ""


def _peers(server: SimServer) -> set[Server]:
    """Return a server's peers, in a form that `migrate_raft_ids` does not change."""
    return set(migrated_peers(server.core.identity.region, server.node.configuration).servers)

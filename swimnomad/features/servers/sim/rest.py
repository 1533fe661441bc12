"""Whether the Raft servers of a world can still change anything."""

from collections.abc import Iterator, Sequence

from swimnomad.features.servers.sim.region import Servers
from swimnomad.features.servers.sim.server import SimServer
from swimnomad.nomad.timings import AUTOPILOT_INTERVAL, SWEEP_INTERVAL
from swimnomad.protocol.raft.config import election_time_max, heartbeat_gap
from swimnomad.sim.rest import Calm, Part, Sign, Unrest
from swimnomad.sim.world import World


class RaftPart(Part):
    """The servers of a world."""

    def __init__(self, world: World, servers: Servers) -> None:
        self._world, self._servers = world, servers.running

    def running(self) -> list[SimServer]:
        """Return the servers whose process is running, and not paused."""
        hosts = self._world.hosts
        return [server for name, server in self._servers.items() if not hosts[name].is_paused]

    @property
    def reaction_time(self) -> float:
        return max(map(_reaction_time, self.running()), default=0.0)

    def disturbance(self) -> str:
        round_trip = 2 * self._world.longest_delay
        for config in (server.node.config for server in self.running()):
            if round_trip + heartbeat_gap(config.heartbeat_timeout) >= config.leader_lease:
                return "links that can delay a heartbeat past the leader's lease"
        return ""

    def unrest(self, calm: Calm) -> Iterator[Unrest]:
        for servers in self.regions(calm):
            leaders = [server for server in servers if server.is_ready]
            patience = 2 * max(map(_reaction_time, servers))
            if count := sum(self._may_change(one, servers, calm.since) for one in servers):
                yield Unrest("Raft to settle on a leader", patience, count, Sign.MISJUDGED)
            for leader in leaders:
                followers = (one for one in servers if one.leader == leader.address)
                lags = (abs(leader.node.log.last_index - one.applied_index) for one in followers)
                if lag := sum(lag for lag in lags if lag > calm.routine_writes):
                    yield Unrest("the Raft log to be applied", patience, lag)
                if sign := _peer_change(leader, servers):
                    patience += leader.settings.autopilot.server_stabilization_time
                    yield Unrest("the Raft peers to change", patience, sign=sign)

    def regions(self, calm: Calm) -> Iterator[list[SimServer]]:
        """Yield the running servers of each region that reach each other."""
        running, hosts = self.running(), self._world.hosts
        for side in (self._servers,) if calm.sides is None else calm.sides:
            regions: dict[str, list[SimServer]] = {}
            for server in running:
                if server.name in side:
                    regions.setdefault(hosts[server.name].region, []).append(server)
            yield from regions.values()

    def _may_change(self, server: SimServer, servers: Sequence[SimServer], since: float) -> bool:
        """Return whether a server may still lose its leader, or find one.

        Only a message from after `since` proves that no timeout from an earlier fault is pending.
        """
        stats, calm_for = server.node.stats(server.loop.now), self._world.now - since
        voters = sum(peer.is_voter for peer in server.configuration)
        if server.is_ready:
            answering = sum(age < calm_for for age in stats.voter_contacts)
            return 2 * (answering + 1) <= voters
        if server.leader is not None:
            leader = next((one for one in servers if one.address == server.leader), None)
            has_contact = stats.last_contact is not None and stats.last_contact < calm_for
            return not (leader and leader.is_ready and has_contact and _has_peer(leader, server))
        if leaders := [one for one in servers if one.is_ready]:
            return any(_has_peer(leader, server) for leader in leaders)
        # Any server may have one of the votes, since it can have moved from a peer's address.
        if voters:
            return 2 * len(servers) > voters
        return 0 < server.duties.node.servers.bootstrapping.expect <= len(servers)


def _reaction_time(server: SimServer) -> float:
    """Return the seconds in which a server can be elected, and give each duty its turn."""
    config = server.node.config
    election = election_time_max(config.heartbeat_timeout, config.election_timeout)
    return election + SWEEP_INTERVAL + AUTOPILOT_INTERVAL


def _peer_change(leader: SimServer, servers: Sequence[SimServer]) -> Sign | None:
    """Return what the next change of a leader's peers means for the checks, if there is one."""
    if leader.duties.node.has_peers_to_change():
        return Sign.STATUS
    if not leader.duties.node.has_peer_to_promote():
        return None
    # No check counts votes, but a further voter can allow Autopilot to remove a dead peer.
    addresses = {server.address for server in servers}
    are_reachable = all(peer.address in addresses for peer in leader.configuration)
    return Sign.HARMLESS if are_reachable else Sign.STATUS


def _has_peer(leader: SimServer, server: SimServer) -> bool:
    return any(peer.address == server.address for peer in leader.configuration)

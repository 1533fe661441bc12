"""Skips the heartbeats of Raft servers and Nomad clients, by stopping their monotonic clocks.

In a stable region, the heartbeat and election timers are renewed with random delays, so their state
at one time has the same distribution as at any later time. It can therefore be kept until the next
fault, once the timers have forgotten the last change. Timers with a fixed period keep their phase.
"""

import math
from collections.abc import Mapping, Sequence

from swimnomad.features.servers.sim.process_loop import ProcessLoop
from swimnomad.features.servers.sim.region import Servers
from swimnomad.features.servers.sim.server import SimServer
from swimnomad.nomad.duties.node import LEADERS_TIMERS
from swimnomad.nomad.timings import AUTOPILOT_INTERVAL, SWEEP_INTERVAL
from swimnomad.sim.host import Host
from swimnomad.sim.loss_risk import LossRisk
from swimnomad.sim.rest import Calm, Part
from swimnomad.sim.world import World

RENEWALS = 10
"""Multiple of a random timer's shortest delay after which its phase is independent of its start."""


class IdleServers:
    """Decides when the servers and `clients` of a world can be frozen, and freezes them.

    `parts` report whether they are at rest.
    """

    def __init__(
        self, world: World, servers: Servers, clients: Mapping[str, Host], parts: Sequence[Part]
    ) -> None:
        self._world, self._servers, self._clients = world, servers.running, clients
        self._parts = parts
        self._state: object = None
        self._changed_at = 0.0
        self.frozen: list[ProcessLoop] = []

    @property
    def _hosts(self) -> list[Host]:
        return [*(self._world.hosts[name] for name in self._servers), *self._clients.values()]

    def observe(self) -> None:
        """Note any change since the last call."""
        hosts = self._hosts
        state = (
            [(host.boots, host.is_running) for host in hosts],
            [
                (one.term, one.leader, one.applied_index, one.changes)
                for one in self._servers.values()
            ],
        )
        if state != self._state or any(host.has_fault for host in hosts if host.is_running):
            self._state, self._changed_at = state, self._world.now

    def idle_until(self) -> float:
        """Return the time until which nothing changes."""
        servers, parts = self._servers.values(), self._parts
        settling_time = max(map(self._settling_time, servers), default=0.0)
        is_settling = self._world.now < self._changed_at + settling_time
        # A server without a leader keeps starting elections, which may raise its term.
        if is_settling or not all(server.leader for server in servers):
            return 0.0
        if any(part.disturbance() for part in parts):
            return 0.0
        return min((one.due for part in parts for one in part.unrest(Calm())), default=math.inf)

    def disturbance_rate(self, risk: LossRisk) -> float:
        """Return the elections and missed client heartbeats per second that loss causes."""
        addresses = {server.address for server in self._servers.values()}
        rate = 0.0
        for server in self._servers.values():
            voters = {peer.address for peer in server.configuration if peer.is_voter}
            if server.address in voters:
                running, beats = len(voters & addresses), server.settings.heartbeats
                missed = len(self._clients) * risk.missed_heartbeats(beats.ttl_min, beats.grace)
                elections = risk.elections(server.node.config, running, len(voters))
                rate += (elections + missed) / running  # Any of them may be the leader.
        return rate

    def _settling_time(self, server: SimServer) -> float:
        ttl = server.settings.heartbeats.shortest_ttl(len(self._clients)) if self._clients else 0.0
        timers = RENEWALS * max(server.node.config.heartbeat_timeout, ttl)
        return max(timers, SWEEP_INTERVAL + AUTOPILOT_INTERVAL)  # Each duty has had its turn.

    def freeze(self) -> None:
        companions = (one for host in self._hosts for one in host.companions)
        self.frozen = [one for one in companions if isinstance(one, ProcessLoop)]
        for loop in self.frozen:
            loop.freeze()

    def thaw(self) -> None:
        loops, self.frozen = self.frozen, []
        for loop in loops:
            loop.thaw(LEADERS_TIMERS)

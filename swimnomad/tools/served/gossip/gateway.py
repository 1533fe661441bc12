"""The outside of a served cluster: its members, and whether they get their replies in time."""

import logging
from collections import Counter
from contextlib import closing

import trio

from swimnomad.base.fault_table import FaultTable
from swimnomad.protocol.cluster_views import OutsideMember, OutsideReport
from swimnomad.protocol.serf.events import MemberFailed
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.effects import Event
from swimnomad.scenario.results.outside import lag_warning
from swimnomad.sim.cores import serf_node
from swimnomad.sim.world import World
from swimnomad.tools.served.gossip.admission import Admission
from swimnomad.tools.served.gossip.bridge import Bridge
from swimnomad.tools.served.gossip.departure import announce_leave

logger = logging.getLogger(__name__)

ROUND_TRIP = 0.002
"""Simulated seconds within which a node answers a ping on the default link."""


class GossipGateway:
    """Connects the running nodes of a world to outside peers. Call `poll` after each advance."""

    def __init__(self, world: World, admission: Admission, faults: FaultTable) -> None:
        self.bridge = world.network.gateway = Bridge(world, faults)
        self._world, self._admission = world, admission
        self._failure_events: Counter[str] = Counter()
        self._probe_timeout = self._running()[0].config.swim.probe_timeout
        self._polled_at = self._lagged_until = trio.current_time()
        self._lags, self._longest_delay = 0, 0.0
        world.observers.append(self._on_event)

    def poll(self) -> None:
        """Read the sockets, and start timing the reply to a ping that just missed the last poll."""
        since, self._polled_at = self._polled_at, trio.current_time()
        if self._admission.admitted:
            self._world.schedule.at(self._world.now + ROUND_TRIP, self._on_replied, since)
        self.bridge.connections.close_expired()
        self.bridge.poll()

    def report(self) -> OutsideReport:
        """Return the outside members as the running nodes list them, and the lag so far."""
        nodes, members = self._running(), []
        for name, address in self._admission.admitted.items():
            listed = (node.table.get(name) for node in nodes)
            seen = dict(Counter(member.status.text for member in listed if member).most_common())
            members.append(OutsideMember(name, str(address), seen, self._failure_events[name]))
        return OutsideReport(
            members=tuple(members),
            refusal=self._admission.refusal or None,
            probe_timeout_s=self._probe_timeout,
            longest_delay_s=round(self._longest_delay, 3),
            lags=self._lags,
        )

    async def leave_and_close(self) -> None:
        """Make the running nodes leave, even if cancelled. The simulation must have stopped."""
        with closing(self.bridge), trio.CancelScope(shield=True):
            if peers := list(dict.fromkeys(self._admission.admitted.values())):
                await announce_leave(self.bridge, self._running(), peers)

    def _running(self) -> list[SerfNode]:
        hosts = self._world.hosts.values()
        return [serf_node(host.core) for host in hosts if host.core and not host.is_paused]

    def _on_replied(self, since: float) -> None:
        now = trio.current_time()
        self._longest_delay = max(self._longest_delay, now - since)
        if now - since > self._probe_timeout and since >= self._lagged_until:
            self._lags, self._lagged_until = self._lags + 1, now
            if self._lags == 1:
                logger.warning("warning: %s", lag_warning(self.report()))

    def _on_event(self, now: float, node: str, event: Event) -> None:
        if type(event) is MemberFailed and event.member.name in self._admission.admitted:
            self._failure_events[event.member.name] += 1

"""Makes simulated nodes gossip dskit's hash ring, and samples their copies of it."""

import math
import random
from collections import defaultdict
from collections.abc import Iterator, Mapping

from swimnomad.base.names import Address
from swimnomad.features.ring.facts import SAMPLE_INTERVAL, RingSampled, RingView
from swimnomad.features.ring.keys import has_ring, is_in_ring
from swimnomad.features.ring.rest import RingPart
from swimnomad.features.ring.settings import RingSettings, ring_settings
from swimnomad.protocol.serf.inputs import LoadUpdates, StartHeartbeats, Update
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.timers import HeartbeatTick
from swimnomad.protocol.serf.updates import Updates, entry_version
from swimnomad.scenario.backends.shared.feature_parts import FeaturePart
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.backends.sim.node_cores import TWIN_MARK
from swimnomad.scenario.facts.events import StartedConverged
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.sim.cores import serf_node
from swimnomad.sim.host import Host
from swimnomad.sim.idle import BUSY
from swimnomad.sim.idle_traffic import IdleLoad, Increment

STEADY_PERIODS = 12
"""The heartbeat periods over which the traffic of an idle ring is measured, before a jump.
With four, the estimate for six nodes was up to 9% off."""
_COUNTERS = ("datagrams_sent", "datagram_bytes_sent")


class SimRing(FeaturePart[SimBackend], IdleLoad):
    """The ring of a cluster that has not booted any node yet."""

    replaces_packets = True

    @classmethod
    def is_needed(cls, cluster: ScenarioCluster) -> bool:
        return has_ring(cluster)

    def __init__(self, backend: SimBackend) -> None:
        super().__init__(backend)
        world, spec, stream = backend.world, backend.spec, backend.stream
        self._world, self._spec, self._cores = world, spec, backend.cores
        self._emit, self._nodes = stream.emit, stream.facts.nodes
        self._settings = ring_settings(spec.agent_values)
        self._rng = random.Random(f"{world.seed}/ring")
        self._is_steady = False
        """Whether only the entries of running nodes were healthy in the last sample, and fresh."""
        self._measured_from: tuple[float, list[int]] | None = None
        """The time since which the cluster has been idle, and the sums of `_COUNTERS` then."""
        self._rates: list[float] = []
        self._registered: dict[str, tuple[Address, Updates | None]] = {}
        """The address and the updates of the latest process of each member of the ring."""
        backend.parts.append(RingPart(stream, spec))
        backend.loads.append(self)
        stream.listen(StartedConverged, self._converge)
        world.boot_observers.append(self._on_boot)
        world.schedule.at(world.now + SAMPLE_INTERVAL, self.sample_ring)

    def _on_boot(self, host: Host) -> None:
        name = host.name
        if name.endswith(TWIN_MARK) or not is_in_ring(self._spec, name):
            return
        settings, length = self._settings_of(name), self._spec.name_length or len(name)
        command = StartHeartbeats(
            key=-1 - self._nodes.numbering.numbers[name],
            size=settings.entry_bytes(length),
            tombstone_size=settings.tombstone_bytes(length),
            period=settings.heartbeat_period,
            delay=self._first_delay(host, settings.heartbeat_period),
        )
        host.give(command)
        self._registered[name] = host.address, serf_node(host.core).updates

    def _first_delay(self, host: Host, period: float) -> float:
        """Return the time from a node's start to its first heartbeat.

        After a crash, a node with the same address finds its entry correct, and does not write it.
        Source: grafana/dskit, ring/lifecycler.go, initRing.
        """
        if self._spec.start != "empty" and not self._world.now and host.boots == 1:
            return self._rng.random() * period
        address, before = self._registered.get(host.name, (None, None))
        return period if address == host.address and before and before.heartbeats else 0.0

    def _settings_of(self, name: str) -> RingSettings:
        return ring_settings(self._cores.settings_of(name).values)

    def _converge(self, event: StartedConverged) -> None:
        """Give each node of a cluster that starts converged the last heartbeat of all others."""
        hosts = [self._world.hosts[name] for name in event.nodes]
        entries = LoadUpdates(tuple(update for host in hosts for update in _last_heartbeat(host)))
        for host in hosts:
            host.give(entries)
        self._take_sample()

    def sample_ring(self) -> None:
        world = self._world
        if world.jump is not None:
            world.jump.polls.append(self.sample_ring)
            return
        self._take_sample()
        world.schedule.at(math.floor(world.now) + SAMPLE_INTERVAL, self.sample_ring)

    def _take_sample(self) -> None:
        timeout, fresh_for = self._settings.heartbeat_timeout, self._settings.fresh_for
        running = self._nodes.with_life("running")
        observers: dict[tuple[int, int], int] = defaultdict(int)
        oldest_age = 0.0
        for name in running:
            host = self._world.hosts.get(name)
            if host is None or not host.is_running or not (updates := serf_node(host.core).updates):
                continue
            now, listed, unhealthy = host.clock_time, 0, 0
            for key, update in updates.held.items():
                if key < 0 and not update.version & 1:
                    listed |= (bit := 1 << -1 - key)
                    if (age := now - update.version // 2) >= timeout:
                        unhealthy |= bit
                    elif age > oldest_age:
                        oldest_age = age
            observers[listed, unhealthy] |= 1 << self._nodes.numbering.numbers[name]
        views = [RingView(nodes, *entries) for entries, nodes in observers.items()]
        stale = (view.listed & ~running.bits != view.unhealthy for view in views)
        self._is_steady = oldest_age <= fresh_for and not any(stale)
        self._emit(RingSampled(self._world.now, self._settings, views, oldest_age))

    # --- idle time --------------------------------------------------------------------------------

    def obstacle(self, nodes: Mapping[Host, SerfNode]) -> str:
        """Refuse a jump until the ring has been steady for long enough to know its traffic."""
        if not (self._is_steady and nodes):
            self.interrupt()
            return BUSY
        now = self._world.now
        sums = [sum(getattr(host.traffic, name) for host in nodes) for name in _COUNTERS]
        since, before = self._measured_from = self._measured_from or (now, sums)
        if now - since < STEADY_PERIODS * self._settings.heartbeat_period:
            return BUSY
        seconds = (now - since) * len(nodes)
        self._rates = [(total - was) / seconds for total, was in zip(sums, before, strict=True)]
        return ""

    def interrupt(self) -> None:
        self._measured_from = None

    def freeze(self, nodes: Mapping[Host, SerfNode]) -> Iterator[Increment]:
        """Yield the mean packets of a node, which include its probes."""
        for host in nodes:
            for counter, rate in zip(_COUNTERS, self._rates, strict=True):
                yield Increment(host, self._world.now + 1.0, 1.0, counter, rate)

    def thaw(self) -> None:
        """Give each node the heartbeats that it would have received during a jump."""
        self.interrupt()
        hosts = [host for host in self._world.hosts.values() if host.is_running]
        entries = {
            serf_node(host.core).swim.own.name: update
            for host in hosts
            for update in _last_heartbeat(host)
        }
        for host in hosts:
            peers = (peer.name for peer in serf_node(host.core).swim.table if peer.is_live)
            host.give(LoadUpdates(tuple(entries[name] for name in peers if name in entries)))


def _last_heartbeat(host: Host) -> Iterator[Update]:
    """Yield the heartbeat that precedes a node's next one, if the node is in the ring."""
    updates = serf_node(host.core).updates
    if updates is not None and (entry := updates.heartbeats):
        wait = host.due(HeartbeatTick()) - host.world_time(host.clock_time)
        yield Update(entry.key, entry_version(host.clock_time + wait - entry.period), entry.size)

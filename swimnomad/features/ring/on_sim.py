"""Makes simulated nodes gossip dskit's hash ring, and samples their copies of it."""

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from swimnomad.features.ring.facts import SAMPLE_INTERVAL, RingSampled, RingView
from swimnomad.features.ring.keys import has_ring
from swimnomad.features.ring.rest import RingPart
from swimnomad.features.ring.settings import ring_settings
from swimnomad.features.ring.sim_entries import SimEntries
from swimnomad.protocol.serf.inputs import LoadUpdates, Update
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.timers import HeartbeatTick
from swimnomad.protocol.serf.updates import Updates, entry_version
from swimnomad.scenario.backends.shared.feature_parts import FeaturePart
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.backends.sim.operations import run_until
from swimnomad.scenario.facts.events import StartedConverged
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.scenario.steps.base.backend import ability
from swimnomad.sim.cores import serf_node
from swimnomad.sim.host import Host
from swimnomad.sim.idle import BUSY
from swimnomad.sim.idle_traffic import IdleLoad, Increment

STEADY_PERIODS = 12
"""The heartbeat periods over which the traffic of an idle ring is measured, before a jump.
With four, the estimate for six nodes was up to 9% off."""
_COUNTERS = ("datagrams_sent", "datagram_bytes_sent", "update_bytes_sent")


class SimRing(FeaturePart[SimBackend], IdleLoad):
    """The ring of a cluster that has not booted any node yet."""

    replaces_packets = True

    @classmethod
    def is_needed(cls, cluster: ScenarioCluster) -> bool:
        return has_ring(cluster)

    def __init__(self, backend: SimBackend) -> None:
        super().__init__(backend)
        world, spec, stream = backend.world, backend.spec, backend.stream
        self._world = world
        self._emit, self._nodes = stream.emit, stream.facts.nodes
        self._settings = ring_settings(spec.agent_values)
        self.entries = SimEntries(backend)
        self._is_steady = False
        """Whether only the entries of running nodes were healthy in the last sample, and fresh."""
        self._measured_from: tuple[float, list[int]] | None = None
        """The time since which the cluster has been idle, and the sums of `_COUNTERS` then."""
        self._rates: list[float] = []
        backend.parts.append(RingPart(stream, spec))
        backend.loads.append(self)
        stream.listen(StartedConverged, self._converge)
        world.schedule.at(world.now + SAMPLE_INTERVAL, self.sample_ring)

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
        running = self._nodes.with_life("running")
        observers: dict[tuple[int, ...], int] = defaultdict(int)
        oldest_age = 0.0
        for name in running:
            host = self._world.hosts.get(name)
            if host is not None and host.is_running and (updates := serf_node(host.core).updates):
                copy, age = self._copy_of(host, updates)
                observers[copy] |= 1 << self._nodes.numbering.numbers[name]
                oldest_age = max(oldest_age, age)
        views = [RingView(nodes, *entries) for entries, nodes in observers.items()]
        stale = (view.listed & ~running.bits != view.unhealthy for view in views)
        is_changing = self.entries.pending or any(stale)
        self._is_steady = oldest_age <= self._settings.fresh_for and not is_changing
        self._emit(RingSampled(self._world.now, self._settings, views, oldest_age))

    def _copy_of(self, host: Host, updates: Updates) -> tuple[tuple[int, ...], float]:
        """Return the entries of a node's `RingView`, and the age of its oldest healthy one."""
        entries, timeout, now = self.entries, self._settings.heartbeat_timeout, host.clock_time
        held, changes = updates.held, entries.changes
        listed, unhealthy, oldest_age = 0, list[int](), 0.0
        states = {"JOINING": 0, "ACTIVE": 0, "LEAVING": 0}
        for key in entries.keys.values():
            if (update := held.get(key)) is None or update.version & 1:
                continue
            listed |= (bit := 1 << -1 - key)
            if (age := now - update.version // 2) >= timeout:
                unhealthy.append(key)
            elif age > oldest_age:
                oldest_age = age
            if key in changes:
                states[entries.state_of(update)] |= bit
        if unhealthy:
            entries.forget_unhealthy(host, unhealthy, listed.bit_count())
        bits = sum(1 << -1 - key for key in unhealthy)
        return (listed, bits, states["JOINING"], states["LEAVING"]), oldest_age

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


class RingBackend(SimBackend):
    """Lets the ring take part in the restart and the leave of a node."""

    @classmethod
    def is_needed(cls, cluster: ScenarioCluster) -> bool:
        return has_ring(cluster)

    async def restart(
        self,
        name: str,
        settings: NodeSettings,
        *,
        same_data: bool,
        new_address: bool,
        join: Sequence[str],
    ) -> None:
        if not same_data:
            ability(self, SimRing).entries.empty_disk(name)
        await super().restart(
            name, settings, same_data=same_data, new_address=new_address, join=join
        )

    async def _leave(self, names: Sequence[str], deadline: float) -> None:
        entries = ability(self, SimRing).entries
        ingesters = [name for name in names if name in entries.keys]
        await run_until(min(self.now + entries.start_leaving(ingesters), deadline))
        entries.end_leaving(ingesters)
        if self.now < deadline:
            await super()._leave([name for name in names if self.host(name).is_running], deadline)


def _last_heartbeat(host: Host) -> Iterator[Update]:
    """Yield the heartbeat that precedes a node's next one, if the node is in the ring."""
    updates = serf_node(host.core).updates
    if updates is not None and (entry := updates.heartbeats):
        wait = host.due(HeartbeatTick()) - host.world_time(host.clock_time)
        yield Update(entry.key, entry_version(host.clock_time + wait - entry.period), entry.size)

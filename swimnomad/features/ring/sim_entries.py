"""The ring entries of the nodes of the exact simulator.

A heartbeat has only a timestamp. Its state is the one that its owner had at that time, so a copy of
the ring lags behind the owner just as a real one does.
"""

import math
import random
from collections.abc import Callable, Sequence

from swimnomad.base.names import Address
from swimnomad.features.ring.entries import Entries, Entry, State
from swimnomad.features.ring.facts import SAMPLE_INTERVAL
from swimnomad.features.ring.keys import is_selected
from swimnomad.features.ring.settings import RingSettings, entry_bytes, ring_settings
from swimnomad.protocol.serf.inputs import SendUpdate, StartHeartbeats, Update
from swimnomad.protocol.serf.timers import HeartbeatTick
from swimnomad.protocol.serf.updates import Updates, entry_version
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.backends.sim.node_cores import TWIN_MARK
from swimnomad.sim.cores import serf_node
from swimnomad.sim.host import Host


class SimEntries(Entries):
    """The entries of a cluster that has not booted any node yet.

    Attributes:
        keys: The key of each ingester's entry.
        changes: For each key that was ever not `ACTIVE`, its states with their first timestamps.
    """

    def __init__(self, backend: SimBackend) -> None:
        rng = random.Random(f"{backend.world.seed}/ring")
        super().__init__(backend, backend.stream, backend.spec, rng)
        self._backend, self._world, self._hosts = backend, backend.world, backend.world.hosts
        self.keys: dict[str, int] = {}
        self.changes: dict[int, list[tuple[int, State]]] = {}
        self._world.boot_observers.append(self._on_boot)

    def state_of(self, update: Update) -> State:
        """Return the state that a heartbeat has."""
        timestamp, changes = update.version // 2, self.changes.get(update.key, ())
        return next((state for since, state in reversed(changes) if since <= timestamp), "ACTIVE")

    def settings_of(self, name: str) -> RingSettings:
        return ring_settings(self._backend.cores.settings_of(name).values)

    def forget_unhealthy(self, host: Host, unhealthy: Sequence[int], listed: int) -> None:
        """Let an ingester remove some entries, if its loop for that runs in the present second.

        Source: grafana/loki v3.7.11, pkg/ingester/ingester.go, setupAutoForget.
        """
        name, now = host.name, host.clock_time
        if name not in self.keys or not (entry := _updates(host).heartbeats):
            return
        is_due = host.due(HeartbeatTick()) - self._world.now <= SAMPLE_INTERVAL
        # It does not if it seems to be partitioned from all others.
        is_isolated = entry.key in unhealthy or len(unhealthy) == listed - 1
        if is_due and not is_isolated and self.settings_of(name).autoforget_unhealthy:
            size = entry_bytes(self._name_length(name), 0)
            for key in unhealthy:
                host.give(SendUpdate(Update(key, entry_version(now, has_left=True), size)))

    def _on_boot(self, host: Host) -> None:
        name, spec, world = host.name, self._spec, self._world
        if name.endswith(TWIN_MARK):
            return
        if self._ring_keys.other_rings:
            _updates(host).on_fetched = host.traffic.count_updates
        key = -1 - self._nodes.numbering.numbers[name]
        was_running = spec.start != "empty" and not world.now and host.boots == 1
        if not is_selected(spec, self._ring_keys.ring, self._nodes, name):
            self._join_other_ring(host, key, was_running=was_running)
            return
        self.keys[name] = key
        if was_running:
            settings = self.settings_of(name)
            self._send_heartbeats(name, settings, self._rng.random() * settings.heartbeat_period)
            self.note_registered(name)
        else:
            self.start_up(name)

    def _join_other_ring(self, host: Host, key: int, *, was_running: bool) -> None:
        length = self._name_length(host.name)
        for target, ring in self._ring_keys.other_rings.items():
            if is_selected(self._spec, (target,), self._nodes, host.name):
                sizes = entry_bytes(length, ring.num_tokens), entry_bytes(length, 0)
                delay = self._rng.random() * ring.heartbeat_period * was_running
                host.give(StartHeartbeats(key, *sizes, ring.heartbeat_period, delay))
                return

    def _name_length(self, name: str) -> int:
        return self._spec.name_length or len(name)

    def _schedule(self, time: float, action: Callable[[], None]) -> None:
        self._world.schedule.at(time, action)

    def _process_of(self, name: str) -> int | None:
        host = self._hosts[name]
        return host.boots if host.is_running else None

    def _is_paused(self, name: str) -> bool:
        return self._hosts[name].is_paused

    def _is_joining(self, name: str, since: float) -> bool:
        cluster = self._backend.cluster
        return name in cluster.unjoined and self._world.now < since + cluster.join_retry

    def _address_of(self, name: str) -> Address:
        return self._hosts[name].address

    def _time_of(self, name: str) -> float:
        return self._hosts[name].clock_time

    def _own_entry(self, name: str) -> Entry | None:
        if (held := _updates(self._hosts[name]).held.get(self.keys[name])) is None:
            return None
        return Entry(held.version // 2, None if held.version & 1 else self.state_of(held))

    def _has_heartbeats(self, name: str) -> bool:
        return _updates(self._hosts[name]).heartbeats is not None

    def _send_heartbeats(self, name: str, settings: RingSettings, delay: float) -> None:
        length, period = self._name_length(name), settings.heartbeat_period
        sizes = entry_bytes(length, settings.num_tokens), settings.tombstone_bytes(length)
        self._hosts[name].give(StartHeartbeats(self.keys[name], *sizes, period, delay))

    def _send_state(self, name: str, state: State) -> None:
        host = self._hosts[name]
        entry, now = _updates(host).heartbeats, host.clock_time
        assert entry is not None
        if state != "ACTIVE" or entry.key in self.changes:
            self.changes.setdefault(entry.key, []).append((math.floor(now), state))
        host.give(SendUpdate(Update(entry.key, entry_version(now), entry.size)))


def _updates(host: Host) -> Updates:
    updates = serf_node(host.core).updates
    assert updates is not None
    return updates

"""The life cycle of the ring entries of simulated nodes, as dskit's lifecycler drives it.

A heartbeat has only a timestamp. Its state is the one that its owner had at that time, so a copy of
the ring lags behind the owner just as a real one does.

Source: grafana/dskit, ring/lifecycler.go, initRing, loop and stopping; grafana/loki v3.7.11,
pkg/ingester/ingester.go, setupAutoForget.
"""

import math
import random
from collections.abc import Callable, Sequence
from functools import partial
from typing import Literal

from swimnomad.base.names import Address
from swimnomad.features.ring.facts import SAMPLE_INTERVAL, IngesterChanged, ReplayAssumed, Ring
from swimnomad.features.ring.keys import RingKeys, is_selected
from swimnomad.features.ring.settings import Request, RingSettings, entry_bytes, ring_settings
from swimnomad.protocol.serf.inputs import SendUpdate, StartHeartbeats, Update
from swimnomad.protocol.serf.timers import HeartbeatTick
from swimnomad.protocol.serf.updates import Updates, entry_version
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.backends.sim.node_cores import TWIN_MARK
from swimnomad.scenario.backends.sim.operations import run_until
from swimnomad.sim.cores import serf_node
from swimnomad.sim.host import Host

State = Literal["JOINING", "ACTIVE", "LEAVING"]
JOIN_POLL = 0.05
"""Seconds between two checks whether a node has joined, and so has a copy of the ring."""
REDIAL_DELAY, REDIAL_FACTOR, REDIAL_JITTER = 1.0, 1.6, 0.2
"""The backoff of a gRPC client. Source: grpc/grpc, doc/connection-backoff.md."""


class SimEntries:
    """The entries of a cluster that has not booted any node yet.

    Attributes:
        keys: The key of each ingester's entry.
        changes: For each key that was ever not `ACTIVE`, its states with their first timestamps.
        pending: The number of actions that are scheduled.
    """

    def __init__(self, backend: SimBackend) -> None:
        self._backend, self._world, self._spec = backend, backend.world, backend.spec
        self._nodes, self._ring_keys = backend.facts.nodes, backend.spec.of(RingKeys)
        ingesters = backend.spec.definition.ingesters
        assert ingesters is not None
        self._ingesters = ingesters
        self._rng = random.Random(f"{self._world.seed}/ring")
        self.keys: dict[str, int] = {}
        self.changes: dict[int, list[tuple[int, State]]] = {}
        self.pending = 0
        self._addresses: dict[str, Address] = {}
        self._replays: dict[str, float] = {}
        self._with_tokens: set[str] = set()
        """The ingesters whose data has a file with their tokens."""
        self._emptied: set[str] = set()
        self._world.boot_observers.append(self._on_boot)
        backend.stream.listen(ReplayAssumed, self._on_replay)

    def state_of(self, update: Update) -> State:
        """Return the state that a heartbeat has."""
        timestamp, changes = update.version // 2, self.changes.get(update.key, ())
        return next((state for since, state in reversed(changes) if since <= timestamp), "ACTIVE")

    def settings_of(self, name: str) -> RingSettings:
        """Return the settings of a node's latest start."""
        return ring_settings(self._backend.cores.settings_of(name).values)

    def empty_disk(self, name: str) -> None:
        """Note that a node is about to restart without its data."""
        self._with_tokens.discard(name)
        self._emptied.add(name)

    # --- starting ---------------------------------------------------------------------------------

    def _on_replay(self, event: ReplayAssumed) -> None:
        self._replays |= dict.fromkeys(event.nodes, event.seconds)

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
        self.keys[name], settings = key, self.settings_of(name)
        if was_running:
            self._start_heartbeats(host, settings, self._rng.random() * settings.heartbeat_period)
            return
        has_log = host.boots > 1 and name not in self._emptied
        self._emptied.discard(name)
        replay = max(self._ring_keys.replay_time, self._replays.pop(name, 0.0)) * has_log
        self._set_serving(name, ())
        self._after(replay, host, partial(self._register, host, settings, world.now))

    def _join_other_ring(self, host: Host, key: int, *, was_running: bool) -> None:
        length = self._name_length(host)
        for target, ring in self._ring_keys.other_rings.items():
            if is_selected(self._spec, (target,), self._nodes, host.name):
                sizes = entry_bytes(length, ring.num_tokens), entry_bytes(length, 0)
                delay = self._rng.random() * ring.heartbeat_period * was_running
                host.give(StartHeartbeats(key, *sizes, ring.heartbeat_period, delay))
                return

    def _register(self, host: Host, settings: RingSettings, booted: float) -> None:
        """Continue with the entry that the node finds in its copy of the ring, or add one."""
        name, cluster, now = host.name, self._backend.cluster, self._world.now
        if name in cluster.unjoined and now < booted + cluster.join_retry:
            self._after(JOIN_POLL, host, partial(self._register, host, settings, booted))
            return
        found = _updates(host).held.get(self.keys[name])
        state = self.state_of(found) if found and not found.version & 1 else None
        is_same_address = self._addresses.get(name) == host.address
        redial = self._redial_time(now - self._nodes.ended.get(name, now)) * is_same_address
        self._after(redial, host, partial(self._set_serving, name, None))
        if state == "ACTIVE" and is_same_address:  # dskit finds nothing to change.
            self._start_heartbeats(host, settings, settings.heartbeat_period)
        elif state in ("ACTIVE", "LEAVING") or (state is None and name in self._with_tokens):
            self._enter(host, settings, "ACTIVE")
        else:
            first: State = "JOINING" if settings.observe_period else "ACTIVE"
            self._after(settings.join_after, host, partial(self._enter, host, settings, first))

    def _redial_time(self, downtime: float) -> float:
        """Return for how long the last client still backs off from a node that has returned."""
        delay = min(REDIAL_DELAY + (REDIAL_FACTOR - 1) * downtime, self._ingesters.redial_time)
        return delay * self._rng.uniform(0.5, 1 + REDIAL_JITTER)

    def _enter(self, host: Host, settings: RingSettings, state: State) -> None:
        self._start_heartbeats(host, settings, settings.heartbeat_period)
        self._write(host, state)
        if state == "JOINING":
            self._after(settings.observe_period, host, partial(self._write, host, "ACTIVE"))

    def _start_heartbeats(self, host: Host, settings: RingSettings, delay: float) -> None:
        name, length = host.name, self._name_length(host)
        sizes = entry_bytes(length, settings.num_tokens), settings.tombstone_bytes(length)
        host.give(StartHeartbeats(self.keys[name], *sizes, settings.heartbeat_period, delay))
        self._addresses[name] = host.address
        if settings.tokens_file_path:
            self._with_tokens.add(name)

    def _write(self, host: Host, state: State) -> None:
        """Gossip a new state, in a later second than the entry's previous change."""
        updates, now = _updates(host), host.clock_time
        if (entry := updates.heartbeats) is None:
            return
        if (held := updates.held.get(entry.key)) and held.version >= entry_version(now):
            self._after(math.floor(now) + 1.001 - now, host, partial(self._write, host, state))
            return
        if state != "ACTIVE" or entry.key in self.changes:
            self.changes.setdefault(entry.key, []).append((math.floor(now), state))
        host.give(SendUpdate(Update(entry.key, entry_version(now), entry.size)))

    # --- stopping ---------------------------------------------------------------------------------

    async def shut_down(self, names: Sequence[str], deadline: float) -> None:
        """Keep the ingesters among some nodes `LEAVING` until they may leave the pool."""
        hosts = [self._world.hosts[name] for name in names if name in self.keys]
        waits = [
            self._ring_keys.flush_time + self.settings_of(one.name).final_sleep for one in hosts
        ]
        is_read = self._ingesters.are_read_while_leaving
        for host in hosts:
            held = _updates(host).held.get(self.keys[host.name])
            if held and host.name not in self._backend.facts.of(Ring).serves:
                self._set_serving(host.name, ("reads",) if is_read else ())
            if held and self.state_of(held) == "ACTIVE":
                self._write(host, "LEAVING")
        await run_until(min(self._world.now + max(waits, default=0.0), deadline))
        for host in hosts:
            self._set_serving(host.name, None)

    def forget_unhealthy(self, host: Host, unhealthy: Sequence[int], listed: int) -> None:
        """Let an ingester remove some entries, if its loop for that runs in the present second."""
        name, now = host.name, host.clock_time
        if name not in self.keys or not (entry := _updates(host).heartbeats):
            return
        is_due = host.due(HeartbeatTick()) - self._world.now <= SAMPLE_INTERVAL
        # It does not if it seems to be partitioned from all others.
        is_isolated = entry.key in unhealthy or len(unhealthy) == listed - 1
        if is_due and not is_isolated and self.settings_of(name).autoforget_unhealthy:
            size = entry_bytes(self._name_length(host), 0)
            for key in unhealthy:
                host.give(SendUpdate(Update(key, entry_version(now, has_left=True), size)))

    # --- helpers ----------------------------------------------------------------------------------

    def _name_length(self, host: Host) -> int:
        return self._spec.name_length or len(host.name)

    def _set_serving(self, name: str, requests: tuple[Request, ...] | None) -> None:
        self._backend.stream.emit(IngesterChanged(self._world.now, name, requests))

    def _after(self, seconds: float, host: Host, action: Callable[[], None]) -> None:
        """Schedule an action of a node's present process."""
        self.pending += 1
        self._world.schedule.at(self._world.now + seconds, self._act, host, host.boots, action)

    def _act(self, host: Host, boot: int, action: Callable[[], None]) -> None:
        self.pending -= 1
        if host.is_running and host.boots == boot:
            if host.is_paused:
                self._after(JOIN_POLL * 10, host, action)
            else:
                action()


def _updates(host: Host) -> Updates:
    updates = serf_node(host.core).updates
    assert updates is not None
    return updates

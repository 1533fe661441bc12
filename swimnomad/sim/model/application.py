"""What the application of a modelled pool does: its updates, its hash ring and its rejoins."""

from bisect import bisect_left
from collections.abc import Sequence
from typing import Literal

import numpy as np

from swimnomad.sim.model.arrays import Ints, where
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.loops import kinds, layout
from swimnomad.sim.model.loops.holdings import holding, update_of
from swimnomad.sim.model.loops.updates import schedule_tick


class ModelApplication:
    """The application on all members of a cluster. Create it before any member starts."""

    def __init__(self, cluster: ModelCluster) -> None:
        self._cluster, self._tables, self._state = cluster, cluster.tables, cluster.state
        self._settings, self._streams = cluster.tables.pool.settings, 0
        self._ring_members: list[int] = []
        self._ring_keys: list[int] = []
        if not self._settings.has_serf:
            cluster.command(kinds.OPEN_UPDATES, [0])

    def set_delay_bins(self, bins: Sequence[float]) -> None:
        """Set the ascending values to which the delays of deliveries are rounded up."""
        self._settings.delay_bin_count = len(bins)
        self._tables.allocate("delay_bins", len(bins))[:] = bins

    def add_key(self) -> int:
        """Return a new key for updates."""
        self._tables.reserve_keys(self._state.key_count + 1)
        self._state.key_count += 1
        return self._state.key_count - 1

    def add_stream(self) -> int:
        """Return the number of a new stream, whose deliveries are counted apart."""
        known, bins = self._streams, self._settings.delay_bin_count
        self._streams += 1
        self._tables.extend("missing", self._streams, known)
        for table in ("delays", "abandoned"):
            self._tables.extend(table, self._streams * bins, known * bins)
        return known

    def send(
        self, member: int, stream: int, key: int, size: int, savings: tuple[float, float]
    ) -> None:
        """Send an update. On Serf, `size` and `savings` are as in `ModelCluster.send_event`."""
        self._state.update_stream, self._state.event_savings[:] = stream, savings
        self._cluster.command(kinds.SEND_UPDATE, [member], size, key)

    def set_state_factor(self, factor: float) -> None:
        """Set the factor by which compression changes the size of the updates in a push/pull."""
        self._settings.stream_expansion = factor

    def missing(self, stream: int) -> int:
        """Return the number of deliveries that are still expected."""
        return int(self._tables["missing"][stream])

    def take_delays(self, stream: int, table: Literal["delays", "abandoned"]) -> dict[float, int]:
        """Return what a table of `Pool` has counted for each delay since the previous call."""
        bins = self._settings.delay_bin_count
        counts = self._tables[table][stream * bins : (stream + 1) * bins]
        used = where(counts)
        delays = self._tables["delay_bins"][used].tolist()
        taken = dict(zip(delays, counts[used].tolist(), strict=True))
        counts[used] = 0
        return taken

    # --- the ring and the rejoins -----------------------------------------------------------------

    def set_heartbeats(self, period: float, entry_bytes: int, tombstone_bytes: int) -> None:
        """Describe the heartbeats of all members of the ring; see `StartHeartbeats`."""
        settings = self._settings
        settings.heartbeat_period = period
        settings.entry_bytes, settings.tombstone_bytes = entry_bytes, tombstone_bytes

    def start_rejoins(self, interval: float, rng: np.random.Generator) -> None:
        """Make each member join all seeds at this interval. Running ones get a random phase."""
        self._settings.rejoin_interval = interval
        for member in range(self._state.count):
            schedule_tick(self._tables.pool, member, kinds.REJOIN_SEEDS, rng.random() * interval)
            self._tables.reserve_events()

    def set_seed(self, member: int, *, is_seed: bool) -> None:
        """Say whether the others rejoin a member, before it first starts."""
        self._tables.pool.carriers[member].is_seed = is_seed

    def set_in_ring(self, member: int, *, is_in_ring: bool) -> None:
        """Say whether a member has an entry in the ring, before it first starts."""
        key = self.add_key() if is_in_ring else layout.NO_KEY
        self._tables.pool.carriers[member].ring_key = key
        if is_in_ring:
            self._ring_members.append(member)
            self._ring_keys.append(key)

    def converge_ring(self, rng: np.random.Generator) -> None:
        """Start the ring of a pool that has long been running, with its last heartbeats."""
        tables, state, settings = self._tables, self._state, self._settings
        if not (count := len(self._ring_keys)):
            return
        order, phases = (
            rng.permutation(count),
            np.sort(rng.random(count)) * settings.heartbeat_period,
        )
        keys, values = np.array(self._ring_keys)[order], 2 * np.arange(1, count + 1)
        state.update_count = count
        tables.reserve()
        updates = tables["updates"][1 : count + 1]
        updates["time"], updates["key"] = phases - settings.heartbeat_period, keys
        updates["size"], updates["stream"] = settings.entry_bytes, layout.NO_STREAM
        tables["newest"][keys] = tables.held[: state.count, keys] = values
        tables["carriers"]["held_bytes"][: state.count] = count * settings.entry_bytes
        for place, phase in zip(order.tolist(), phases.tolist(), strict=True):
            self.start_heartbeats(self._ring_members[place], phase)

    def start_heartbeats(self, member: int, delay: float) -> None:
        """Make a member of the ring gossip its entry after a delay, and then in each period."""
        self._tables.pool.carriers[member].has_heartbeats = True
        schedule_tick(self._tables.pool, member, kinds.HEARTBEAT, self._state.now + delay)
        self._tables.reserve_events()

    def send_entry(self, member: int, state: int) -> None:
        """Make a member gossip its entry with a state, which its later heartbeats also have."""
        self._tables.pool.carriers[member].ring_state = state
        self._cluster.command(kinds.SEND_ENTRY, [member])

    def own_entry(self, member: int) -> int:
        """Return the value that a member of the ring holds for its own entry, or 0."""
        pool = self._tables.pool
        return pool.held[holding(pool, member, pool.carriers[member].ring_key)]

    def ring_entries(self, observers: Ints) -> tuple[Ints, Ints]:
        """Return the members of the ring, and the value that each observer holds for each."""
        held = self._tables.held[:, : self._state.key_count]
        if len(self._ring_keys) < self._state.key_count:
            held = held[:, self._ring_keys]
        return np.array(self._ring_members, int), held[observers]

    def update_of(self, value: int) -> layout.Update:
        """Return the update with a value."""
        return update_of(self._tables.pool, value)

    def states_of(self, values: Ints) -> Ints:
        """Return the states of the ring entries with some values."""
        states: Ints = self._tables["updates"]["state"][values >> 1]
        return states

    def first_value_from(self, time: float) -> int:
        """Return a value that only the updates from this time on reach."""
        times = self._tables["updates"]["time"][1 : self._state.update_count + 1]
        return 2 * (bisect_left(times, time) + 1)

"""Drives the application of a modelled pool, and emits its deliveries and its ring."""

import math
import random
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field

import numpy as np

from swimnomad.products.ring import ring_settings
from swimnomad.protocol.swim.datagrams import USER_PREFIX
from swimnomad.protocol.wire import lzw
from swimnomad.protocol.wire.compound import PART_OVERHEAD_BYTES
from swimnomad.protocol.wire.serf_bodies import UserEvent
from swimnomad.protocol.wire.serf_messages import encode_serf
from swimnomad.scenario.backends.model.nodes import NodeArrays
from swimnomad.scenario.backends.model.user_events import RECENT_MAX, event_savings
from swimnomad.scenario.facts.nodes import NodeAdded
from swimnomad.scenario.facts.ring import SAMPLE_INTERVAL, RingSampled, RingView
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.facts.updates import COUNT_INTERVAL, UpdatesCounted, delay_bins
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.payloads import STREAM_EVENT
from swimnomad.scenario.steps.base.agenda import EPSILON
from swimnomad.scenario.steps.base.backend import Backend
from swimnomad.sim.model.application import ModelApplication
from swimnomad.sim.model.arrays import Ints, where
from swimnomad.sim.model.cluster import ModelCluster

_SAMPLE_EVENTS = 128
"""Enough user events to fill LZW's dictionary, as those in a push/pull do."""


@dataclass(eq=False)
class _Stream:
    """The updates of one step."""

    number: int
    savings: tuple[float, float] = (0.0, 0.0)
    """What compression saves of one of its user events on Serf; see `ModelCluster.send_event`."""
    sent: int = 0
    last_sent: float = 0.0
    keys: dict[int, int] = field(default_factory=dict)
    """The model's key for each of the step's keys."""


class ModelUpdates:
    """The application of one run. `on_count` is called whenever its updates are reported."""

    def __init__(
        self,
        backend: Backend,
        cluster: ModelCluster,
        spec: ScenarioCluster,
        nodes: NodeArrays,
        stream: EventStream,
        on_count: Callable[[], None],
    ) -> None:
        self._backend, self._cluster, self._spec, self._nodes = backend, cluster, spec, nodes
        self._emit, self._on_count = stream.emit, on_count
        self._application = ModelApplication(cluster, delay_bins())
        self._streams: dict[str, _Stream] = {}
        self._is_due = False
        self._ring = ring_settings(spec.agent_values)
        if spec.has_ring or spec.rejoin_interval:
            stream.listen(NodeAdded, lambda added: self._add_member(added.node))

    async def open(self, seed: int) -> None:
        """Start the ring and the rejoins of the initial nodes, of which all or none are running."""
        spec, ring, names = self._spec, self._ring, self._nodes.names
        if not (spec.has_ring or spec.rejoin_interval):
            return
        length = spec.name_length or len(names[len(names) // 2])
        sizes = ring.entry_bytes(length), ring.tombstone_bytes(length)
        self._application.set_heartbeats(ring.heartbeat_period, *sizes)
        self._application.set_rejoins(spec.rejoin_interval)
        for name in names:
            self._add_member(name)
        if self._cluster.state.count:
            self._application.converge(np.random.default_rng(seed))
        if spec.has_ring:  # At once, because a step at 0 s can already break the quorum.
            await self._sample_ring()

    def _add_member(self, name: str) -> None:
        spec = self._spec
        self._application.add_member(
            self._nodes.number_of(name),
            is_in_ring=spec.has_ring and spec.selects(spec.ring, name),
            is_seed=spec.selects(spec.seeds, name),
        )

    # --- streams of updates -----------------------------------------------------------------------

    def send(self, name: str, place: str, size: int, its_key: int | None) -> None:
        """Make a node send an update; see `Broadcasting`."""
        application, member = self._application, self._nodes.number_of(name)
        if (stream := self._streams.get(place)) is None:
            stream = self._streams[place] = _Stream(application.add_stream())
            if self._spec.definition.serf:
                self._measure_compression(stream, size)
        if its_key is None or (key := stream.keys.get(its_key)) is None:
            key = application.add_key()
        if its_key is not None:
            stream.keys[its_key] = key
        if self._spec.definition.serf:
            ltime = self._cluster.tables.pool.members[member].event_clock
            size = len(self._event(ltime, bytes(size), bytes(16))) + PART_OVERHEAD_BYTES
        application.send(member, stream.number, key, size, stream.savings)
        stream.sent, stream.last_sent = stream.sent + 1, self._cluster.now
        if stream.sent == 1:
            self.report()
        self._report_soon()

    def _event(self, ltime: int, content: bytes, unique: bytes) -> bytes:
        """Return the gossip message of a stream's user event."""
        name, payload = self._spec.definition.user_event(STREAM_EVENT, content, unique)
        return USER_PREFIX + encode_serf(UserEvent(ltime, name, payload, False))

    def _measure_compression(self, stream: _Stream, size: int) -> None:
        """Compress some events like those of a stream. Only their payloads are random."""
        noise, config = random.Random(size).randbytes, self._cluster.config.swim
        events = [self._event(ltime, noise(size), noise(16)) for ltime in range(_SAMPLE_EVENTS)]
        stream.savings = event_savings(events[:RECENT_MAX], config)
        if config.compression:
            state = b"".join(events)
            self._application.set_state_factor(len(lzw.compress(state)) / len(state))

    def report(self) -> None:
        """Emit the progress of every stream."""
        self._cluster.flush()
        for place, stream in self._streams.items():
            counts = stream.sent, stream.last_sent, self._application.missing(stream.number)
            delays = self._application.take_delays(stream.number, "delays")
            abandoned = self._application.take_delays(stream.number, "abandoned")
            self._emit(UpdatesCounted(self._cluster.now, place, *counts, delays, abandoned))
        if self._streams:
            self._on_count()

    def _report_soon(self) -> None:
        async def report() -> None:
            self._is_due = False
            self.report()
            if any(self._application.missing(one.number) for one in self._streams.values()):
                self._report_soon()

        if not self._is_due:
            self._is_due = True
            self._backend.do_at(self._cluster.now + COUNT_INTERVAL, report)

    # --- the ring ---------------------------------------------------------------------------------

    async def _sample_ring(self) -> None:
        now, ring, application = self._cluster.now, self._ring, self._application
        self._cluster.flush()
        observers = where(self._nodes.running & self._cluster.is_running)
        members, held = application.ring_entries(observers)
        is_listed = (held > 0) & (held & 1 == 0)
        # Timestamps are rounded down to whole seconds. An action can run just before it is due.
        due = now + EPSILON
        healthy_from = application.first_value_from(math.floor(due - ring.heartbeat_timeout) + 1)
        is_unhealthy = is_listed & (held < healthy_from)
        healthy = held[is_listed & ~is_unhealthy]
        oldest = math.floor(application.time_of(int(healthy.min()))) if len(healthy) else now
        copies: dict[bytes, list[int]] = defaultdict(list)
        for row, packed in enumerate(np.packbits(np.hstack((is_listed, is_unhealthy)), axis=1)):
            copies[packed.tobytes()].append(row)
        views = [
            RingView(
                self._bits(observers[rows]),
                self._bits(members[is_listed[rows[0]]]),
                self._bits(members[is_unhealthy[rows[0]]]),
            )
            for rows in copies.values()
        ]
        self._emit(RingSampled(now, ring, views, now - oldest))
        self._backend.do_at(math.floor(due) + SAMPLE_INTERVAL, self._sample_ring)

    def _bits(self, members: Ints) -> int:
        mask = self._nodes.none()
        mask[members] = True
        return self._nodes.set_of(mask).bits

"""Sends the updates of `broadcast` steps on the model, and emits their deliveries."""

import random
from dataclasses import dataclass, field

from swimnomad.features.updates.facts import UpdatesCounted, delay_bins
from swimnomad.features.updates.part import UpdatesPart
from swimnomad.protocol.swim.datagrams import USER_PREFIX
from swimnomad.protocol.wire import lzw
from swimnomad.protocol.wire.compound import PART_OVERHEAD_BYTES
from swimnomad.protocol.wire.serf_bodies import UserEvent
from swimnomad.protocol.wire.serf_messages import encode_serf
from swimnomad.scenario.backends.model.backend import ModelBackend
from swimnomad.scenario.backends.model.user_events import RECENT_MAX, event_savings
from swimnomad.scenario.backends.shared.feature_parts import FeaturePart
from swimnomad.scenario.facts.queues import COUNT_INTERVAL
from swimnomad.scenario.spec.payloads import STREAM_EVENT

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


class ModelUpdates(FeaturePart[ModelBackend]):
    """The updates of one run."""

    def __init__(self, backend: ModelBackend) -> None:
        super().__init__(backend)
        self._cluster, self._spec, self._nodes = backend.cluster, backend.spec, backend.nodes
        self._application = backend.application
        self._application.set_delay_bins(delay_bins())
        self._part = UpdatesPart(backend.stream, backend.spec)
        backend.parts.append(self._part)
        self._streams: dict[str, _Stream] = {}
        self._open: dict[str, _Stream] = {}
        """The streams whose last report can be outdated."""
        self._is_due = False

    def send_update(self, name: str, place: str, size: int, its_key: int | None) -> None:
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
        self._open[place] = stream
        if stream.sent == 1:
            self.take_samples()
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

    def take_samples(self) -> None:
        """Emit the progress of the streams that can have made any."""
        self._cluster.flush()
        for place, stream in list(self._open.items()):
            if not (missing := self._application.missing(stream.number)):
                del self._open[place]
            counts = stream.sent, stream.last_sent, missing
            delays = self._application.take_delays(stream.number, "delays")
            abandoned = self._application.take_delays(stream.number, "abandoned")
            self._part.report(UpdatesCounted(self._cluster.now, place, *counts, delays, abandoned))
        if self._streams:
            self._backend.observer.queues.sample()

    def _report_soon(self) -> None:
        async def report() -> None:
            self._is_due = False
            self.take_samples()
            if self._open:
                self._report_soon()

        if not self._is_due:
            self._is_due = True
            self._backend.do_at(self._cluster.now + COUNT_INTERVAL, report)

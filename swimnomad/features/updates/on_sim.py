"""Sends the updates of `broadcast` steps on the simulator, and counts their deliveries."""

import random
from bisect import bisect_left
from collections import Counter
from dataclasses import dataclass, field
from itertools import islice
from typing import NamedTuple

from swimnomad.features.updates.facts import UpdatesCounted, delay_bins
from swimnomad.features.updates.part import UpdatesPart
from swimnomad.protocol.serf.events import UpdateReceived, UserEventReceived
from swimnomad.protocol.serf.inputs import SendUpdate, SendUserEvent, Update
from swimnomad.protocol.swim.effects import Event
from swimnomad.scenario.backends.shared.feature_parts import FeaturePart
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.backends.sim.node_cores import TWIN_MARK
from swimnomad.scenario.facts.queues import COUNT_INTERVAL
from swimnomad.scenario.spec.payloads import STREAM_EVENT


@dataclass(eq=False)
class _Stream:
    """The updates of one step."""

    sent: int = 0
    last_sent: float = 0.0
    missing: Counter[str] = field(default_factory=Counter)
    """The number of updates that each node has yet to receive."""
    delays: Counter[float] = field(default_factory=Counter)
    abandoned: Counter[float] = field(default_factory=Counter)
    """The deliveries since the last report, and those whose peer has stopped since then."""
    keys: dict[int, int] = field(default_factory=dict)
    """The cluster-wide number of each of the step's keys."""


class _Sent(NamedTuple):
    time: float
    stream: _Stream
    number: int
    """Its place among all updates of the run."""
    key: int
    version: int


def _delay_bin(seconds: float) -> float:
    bins = delay_bins()
    return bins[bisect_left(bins, seconds)]


class SimUpdates(FeaturePart[SimBackend]):
    """The updates of one run, from the first that is sent."""

    def __init__(self, backend: SimBackend) -> None:
        super().__init__(backend)
        self._cluster, self._world = backend.cluster, backend.world
        self._product, self._part = (
            backend.spec.definition,
            UpdatesPart(backend.stream, backend.spec),
        )
        backend.parts.append(self._part)
        self._rng = random.Random(f"{self._world.seed}/updates")
        self._streams: dict[str, _Stream] = {}
        self._open: dict[str, _Stream] = {}
        """The streams whose last report can be outdated."""
        self._versions: list[list[_Sent]] = []
        """The updates with each key. The version of one is its index."""
        self._sent: list[_Sent] = []
        self._event_keys: dict[bytes, int] = {}
        """On Serf, the key that stands for each payload."""
        self._held: dict[str, dict[int, int]] = {}
        """For each existing process, the number of versions of each key that it has had."""
        self._first_expected: dict[str, int] = {}
        """For each of those, the number of the first update that was sent after its start."""
        self._is_due = False
        for host in self._world.hosts.values():
            if host.is_running:
                self._on_boot(host.name)
        self._world.boot_observers.append(lambda host: self._on_boot(host.name))
        self._world.exit_observers.append(self._on_exit)
        self._world.observers.append(self._on_event)

    def send_update(self, name: str, place: str, size: int, its_key: int | None) -> None:
        """Make a node send an update; see `Broadcasting`."""
        now, key = self._world.now, len(self._versions)
        stream = self._streams.get(place) or self._streams.setdefault(place, _Stream())
        self._open[place] = stream
        if its_key is not None:
            key = stream.keys.setdefault(its_key, key)
        if key == len(self._versions):
            self._versions.append([])
        version = len(self._versions[key])
        self._sent.append(_Sent(now, stream, len(self._sent), key, version))
        self._versions[key].append(self._sent[-1])
        stream.sent, stream.last_sent = stream.sent + 1, now
        stream.missing.update(self._held.keys())
        self._receive(now, name, key, version, is_sender=True)
        if self._product.serf:
            content, unique = self._rng.randbytes(size), self._rng.randbytes(16)
            event, payload = self._product.user_event(STREAM_EVENT, content, unique)
            self._event_keys[payload] = key
            self._cluster.command(
                name, lambda number: SendUserEvent(number, event, payload), lambda _: None
            )
        else:
            self._cluster.host(name).give(SendUpdate(Update(key, version, size)))
        if stream.sent == 1:
            self.take_samples()

    def take_samples(self) -> None:
        """Emit the progress of the streams that can have made any."""
        for place, stream in list(self._open.items()):
            delays, stream.delays = stream.delays, Counter()
            abandoned, stream.abandoned = stream.abandoned, Counter()
            if not (missing := stream.missing.total()):
                del self._open[place]
            counts = stream.sent, stream.last_sent, missing
            self._part.report(UpdatesCounted(self._world.now, place, *counts, delays, abandoned))
        self._backend.queues.sample()

    def _report_soon(self) -> None:
        def report() -> None:
            self._is_due = False
            self.take_samples()

        if not self._is_due:
            self._is_due = True
            self._world.schedule.at(self._world.now + COUNT_INTERVAL, report)

    def _on_boot(self, name: str) -> None:
        if not name.endswith(TWIN_MARK):
            self._held[name], self._first_expected[name] = {}, len(self._sent)

    def _on_exit(self, name: str) -> None:
        if (held := self._held.pop(name, None)) is None:
            return
        missing = sum(stream.missing.pop(name, 0) for stream in self._open.values())
        lacking = (sent for sent in reversed(self._sent) if held.get(sent.key, 0) <= sent.version)
        for sent in islice(lacking, missing):
            sent.stream.abandoned[_delay_bin(self._world.now - sent.time)] += 1
        self._report_soon()

    def _on_event(self, now: float, node: str, event: Event) -> None:
        if type(event) is UpdateReceived:
            # A packet without a checksum can be corrupted into an update that no node has sent.
            versions = self._versions[event.key] if 0 <= event.key < len(self._versions) else ()
            if event.version < len(versions):
                self._receive(now, node, event.key, event.version)
        elif type(event) is UserEventReceived and event.payload in self._event_keys:
            self._receive(now, node, self._event_keys[event.payload], 0)

    def _receive(
        self, now: float, node: str, key: int, version: int, *, is_sender: bool = False
    ) -> None:
        """Count the deliveries of a version and of the older ones, but not one to its sender."""
        if (held := self._held.get(node)) is None or (first := held.get(key, 0)) > version:
            return
        held[key] = version + 1
        for sent in self._versions[key][first : version + 1]:
            if sent.number >= self._first_expected[node]:
                sent.stream.missing[node] -= 1
                if not (is_sender and sent is self._sent[-1]):
                    sent.stream.delays[_delay_bin(now - sent.time)] += 1
        self._report_soon()

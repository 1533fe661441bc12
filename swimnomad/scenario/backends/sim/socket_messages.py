"""Selects and describes the messages that an application sends through its own sockets.

A message is a UDP packet or one write to a TCP connection. All are shown at first. After that, only
those around a fault or a failure event are, so that a long run still has its interesting parts.
"""

from bisect import bisect_left
from collections import defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from swimnomad.base.faults import Transport
from swimnomad.base.names import Address
from swimnomad.base.redaction import redact_bytes
from swimnomad.base.texts import printable
from swimnomad.base.values import Value
from swimnomad.protocol.cluster_events import ViewChanged
from swimnomad.scenario.facts.events import AppMessage, AppMessagesCaptured
from swimnomad.scenario.facts.faults import FaultLog
from swimnomad.sim.packet_log import PacketLog, SentPacket, Way
from swimnomad.sim.world import GOSSIP_PORT

FIRST_MAX = 4_000
"""Number of messages that are shown from the start of a run."""
SHOWN_MAX = 12_000
"""Maximum number of messages in a record."""
NEAR_SECONDS, NEAR_MAX = 2.0, 100
"""Maximum time and number of messages that are shown on each side of an event."""
EVENTS_MAX = 20
"""Maximum number of suspicions and failure events whose messages have not been selected yet."""
LATEST_MAX = 50
"""Number of messages that the lab lists for a node."""
LOGGED_MAX = 50_000
"""Number of packets in the log from which the application's are only counted."""
HEAD_BYTES = 512
"""Bytes kept of each message. More are kept than shown, so that `redact` sees whole secrets."""
TEXT_MAX = 200
"""Maximum length of a message's text, in characters."""
_TLS_RECORDS = {20: "change cipher spec", 21: "alert", 22: "handshake", 23: "encrypted data"}
"""The content types of RFC 8446, section 5.1."""
_TLS_VERSIONS = (b"\x03\x01", b"\x03\x02", b"\x03\x03")


def is_from_app(source: Address, to: Address) -> bool:
    """Return whether a packet belongs to an application, which cannot bind the gossip port."""
    return source.port != GOSSIP_PORT or to.port != GOSSIP_PORT


def describe_content(head: bytes, way: Way) -> str:
    """Return the start of a message as printable text, with secrets masked."""
    if way != "datagram":
        if not head:
            return "(connection attempt)" if way == "request" else "(connection refused)"
        if head[0] in _TLS_RECORDS and head[1:3] in _TLS_VERSIONS:
            return f"(TLS {_TLS_RECORDS[head[0]]})"
    # Escape invalid bytes only after redacting, because a backslash would end a secret.
    masked = redact_bytes(head, of_program=True)
    text = printable(masked.decode(errors="backslashreplace")[: TEXT_MAX + 1])
    return text if len(text) <= TEXT_MAX else text[: TEXT_MAX - 1] + "…"


class SocketLog(PacketLog):
    """A packet log that stays small, however much an application sends.

    Attributes:
        sizes: The original size in bytes of each truncated message, by its number.
        overflow: The number of messages that did not fit.
        overflow_span: The send times of the first and the last of those.
    """

    def __init__(self) -> None:
        super().__init__()
        self.sizes: dict[int, int] = {}
        self.overflow = 0
        self.overflow_span = 0.0, 0.0

    def note(
        self, sent: float, source: Address, to: Address, data: bytes, at: float | None, way: Way
    ) -> int:
        if not is_from_app(source, to):
            return super().note(sent, source, to, data, at, way)
        if len(self._packets) >= LOGGED_MAX:
            self.overflow_span = self.overflow_span[0] if self.overflow else sent, sent
            self.overflow += 1
            return -1
        number = super().note(sent, source, to, data[:HEAD_BYTES], at, way)
        if len(data) > HEAD_BYTES:
            self.sizes[number] = len(data)
        return number


class _Event(Value, frozen=True):
    """An event whose surrounding messages are shown: those of `nodes`, or all if that is empty."""

    time: float
    nodes: frozenset[str]


_Sized = tuple[SentPacket, int]
"""A logged message, and its original size in bytes."""


def _describe_all(logged: Sequence[_Sized], names: Mapping[str, str]) -> list[AppMessage]:
    messages = []
    for (_, sent, source, to, head, arrived, way), size in logged:
        transport: Transport = "udp" if way == "datagram" else "tcp"
        ends, text = (names[source.host], names[to.host]), describe_content(head, way)
        messages.append(AppMessage(sent, *ends, transport, arrived, size, text))
    return messages


class SocketMessages:
    """Selects an application's messages as they leave the packet log, when their fate is known.

    Args:
        faults: The faults of the run.

    Attributes:
        names: Node names by IP address. The caller keeps them up to date.
    """

    def __init__(self, faults: FaultLog) -> None:
        self.log = SocketLog()
        self.names: dict[str, str] = {}
        self._faults = faults
        self._events: list[_Event] = []
        self._shown = 0
        self._latest: dict[str, deque[_Sized]] = defaultdict(partial(deque, maxlen=LATEST_MAX))
        """Each node's most recent messages that are no longer in the log."""

    def observe(self, event: ViewChanged) -> None:
        """Note a suspicion or failure event, so that the messages around it are shown."""
        if event.seen not in ("suspect", "failed"):
            return
        # Other peers soon follow the first one, and need no selection of their own.
        is_known = any(
            event.subject in one.nodes and event.time < one.time + NEAR_SECONDS / 2
            for one in self._events
        )
        if not is_known and len(self._events) < EVENTS_MAX:
            self._events.append(_Event(event.time, frozenset((event.observer, event.subject))))

    def select(self, packets: Sequence[SentPacket]) -> AppMessagesCaptured:
        """Return the application's messages to show among `packets`, without changing any state."""
        own = self._own(packets)
        return self._capture(own, self._choose(own))

    def _choose(self, own: Sequence[SentPacket]) -> dict[int, SentPacket]:
        """Return the messages that fit in the record, by their numbers."""
        chosen = {packet[0]: packet for packet in own[: max(FIRST_MAX - self._shown, 0)]}
        if len(chosen) < len(own) and self._shown < SHOWN_MAX:
            for event in (*self._fault_events(own[0][1], own[-1][1]), *self._events):
                chosen.update((packet[0], packet) for packet in self._near(event, own))
        return dict(sorted(chosen.items())[: SHOWN_MAX - self._shown])

    def _capture(
        self, own: Sequence[SentPacket], shown: Mapping[int, SentPacket]
    ) -> AppMessagesCaptured:
        sized = [self._sized(packet) for packet in shown.values()]
        omitted = [packet[1] for packet in own if packet[0] not in shown]
        count = len(omitted) + self.log.overflow
        if self.log.overflow:
            omitted += self.log.overflow_span
        span = min(omitted, default=0.0), max(omitted, default=0.0)
        return AppMessagesCaptured(partial(_describe_all, sized, self.names), count, *span)

    def retire(self, packets: Sequence[SentPacket], before: float) -> AppMessagesCaptured:
        """Select among the packets sent before a time, which the log has just discarded."""
        own = self._own(packets)
        shown = self._choose(own)
        captured = self._capture(own, shown)
        self._shown += len(shown)
        self._events = [event for event in self._events if event.time + NEAR_SECONDS > before]
        self.log.overflow = 0
        for packet in own:
            sized = self._sized(packet)
            for node in self._ends(packet):
                self._latest[node].append(sized)
        for packet in packets if self.log.sizes else ():
            self.log.sizes.pop(packet[0], None)
        return captured

    def latest(self, node: str, logged: Sequence[SentPacket]) -> list[AppMessage]:
        """Return the last messages from and to a node, given the packets still in the log."""
        recent = [packet for packet in self._own(logged) if node in self._ends(packet)]
        sized = [*self._latest[node], *map(self._sized, recent)]
        return _describe_all(sized[-LATEST_MAX:], self.names)

    def describe(self, packet: SentPacket) -> AppMessage:
        """Describe a message between two nodes that is in the log."""
        return _describe_all([self._sized(packet)], self.names)[0]

    def _sized(self, packet: SentPacket) -> _Sized:
        return packet, self.log.sizes.get(packet[0], len(packet[4]))

    def _ends(self, packet: SentPacket) -> tuple[str, str]:
        return self.names[packet[2].host], self.names[packet[3].host]

    def _own(self, packets: Sequence[SentPacket]) -> list[SentPacket]:
        """Return the application's messages between nodes."""
        names = self.names
        return [
            packet
            for packet in packets
            if is_from_app(source := packet[2], to := packet[3])
            and source.host in names
            and to.host in names
        ]

    def _fault_events(self, start: float, end: float) -> Iterator[_Event]:
        """Yield the starts and ends of faults in or near a time range."""
        for fault in self._faults.all:
            for time in (fault.start, fault.end):
                if start - NEAR_SECONDS <= time <= end + NEAR_SECONDS:
                    yield _Event(time, frozenset(fault.nodes or ()))

    def _near(self, event: _Event, packets: Sequence[SentPacket]) -> list[SentPacket]:
        near = [
            packet
            for packet in packets
            if abs(packet[1] - event.time) <= NEAR_SECONDS
            and not (event.nodes and event.nodes.isdisjoint(self._ends(packet)))
        ]
        middle = bisect_left(near, event.time, key=lambda packet: packet[1])
        return near[max(middle - NEAR_MAX, 0) : middle + NEAR_MAX]

"""Turns a capture into a trace of its gossip messages.

The trace lags behind the capture. A TCP message can thus be listed at the time of its first byte,
and a packet can use the names that later packets reveal.
"""

from collections import Counter, deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from dpkt.tcp import TH_ACK, TH_FIN, TH_SYN

from swimnomad.base.faults import Transport
from swimnomad.base.names import Address
from swimnomad.base.prose import abbreviated, plural
from swimnomad.journal.packet_trace import TraceFilter
from swimnomad.products.catalog import PRODUCTS
from swimnomad.protocol.swim.trace_lines import TraceLine
from swimnomad.protocol.wire.describe import UNDECODABLE, Description, describe
from swimnomad.protocol.wire.messages import Ping, PushPull
from swimnomad.tools.captures.connections import Direction
from swimnomad.tools.captures.decoding import SNAP_LENGTH, Decoded, Decoder, Reason
from swimnomad.tools.captures.files import CaptureFile, NodeName
from swimnomad.tools.captures.names import MemberNames
from swimnomad.tools.captures.recent import Recent
from swimnomad.tools.captures.segments import Segment, Segments

LAG: Final = 60.0
"""Seconds for which a packet is held."""
HELD_BYTES_MAX: Final = 64 * 1024 * 1024
"""The memory for held packets, beyond which the lag is shorter."""
_MESSAGE_BYTES: Final = 600
"""The approximate memory of a held packet, segment or message, without its payload."""
_CONNECTION_SECONDS: Final = 120.0
"""Linux's longest interval between retransmissions."""
_GOSSIP_PORTS: Final = frozenset(product.joining.port for product in PRODUCTS)


@dataclass(slots=True, eq=False)
class _Packet:
    """A UDP packet, or the message in one `direction` of a connection.

    Attributes:
        order: Its position among all packets.
        request: The packet that it answers on a connection.
        dialer: The name that the sender of a request gives for itself.
        held_bytes: What it counts towards `HELD_BYTES_MAX`.
    """

    order: int
    time: float
    source: Address
    destination: Address
    size: int = 0
    direction: Direction | None = None
    request: _Packet | None = None
    dialer: str = ""
    messages: Sequence[Description] = ()
    is_gossip: bool = False
    reason: Reason | None = None
    detail: str = ""
    held_bytes: int = 0


class CaptureTrace:
    """Passes each selected gossip message of a capture to `write`, in the order of the file.

    Attributes:
        nodes: The names of the members that have been heard of so far.
    """

    def __init__(
        self, write: Callable[[TraceLine], None], selected: TraceFilter, keys: Sequence[bytes] = ()
    ) -> None:
        self._write, self._selected = write, selected
        self._segments = Segments(keeps_acks=False)
        self._decoder, self._names = Decoder(keys), MemberNames()
        self._connections: Recent[_Packet] = Recent(_CONNECTION_SECONDS)
        """The packet of each direction of a connection, by its source and destination."""
        self._held: deque[_Packet] = deque()
        self._held_bytes = self._order = self._written = 0
        self._reasons: Counter[Reason] = Counter()
        self._other_ports: Counter[tuple[Transport, int]] = Counter()
        self.nodes = self._names.known

    def feed(self, capture: CaptureFile) -> None:
        """Trace a capture. If it is damaged, the messages before the damage are still written."""
        held, segments = self._held, self._segments
        try:
            for frame in capture:
                if isinstance(frame, NodeName):
                    self._names.add_node(self._order + 1, frame)
                elif (segment := segments.segment_in(frame)) and not segments.is_copy(segment):
                    self._take(segment)
                    due = segment.time - LAG
                    while held and (held[0].time < due or self._held_bytes > HELD_BYTES_MAX):
                        self._release(held.popleft())
        finally:
            self.finish()

    def finish(self) -> None:
        """Write the remaining messages."""
        while self._held:
            self._release(self._held.popleft())

    def notes(self, capture: CaptureFile) -> list[str]:
        """Return lines about the capture's times, and about all that the trace lacks."""
        notes = []
        if capture.start:
            start = datetime.fromtimestamp(capture.start / 1e9, UTC)
            notes.append(f"times count from the first frame, at {start:%Y-%m-%d %H:%M:%S.%f} UTC")
        for (text, remedy), count in self._reasons.most_common():
            note = f"could not decode {plural(count, 'packet')}: {text}"
            notes.append(f"{note}; {remedy}" if remedy else note)
        if self._other_ports:
            ports = [f"{port}/{kind}" for (kind, port), _ in self._other_ports.most_common()]
            note = f"ignored the traffic on {abbreviated(ports)}, in which no gossip was recognized"
            hint = "; gossip on such a port needs its key (--key-file) and whole packets (-s 0)"
            notes.append(note if self._written else note + hint)
        return [*notes, *self._segments.notes, *filter(None, [capture.cut])]

    # --- from segments to packets -----------------------------------------------------------------

    def _take(self, segment: Segment) -> None:
        if segment.flags is not None:
            self._take_tcp(segment, segment.flags)
            return
        packet = _Packet(0, 0.0, segment.source, segment.destination, segment.size)
        self._hold(packet, segment.time)
        is_cut = len(segment.data) < segment.size
        decoded = (
            Decoded(reason=SNAP_LENGTH) if is_cut else self._decoder.decode_packet(segment.data)
        )
        self._complete(packet, decoded)

    def _take_tcp(self, segment: Segment, flags: int) -> None:
        if not (segment.size or flags & (TH_SYN | TH_FIN)):
            return
        has_syn = bool(flags & TH_SYN)
        ends, sequence = (segment.source, segment.destination), segment.sequence + has_syn
        packet = self._connections.get(ends, segment.time)
        if packet is None or (has_syn and packet.direction and packet.direction.start != sequence):
            request = self._connections.get(ends[::-1], segment.time)
            is_answer = bool(flags & TH_ACK) if has_syn else self._is_gossip_address(segment.source)
            direction = Direction(self._decoder, sequence, has_syn=has_syn, is_answer=is_answer)
            packet = _Packet(0, 0.0, *ends, 0, direction, request if is_answer else None)
        self._connections.put(ends, packet)
        assert packet.direction is not None
        if packet.direction.is_over:
            return
        if packet.request and packet.request.direction:
            packet.direction.label = packet.request.direction.label
        decoded = packet.direction.add(sequence, segment) if segment.size else None
        if not packet.order and packet.direction.size:
            self._hold(packet, segment.time)
        if packet.order:
            self._charge(packet, packet.held_bytes + _MESSAGE_BYTES + len(segment.data))
        if flags & TH_FIN:
            decoded = decoded or packet.direction.close(is_final=False)
        if decoded is not None:
            self._complete(packet, decoded)

    def _hold(self, packet: _Packet, time: float) -> None:
        self._order += 1
        packet.order, packet.time = self._order, time
        self._held.append(packet)

    def _charge(self, packet: _Packet, held_bytes: int) -> None:
        self._held_bytes += held_bytes - packet.held_bytes
        packet.held_bytes = held_bytes

    def _complete(self, packet: _Packet, decoded: Decoded) -> None:
        """Store the descriptions of a packet's messages, and learn their names."""
        direction, names = packet.direction, self._names
        messages, packet.is_gossip, packet.reason, packet.detail = decoded
        packet.messages = [describe(message, names.shorten) for message in messages]
        self._charge(packet, _MESSAGE_BYTES * (1 + len(messages)))
        sender = packet.source if direction is None else direction.sender
        for message in messages if decoded.is_gossip else ():
            names.learn(packet.order, message, sender, packet.destination)
            if isinstance(message, Ping):
                packet.dialer = names.shorten(message.source_node)
            elif isinstance(message, PushPull) and len(message.nodes) == 1:
                packet.dialer = names.shorten(message.nodes[0].name)

    # --- from packets to lines --------------------------------------------------------------------

    def _release(self, packet: _Packet) -> None:
        direction = packet.direction
        if direction is not None and (decoded := direction.close(is_final=True)):
            self._complete(packet, decoded)
        self._charge(packet, 0)
        transport: Transport = "udp" if direction is None else "tcp"
        addresses = packet.source, packet.destination
        is_proved = packet.is_gossip or any(map(self._names.has, addresses))
        # A port is a reason to say what was not decoded. It does not make any bytes a message.
        if not is_proved and (packet.messages or not any(map(self._is_gossip_address, addresses))):
            self._other_ports[transport, min(address.port for address in addresses)] += 1
            return
        self._written += 1
        ends = self._ends_of(packet)
        if not self._selected.has_packet(packet.time, ends):
            return
        route = round(packet.time, 6), self._written, *ends, transport
        for message in packet.messages:
            self._write(TraceLine(*route, message))
        if packet.reason is not None:
            self._reasons[packet.reason] += 1
            rest = Description(UNDECODABLE, fields={"bytes": (direction or packet).size})
            problem = ": ".join(filter(None, (packet.reason.text, packet.detail)))
            self._write(TraceLine(*route, rest, problem=problem))
        packet.messages = ()  # The table of connections keeps the packet for a while.

    def _is_gossip_address(self, address: Address) -> bool:
        return address.port in _GOSSIP_PORTS or self._names.has(address)

    def _ends_of(self, packet: _Packet) -> tuple[str, str]:
        """Return the names of a packet's sender and receiver."""
        names, time, direction = self._names, packet.order, packet.direction
        source, destination = packet.source, packet.destination
        if direction is None or direction.sender is not None:
            sender = direction.sender if direction and direction.sender else source
            return names.name_at(time, sender), names.name_at(time, destination)
        if direction.is_answer:
            dialer = packet.request.dialer if packet.request else ""
            return names.name_at(time, source), dialer or names.dialer_at(time, destination, source)
        dialer = packet.dialer or names.dialer_at(time, source, destination)
        return dialer, names.name_at(time, destination)

"""Simulated TCP: connections between hosts as ordered sequences of segments.

    dial ── SYN ──▶ no listener: refused after one round trip
                    listener: established after one round trip; data arrives half a trip later

Each end has a queue of segments (open, data, end, reset). On a blocked link, the first segment is
retried with exponential backoff and the rest wait behind it. A blocked link is therefore silent:
only the core's own deadline, or the kernel's timeout of several minutes, ends the stream. A killed
process is not silent, because its kernel ends all open connections.
"""

from collections import deque
from collections.abc import Callable
from enum import Enum
from typing import ClassVar, Protocol

from swimnomad.base.fault_table import RETRANSMISSION_TIMEOUT
from swimnomad.base.names import Address, Stream
from swimnomad.protocol.swim.inputs import StreamEnded, StreamFailed, StreamOpened, StreamReceived
from swimnomad.protocol.wire.cache import keep_in_flight
from swimnomad.sim.network import Endpoint, Network
lazy from swimnomad.sim.packet_log import Way

SYN_TIMEOUT = 1.0
"""Seconds before an unanswered SYN is retransmitted; doubles each time, as on Linux."""
DIAL_ATTEMPTS_MAX = 7
SEGMENT_ATTEMPTS_MAX = 15
SEGMENT_WAIT_MAX = 120.0
EPHEMERAL_PORT = 32_768
EPHEMERAL_PORTS = 28_232


class Segment(Enum):
    """The kinds of segment on an established connection."""

    OPEN = 1
    DATA = 2
    END = 3
    RESET = 4
    WINDOW = 5
    """A window update for an application's socket, which arrives as empty data."""


StreamInput = StreamOpened | StreamReceived | StreamEnded | StreamFailed


class StreamHost(Endpoint, Protocol):
    """The interface that a host presents to its TCP connections."""

    is_logged: ClassVar[bool]
    """Whether the host's outgoing data is recorded in the packet log."""
    boots: int
    streams: dict[Stream, StreamEnd]

    @property
    def needs_acks(self) -> bool:
        """Whether sending also stops if only the way back is blocked.

        That matters on long-lived connections. A short exchange fits in TCP's first window.
        """
        ...

    def can_accept(self) -> bool:
        """Return whether a process is listening and its backlog has space."""
        ...

    def is_listening(self) -> bool:
        """Return whether a process is listening."""
        ...

    def next_inbound(self) -> Stream:
        """Return a new ID for an accepted connection."""
        ...

    def receive_stream(self, incoming: StreamInput) -> None:
        """Handle a connection event."""
        ...


class StreamEnd:
    """One end of a connection, with its host, local stream ID and send queue."""

    __slots__ = (
        "attempts",
        "boot",
        "host",
        "is_closed",
        "last_arrival",
        "on_established",
        "peer",
        "queue",
        "remote",
        "stream",
        "waits",
    )

    def __init__(self, host: StreamHost, stream: Stream, remote: Address) -> None:
        self.host = host
        self.boot = host.boots
        self.stream = stream
        self.remote = remote
        self.peer: StreamEnd | None = None
        self.on_established: Callable[[], None] | None = None
        self.queue: deque[tuple[Segment, bytes]] = deque()
        self.waits = False
        """Whether a segment is waiting for retransmission on a blocked link."""
        self.attempts = 0
        self.last_arrival = 0.0
        self.is_closed = False
        """Whether the connection was closed locally, failed, or lost its process."""


class StreamNetwork:
    """Simulates TCP connections, using the delays and blocked links of a `Network`."""

    def __init__(self, network: Network) -> None:
        self.network = network
        self._schedule = network.schedule
        self._dialled = 0
        keep_in_flight(16 << 20)

    def dial(self, host: StreamHost, stream: Stream, to: Address, data: bytes) -> None:
        """Start connecting, and send `data` once the connection is established."""
        end = StreamEnd(host, stream, to)
        host.streams[stream] = end
        end.queue.append((Segment.OPEN, b""))
        if data:
            end.queue.append((Segment.DATA, data))
        self._send_syn(end, 1)

    def write(self, end: StreamEnd, data: bytes) -> None:
        """Queue data, to be sent once the connection is established."""
        if data and not end.is_closed:
            end.queue.append((Segment.DATA, data))
            self._pump(end)
            if end.waits and end.peer is not None:  # A retransmission is logged separately.
                self._note(end, end.peer.host.address, data, None)

    def signal(self, end: StreamEnd, segment: Segment) -> None:
        """Queue a segment without data, and leave the connection open."""
        if not end.is_closed:
            end.queue.append((segment, b""))
            self._pump(end)

    def close(self, end: StreamEnd) -> None:
        """Close one end; queued data is still sent, followed by end-of-stream."""
        end.host.streams.pop(end.stream, None)
        end.is_closed = True
        end.queue.append((Segment.END, b""))
        self._pump(end)

    def abandon(self, host: StreamHost) -> None:
        """Reset all connections of a process that has died."""
        for end in list(host.streams.values()):
            self.abort(end)

    def abort(self, end: StreamEnd) -> None:
        """Reset one connection, and discard what it has not sent."""
        end.host.streams.pop(end.stream, None)
        end.is_closed = True
        end.queue.clear()
        if end.peer is not None:
            self._reset(end, end.peer)

    def _listener(self, end: StreamEnd) -> StreamHost | None:
        listener, gateway = self.network.endpoint_at(end.remote), self.network.gateway
        # Only gossip ports reach the outside: simulated Raft and RPC have no wire format.
        if listener is None and gateway is not None and not gateway.is_outside(end.host.address):
            listener = gateway.tcp_peer(end.remote)
        return listener  # type: ignore[return-value]  # all are hosts

    def _send_syn(self, end: StreamEnd, attempt: int) -> None:
        if end.is_closed:
            return
        listener = self._listener(end)
        network = self.network
        to = end.remote if listener is None else listener.address
        if self._blocks_handshake(end, listener):
            if attempt == 1 and network.log is not None:
                # Without data, the attempt itself is logged.
                for _, data in list(end.queue)[1:] or end.queue:
                    self._note(end, end.remote, data, None)
            self._send_syn_again(end, attempt)
            return
        delay = network.stream_delay(end.host, listener, to, timeout=SYN_TIMEOUT)
        self._schedule.at(self._schedule.now + delay, self._syn_arrived, end, attempt)

    def _blocks_handshake(self, end: StreamEnd, listener: StreamHost | None) -> bool:
        """Return whether a fault drops the SYN, or the SYN-ACK on its way back."""
        network, caller = self.network, end.host
        if listener is None:
            return network.blocks_stream(caller, None, end.remote)
        is_syn_blocked = network.blocks_stream(caller, listener, listener.address)
        return is_syn_blocked or network.blocks_stream(listener, caller, caller.address)

    def _send_syn_again(self, end: StreamEnd, attempt: int) -> None:
        wait = SYN_TIMEOUT * 2.0 ** (attempt - 1)
        at = self._schedule.now + wait
        if attempt >= DIAL_ATTEMPTS_MAX:
            self._schedule.at(at, self.fail, end, "connection timed out")
        else:
            self._schedule.at(at, self._send_syn, end, attempt + 1)

    def _syn_arrived(self, end: StreamEnd, attempt: int) -> None:
        listener = self._listener(end)
        # A full backlog silently drops the SYN. So does a fault that has started since it was sent,
        # such as a partition that is extended to a node just after its boot.
        is_full = listener is not None and listener.is_listening() and not listener.can_accept()
        if is_full or self._blocks_handshake(end, listener):
            self._send_syn_again(end, attempt)
            return
        back = end.host.address
        delay = self.network.stream_delay(listener or end.host, end.host, back, timeout=SYN_TIMEOUT)
        at = self._schedule.now + delay
        if listener is None or not listener.is_listening():
            # If data is queued, the caller is a member, whose refused streams are not shown.
            if self.network.log is not None and end.host.is_logged and len(end.queue) == 1:
                self.network.log.note(self._schedule.now, end.remote, back, b"", at, "answer")
            self._schedule.at(at, self.fail, end, "connection refused")
        else:
            self._schedule.at(at, self._established, end, listener)

    def _established(self, end: StreamEnd, listener: StreamHost) -> None:
        if end.is_closed:
            return
        port = EPHEMERAL_PORT + self._dialled % EPHEMERAL_PORTS
        self._dialled += 1
        peer = StreamEnd(listener, Stream(True, 0), Address(end.host.address.host, port))
        peer.peer = end
        end.peer = peer
        if end.on_established is not None:
            end.on_established()
            end.on_established = None  # It holds the request, which may be large.
        self._pump(end)

    def _pump(self, end: StreamEnd) -> None:
        """Send queued segments until the queue is empty or the link is blocked."""
        peer = end.peer
        if peer is None or end.waits:
            return
        schedule, network = self._schedule, self.network
        to = peer.host.address
        while end.queue:
            if network.blocks_stream(end.host, peer.host, to) or (
                end.host.needs_acks and network.blocks_stream(peer.host, end.host, end.host.address)
            ):
                end.attempts += 1
                if end.attempts > SEGMENT_ATTEMPTS_MAX:
                    end.queue.clear()
                    # Deferred, because the core may still be in the step that wrote the data.
                    schedule.at(schedule.now, self.fail, end, "connection timed out")
                    return
                wait = RETRANSMISSION_TIMEOUT * 2.0 ** (end.attempts - 1)
                end.waits = True
                schedule.at(schedule.now + min(wait, SEGMENT_WAIT_MAX), self._try_again, end)
                return
            end.attempts = 0
            segment, data = end.queue.popleft()
            # Losing the handshake's last ACK costs nothing, because the first data repeats it.
            timeout = 0.0 if segment is Segment.OPEN else RETRANSMISSION_TIMEOUT
            delay = network.stream_delay(end.host, peer.host, to, data, timeout)
            # TCP preserves order, so a segment never overtakes an earlier one.
            at = max(end.last_arrival, schedule.now + delay)
            end.last_arrival = at
            if segment is Segment.DATA and network.log is not None:
                self._note(end, to, data, at)
            schedule.at(at, self._arrived, peer, segment, data)

    def _note(self, end: StreamEnd, to: Address, data: bytes, arrived: float | None) -> None:
        """Log a segment."""
        host, log = end.host, self.network.log
        if log is not None and host.is_logged:
            way: Way = "answer" if end.stream.inbound else "request"
            log.note(self._schedule.now, host.address, to, data, arrived, way)

    def _try_again(self, end: StreamEnd) -> None:
        end.waits = False
        self._pump(end)

    def _arrived(self, end: StreamEnd, segment: Segment, data: bytes) -> None:
        host, sender = end.host, end.peer
        assert sender is not None
        if end.is_closed or host.boots != end.boot or not host.is_listening():
            if segment in (Segment.OPEN, Segment.DATA):
                self._reset(end, sender)
            return
        match segment:
            case Segment.OPEN:
                end.stream = host.next_inbound()
                host.streams[end.stream] = end
                host.receive_stream(StreamOpened(end.stream, end.remote))
            case Segment.DATA | Segment.WINDOW:
                host.receive_stream(StreamReceived(end.stream, data))
            case Segment.END:
                host.receive_stream(StreamEnded(end.stream))
            case Segment.RESET:
                self.fail(end, "connection reset by peer")

    def _reset(self, end: StreamEnd, other: StreamEnd) -> None:
        """Send a reset to the other end; it is not retransmitted if the link is blocked."""
        to = other.host.address
        if not self.network.blocks_stream(end.host, other.host, to):
            delay = self.network.stream_delay(end.host, other.host, to)
            at = max(end.last_arrival, self._schedule.now + delay)
            self._schedule.at(at, self._arrived, other, Segment.RESET, b"")

    def fail(self, end: StreamEnd, reason: str) -> None:
        """End a connection with an error for its own process. The peer is not notified."""
        if end.is_closed:
            return
        end.is_closed = True
        end.queue.clear()
        end.host.streams.pop(end.stream, None)
        end.host.receive_stream(StreamFailed(end.stream, reason))

"""What a kernel keeps for one socket."""

import errno
import os
import socket
from collections import deque
from dataclasses import dataclass, field

from swimnomad.base.faults import Transport
from swimnomad.base.names import Address, Stream
from swimnomad.features.apps.sim.net import messages
from swimnomad.features.apps.sim.net.messages import Binding
from swimnomad.features.apps.sim.net.options import SocketOptions
from swimnomad.protocol.swim.inputs import StreamEnded, StreamFailed, StreamReceived

READABLE, WRITABLE, ERROR, HANG_UP, INVALID, PEER_ENDED = 0x1, 0x4, 0x8, 0x10, 0x20, 0x2000
"""The events of `poll` and `epoll` on Linux."""
_ERROR_NUMBERS = {
    "connection refused": errno.ECONNREFUSED,
    "connection timed out": errno.ETIMEDOUT,
    "connection reset by peer": errno.ECONNRESET,
}


def os_error(number: int) -> OSError:
    return OSError(number, os.strerror(number))


@dataclass(slots=True, eq=False)
class SocketState:
    """A socket, to which several descriptors may refer."""

    family: socket.AddressFamily
    transport: Transport
    local: Address
    remote: Address | None = None
    bindings: tuple[Binding, ...] = ()
    """The addresses that it has reserved: two for an IPv6 wildcard that also accepts IPv4."""
    stream: Stream | None = None
    partner: SocketState | None = None
    """The other end of a socket pair."""
    options: SocketOptions = field(default_factory=SocketOptions)
    descriptors: int = 0
    backlog: deque[tuple[Binding, SocketState]] | None = None
    """The connections to accept; None unless the socket listens."""
    backlog_max: int = 0
    packets: deque[messages.PacketArrived] = field(default_factory=deque)
    packet_bytes: int = 0
    received: bytearray = field(default_factory=bytearray)
    consumed: int = 0
    """Bytes read since the last `OpenWindow`."""
    window: int = messages.WINDOW_BYTES
    """Bytes that can be written without blocking."""
    error: int = 0
    """The error number for the next operation."""
    is_nonblocking: bool = False
    is_connecting: bool = False
    is_broken: bool = False
    """Whether the connection was refused, reset or has timed out."""
    has_read_ended: bool = False
    has_write_ended: bool = False
    watchers: dict[tuple[int, int], dict[int, None]] = field(default_factory=dict)
    """The sets to which `notify` adds a descriptor, by the poller's number and that descriptor."""

    @property
    def is_connection(self) -> bool:
        return self.stream is not None or self.partner is not None

    def ready_events(self) -> int:
        """Return the events of `poll` for the operations that would not block."""
        events = READABLE if self.received or self.packets or self.backlog else 0
        if self.window > 0 and not self.is_connecting and self.backlog is None:
            events |= WRITABLE
        if self.has_read_ended:
            events |= READABLE | PEER_ENDED | (HANG_UP if self.has_write_ended else 0)
        if self.has_write_ended:
            events |= WRITABLE
        return events | ERROR if self.error else events

    def notify(self) -> None:
        """Make the pollers that watch this socket look at it."""
        for (_, descriptor), changed in self.watchers.items():
            changed[descriptor] = None

    def take_error(self) -> int:
        error, self.error = self.error, 0
        return error

    def handle(self, incoming: messages.SocketInput) -> None:
        """Apply an input of the socket's connection."""
        if isinstance(incoming, StreamReceived):
            self.received += incoming.data
            if not incoming.data:
                self.window += messages.WINDOW_STEP_BYTES
        elif isinstance(incoming, StreamEnded):
            self.has_read_ended = True
        elif isinstance(incoming, StreamFailed):
            # After end-of-stream, only a writer notices a reset.
            self.error = 0 if self.has_read_ended else _ERROR_NUMBERS[incoming.reason]
            self.has_read_ended = self.has_write_ended = self.is_broken = True
            return  # A failed attempt stays one, so that `connect` can be called again.
        self.is_connecting = False

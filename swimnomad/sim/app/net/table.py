"""The open sockets of one process: their addresses, buffers and readiness."""

from __future__ import annotations

import errno
import os
import socket
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from itertools import count
from selectors import EVENT_READ, EVENT_WRITE

from swimnomad.base.faults import Transport
from swimnomad.base.names import Address, Stream, Value
from swimnomad.protocol.swim.inputs import StreamEnded, StreamFailed, StreamReceived
from swimnomad.sim.app.net import messages
from swimnomad.sim.app.net.messages import ANY_HOST, LOOPBACK, Binding, is_loopback
from swimnomad.sim.host import DATAGRAM_OVERHEAD_BYTES, RECEIVE_BUFFER_BYTES, Host
from swimnomad.sim.streams import EPHEMERAL_PORT, EPHEMERAL_PORTS
from swimnomad.sim.world import GOSSIP_PORT

FIRST_DESCRIPTOR = 1 << 30
"""Higher than any real descriptor, so that a system call on a simulated one fails."""
_ERROR_NUMBERS = {
    "connection refused": errno.ECONNREFUSED,
    "connection timed out": errno.ETIMEDOUT,
    "connection reset by peer": errno.ECONNRESET,
}


def os_error(number: int) -> OSError:
    return OSError(number, os.strerror(number))


@dataclass(slots=True, eq=False)
class SocketState:
    """What a kernel keeps for a socket."""

    descriptor: int
    transport: Transport
    local: Address = field(default=Address(ANY_HOST, 0))
    remote: Address | None = None
    binding: Binding | None = None
    stream: Stream | None = None
    options: dict[tuple[int, int], int | bytes] = field(default_factory=dict)
    backlog: deque[SocketState] | None = None
    """The connections to accept; None unless the socket listens."""
    packets: deque[messages.PacketArrived] = field(default_factory=deque)
    packet_bytes: int = 0
    received: bytearray = field(default_factory=bytearray)
    consumed: int = 0
    """Bytes read since the last `OpenWindow`."""
    window: int = messages.WINDOW_BYTES
    """Bytes that can be written without blocking."""
    error: int = 0
    """The error number for the next operation."""
    is_connecting: bool = False
    has_read_ended: bool = False
    has_write_ended: bool = False

    def ready_events(self) -> int:
        """Return the selector events for the operations that would not block."""
        can_read = self.received or self.packets or self.backlog or self.has_read_ended
        can_write = (self.window and not self.is_connecting) or self.has_write_ended
        return (EVENT_READ if can_read else 0) | (EVENT_WRITE if can_write else 0)

    def take_error(self) -> int:
        error, self.error = self.error, 0
        return error

    def handle(self, incoming: Value) -> None:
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
            self.has_read_ended = self.has_write_ended = True
        self.is_connecting = False


class SocketTable:
    """The sockets of the process on the node `name`.

    Attributes:
        changed: The descriptors that may have become ready. The event loop removes them.
    """

    def __init__(self, name: str, emit: Callable[[Value], None]) -> None:
        self.hosts: Mapping[str, Host] = {}
        self.states: dict[int, SocketState] = {}
        self.changed: dict[int, None] = {}
        self._name, self._emit = name, emit
        self._bound: dict[Binding, SocketState] = {}
        self._connections: dict[Stream, SocketState] = {}
        self._descriptors, self._ports = count(FIRST_DESCRIPTOR), count()

    @property
    def own_host(self) -> str:
        return self.hosts[self._name].address.host

    def resolve(self, name: str) -> str:
        """Return the IP address for a node name or an address, or raise `socket.gaierror`."""
        folded = name.lower().removesuffix(".")
        if folded == "localhost":
            return LOOPBACK
        if name in self.hosts:
            return self.hosts[name].address.host
        try:
            return str(IPv4Address(name or ANY_HOST))
        except ValueError:
            for node, host in self.hosts.items():
                if node.lower() == folded:
                    return host.address.host
        text = f"{name!r} is neither a simulated node nor an IPv4 address"
        raise socket.gaierror(socket.EAI_NONAME, text)

    def open(self, transport: Transport) -> SocketState:
        state = SocketState(next(self._descriptors), transport)
        self.states[state.descriptor] = state
        return state

    def ready_events(self, descriptor: int) -> int:
        state = self.states.get(descriptor)
        return state.ready_events() if state else 0

    def bind(self, state: SocketState, address: Address) -> None:
        """Give a socket its local address. Port 0 selects a free one."""
        if state.local.port:
            raise os_error(errno.EINVAL)
        if address.host not in (ANY_HOST, self.own_host) and not is_loopback(address.host):
            raise os_error(errno.EADDRNOTAVAIL)
        overlapping = (LOOPBACK, self.own_host) if address.host == ANY_HOST else (address.host,)
        for _ in range(1 if address.port else EPHEMERAL_PORTS):
            port = address.port or EPHEMERAL_PORT + next(self._ports) % EPHEMERAL_PORTS
            if port != GOSSIP_PORT and not any(
                Binding(state.transport, Address(host, port)) in self._bound
                for host in (ANY_HOST, *overlapping)
            ):
                break
        else:
            raise os_error(errno.EADDRINUSE)
        state.local = Address(address.host, port)
        state.binding = Binding(state.transport, state.local)
        self._bound[state.binding] = state
        if state.transport == "udp":
            self._emit(messages.Listen(state.binding))

    def source_for(self, state: SocketState, to: Address) -> Address:
        """Return the address from which a socket reaches `to`, and bind it if necessary."""
        if not state.local.port:
            self.bind(state, state.local)
        if state.local.host == ANY_HOST:
            return Address(LOOPBACK if is_loopback(to.host) else self.own_host, state.local.port)
        if is_loopback(state.local.host) and not (is_loopback(to.host) or to.host == self.own_host):
            raise os_error(errno.EINVAL)
        return state.local

    def connect(self, state: SocketState, to: Address) -> None:
        state.local, state.remote = self.source_for(state, to), to
        if state.transport == "tcp":
            state.stream, state.is_connecting = Stream(False, state.descriptor), True
            self._connections[state.stream] = state
            self._emit(messages.Connect(state.stream, state.local, to))

    def close(self, state: SocketState, *, is_reset: bool = False) -> None:
        """Close a socket. As on Linux, unread data turns that into a reset."""
        del self.states[state.descriptor]
        if state.binding is not None:
            del self._bound[state.binding]
            self._emit(messages.Unbind(state.binding))
        if state.stream is not None:
            del self._connections[state.stream]
            self._emit(messages.Close(state.stream, is_reset or bool(state.received)))
        for waiting in state.backlog or ():
            self.close(waiting, is_reset=True)

    def handle(self, incoming: messages.SocketInput) -> None:
        """Apply an input from the network."""
        if isinstance(incoming, messages.PacketArrived):
            state = self._bound[incoming.binding]
            total = state.packet_bytes + len(incoming.data) + DATAGRAM_OVERHEAD_BYTES
            if total <= RECEIVE_BUFFER_BYTES and state.remote in (None, incoming.source):
                state.packets.append(incoming)
                state.packet_bytes = total
        elif isinstance(incoming, messages.ConnectionArrived):
            state, new = self._bound[incoming.binding], self.open("tcp")
            new.stream, new.local, new.remote = incoming.stream, incoming.local, incoming.remote
            self._connections[incoming.stream] = new
            assert state.backlog is not None
            state.backlog.append(new)
        else:
            state = self._connections[incoming.stream]
            state.handle(incoming)
        self.changed[state.descriptor] = None

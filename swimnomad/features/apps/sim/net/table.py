"""The open sockets of one process: their descriptors, ports and connections."""

import errno
import heapq
import socket
from collections.abc import Callable, Mapping
from itertools import count

from swimnomad.base.faults import Transport
from swimnomad.base.names import Address, Stream
from swimnomad.base.values import Value
from swimnomad.features.apps.sim.net import messages
from swimnomad.features.apps.sim.net.messages import (
    ANY_HOST,
    ANY_HOST_V6,
    LOOPBACK,
    LOOPBACK_V6,
    Binding,
    is_loopback,
    wildcard_of,
)
from swimnomad.features.apps.sim.net.options import SocketOptions
from swimnomad.features.apps.sim.net.state import SocketState, os_error
from swimnomad.sim.inbox import DATAGRAM_OVERHEAD_BYTES
from swimnomad.sim.streams import EPHEMERAL_PORT, EPHEMERAL_PORTS
from swimnomad.sim.world import GOSSIP_PORT

FIRST_DESCRIPTOR = 1 << 30
"""Higher than any real descriptor, so that a system call on a simulated one fails."""
WILDCARDS = (ANY_HOST, ANY_HOST_V6)


class SocketTable:
    """The sockets of the process on the node `name`.

    Attributes:
        addresses: The IP address of each node.
        states: The socket behind each descriptor.
        resets: The connections that the end of the process would reset, as it has unread data or
            has not accepted them.
        pipes: The real descriptors that only this process can make ready.
        ports_used: The number of ephemeral ports that it has been given.
    """

    def __init__(self, name: str, emit: Callable[[Value], None], now: Callable[[], float]) -> None:
        self.addresses: Mapping[str, str] = {}
        self.states: dict[int, SocketState] = {}
        self.resets: dict[Stream, None] = {}
        self.pipes: set[int] = set()
        self.ports_used = 0
        self._name, self._emit, self._now = name, emit, now
        self._bound: dict[Binding, list[SocketState]] = {}
        self._connections: dict[Stream, SocketState] = {}
        self._lingering: dict[int, float] = {}
        """The time until which closed connections keep each TCP port."""
        self._free_descriptors: list[int] = []
        self._descriptors, self._streams = count(FIRST_DESCRIPTOR), count(1)

    @property
    def own_host(self) -> str:
        return self.addresses[self._name]

    # Descriptors.

    def add_descriptor(self, state: SocketState) -> int:
        """Return the lowest free number as a new descriptor for a socket."""
        free = self._free_descriptors
        descriptor = heapq.heappop(free) if free else next(self._descriptors)
        self.states[descriptor] = state
        state.descriptors += 1
        return descriptor

    def open(self, family: socket.AddressFamily, transport: Transport) -> int:
        host = ANY_HOST_V6 if family == socket.AF_INET6 else ANY_HOST
        return self.add_descriptor(SocketState(family, transport, Address(host, 0)))

    def close(self, descriptor: int) -> None:
        """Close a descriptor, and its socket if no other refers to that."""
        if (state := self.states.pop(descriptor, None)) is None:
            raise os_error(errno.EBADF)
        heapq.heappush(self._free_descriptors, descriptor)
        state.descriptors -= 1
        if not state.descriptors:
            self._release(state)

    def _release(self, state: SocketState) -> None:
        for binding in state.bindings:
            self._bound[binding].remove(state)
            if state.transport == "udp" or state.backlog is not None:
                self._announce(binding)
            if not self._bound[binding]:
                del self._bound[binding]
        self.disconnect(state)
        if partner := state.partner:
            partner.has_read_ended = partner.has_write_ended = True
            partner.notify()
        for binding, waiting in state.backlog or ():
            self._emit(messages.Accept(binding))
            self.disconnect(waiting)

    # Ports.

    def bind(self, state: SocketState, address: Address) -> None:
        """Give a socket its local address. Port 0 selects a free one."""
        if state.local.port:
            raise os_error(errno.EINVAL)
        if address.host not in (*WILDCARDS, self.own_host) and not is_loopback(address.host):
            raise os_error(errno.EADDRNOTAVAIL)
        hosts = [address.host]
        if address.host == ANY_HOST_V6 and not state.options.number("IPV6_V6ONLY"):
            hosts.append(ANY_HOST)
        for _ in range(1 if address.port else EPHEMERAL_PORTS):
            port = address.port or self._next_port()
            bindings = tuple(Binding(state.transport, Address(host, port)) for host in hosts)
            options = state.options if address.port else SocketOptions()
            if not any(self._is_taken(binding, options) for binding in bindings):
                break
        else:
            raise os_error(errno.EADDRINUSE)
        state.local, state.bindings = Address(address.host, port), bindings
        for binding in bindings:
            self._bound.setdefault(binding, []).append(state)
        if state.transport == "udp":
            self.listen(state)

    def _next_port(self) -> int:
        self.ports_used += 1
        return EPHEMERAL_PORT + (self.ports_used - 1) % EPHEMERAL_PORTS

    def _is_taken(self, binding: Binding, options: SocketOptions) -> bool:
        """Return whether a socket with these options must not have an address."""
        transport, (host, port) = binding.transport, binding.address
        reuses_address, reuses_port = options.number("SO_REUSEADDR"), options.number("SO_REUSEPORT")
        if port == GOSSIP_PORT:
            return True
        is_lingering = transport == "tcp" and self._lingering.get(port, 0.0) > self._now()
        if is_lingering and not (reuses_address or reuses_port):
            return True
        overlapping = {
            ANY_HOST: (ANY_HOST, LOOPBACK, self.own_host),
            ANY_HOST_V6: (ANY_HOST_V6, LOOPBACK_V6),
        }.get(host, (host, wildcard_of(host)))
        for other_host in overlapping:
            for other in self._bound.get(Binding(transport, Address(other_host, port)), ()):
                shares_port = reuses_port and other.options.number("SO_REUSEPORT")
                shares_address = reuses_address and other.options.number("SO_REUSEADDR")
                if not (shares_port or (shares_address and other.backlog is None)):
                    return True
        return False

    def listen(self, state: SocketState) -> None:
        """Let a bound socket receive packets or connections."""
        for binding in state.bindings:
            self._announce(binding)

    def _receivers(self, binding: Binding) -> list[SocketState]:
        bound = self._bound.get(binding, ())
        return [one for one in bound if one.transport == "udp" or one.backlog is not None]

    def _announce(self, binding: Binding) -> None:
        if receivers := self._receivers(binding):
            self._emit(messages.Listen(binding, sum(one.backlog_max for one in receivers)))
        else:
            self._emit(messages.Unbind(binding))

    def source_for(self, state: SocketState, to: Address) -> Address:
        """Return the address from which a socket reaches `to`, and bind it if necessary."""
        if ":" in to.host and to.host != LOOPBACK_V6:
            raise os_error(errno.ENETUNREACH)
        if not state.local.port:
            self.bind(state, state.local)
        host, port = state.local
        if host in WILDCARDS:
            loopback = LOOPBACK_V6 if ":" in to.host else LOOPBACK
            return Address(loopback if is_loopback(to.host) else self.own_host, port)
        if is_loopback(host) and not (is_loopback(to.host) or to.host == self.own_host):
            raise os_error(errno.EINVAL)
        return state.local

    # Connections.

    def connect(self, state: SocketState, to: Address) -> None:
        state.local, state.remote = self.source_for(state, to), to
        if state.transport == "tcp":
            stream = Stream(False, next(self._streams))
            self._emit(messages.Connect(stream, state.local, to))
            self._attach(state, stream)
            state.is_connecting = True
            state.is_broken = state.has_read_ended = state.has_write_ended = False

    def _attach(self, state: SocketState, stream: Stream) -> None:
        state.stream, self._connections[stream] = stream, state
        if is_loopback(state.local.host):
            state.window = messages.LOOPBACK_WINDOW_BYTES
        if state.options:
            self.apply_options(state)

    def apply_options(self, state: SocketState) -> None:
        """Let the changed options of a socket take effect on its connection."""
        if state.stream is not None:
            self._emit(messages.SetTimeouts(state.stream, state.options.timeouts))
            self.note_read(state)

    def note_read(self, state: SocketState) -> None:
        """Record whether closing a connection would be a reset, as on Linux with unread data."""
        assert state.stream is not None
        if state.received or not state.descriptors or state.options.resets_on_close:
            self.resets[state.stream] = None
        else:
            self.resets.pop(state.stream, None)

    def disconnect(self, state: SocketState) -> None:
        """Close the connection of a socket, if it has one."""
        if (stream := state.stream) is None:
            return
        is_reset, state.stream = stream in self.resets, None
        del self._connections[stream]
        self.resets.pop(stream, None)
        self._emit(messages.Close(stream, is_reset))
        if stream.inbound and not (is_reset or state.has_read_ended):
            self._lingering[state.local.port] = self._now() + messages.TIME_WAIT

    # Inputs. A socket may have been closed while one was on its way.

    def handle(self, incoming: messages.SocketInput) -> None:
        """Apply an input from the network."""
        if isinstance(incoming, messages.PacketArrived):
            self._on_packet(incoming)
        elif isinstance(incoming, messages.ConnectionArrived):
            self._on_connection(incoming)
        elif isinstance(incoming, messages.PortUnreachable):
            self._on_unreachable(incoming)
        elif isinstance(incoming, messages.PortsLinger):
            self._lingering |= {port: self._now() + left for port, left in incoming.seconds.items()}
        elif state := self._connections.get(incoming.stream):
            state.handle(incoming)
            if state.received:
                self.resets[incoming.stream] = None
            state.notify()

    def _receiver(self, binding: Binding, source: Address) -> SocketState | None:
        """Return the socket that receives from a source. Several can share a port."""
        receivers = self._receivers(binding)
        receivers = [one for one in receivers if one.remote == source] or [
            one for one in receivers if one.remote is None
        ]
        return receivers[source.port % len(receivers)] if receivers else None

    def _on_packet(self, packet: messages.PacketArrived) -> None:
        if state := self._receiver(packet.binding, packet.source):
            total = state.packet_bytes + len(packet.data) + DATAGRAM_OVERHEAD_BYTES
            if total <= state.options.packet_bytes_max or not state.packets:
                state.packets.append(packet)
                state.packet_bytes = total
                state.notify()

    def _on_unreachable(self, error: messages.PortUnreachable) -> None:
        for host in (error.source.host, *WILDCARDS):
            for state in self._bound.get(Binding("udp", Address(host, error.source.port)), ()):
                if state.remote == error.to:
                    state.error = errno.ECONNREFUSED
                    state.notify()

    def _on_connection(self, arrived: messages.ConnectionArrived) -> None:
        listener = self._receiver(arrived.binding, arrived.remote)
        if listener is None:
            self._emit(messages.Accept(arrived.binding))
            self._emit(messages.Close(arrived.stream, is_reset=True))
            return
        state = SocketState(listener.family, "tcp", arrived.local, arrived.remote)
        state.options.update(listener.options)
        self._attach(state, arrived.stream)
        self.resets[arrived.stream] = None
        assert listener.backlog is not None
        listener.backlog.append((arrived.binding, state))
        listener.notify()

"""Executes the effects of sockets on the network that also carries gossip."""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from functools import cached_property, partial
from itertools import count
from typing import ClassVar

from swimnomad.base.faults import FaultTable, Latency, Transport
from swimnomad.base.names import Address, Stream
from swimnomad.protocol.swim.inputs import StreamOpened
from swimnomad.sim.app.net import messages
from swimnomad.sim.app.net.messages import ANY_HOST, Binding, is_loopback
from swimnomad.sim.host import Host
from swimnomad.sim.network import Link, Network
from swimnomad.sim.streams import Segment, StreamEnd, StreamInput, StreamNetwork
from swimnomad.sim.traffic import Traffic
from swimnomad.sim.world import GOSSIP_PORT, World

LOOPBACK_LINK = Link(Latency("uniform", 0.00005, 0.00005))


class Interface:
    """The ports and connections at one IP address of a host, and on its loopback.

    Attributes:
        deliver: Passes an input to the current process.
        listeners: The free places in the backlog of each open port.
    """

    def __init__(
        self, world: World, host: Host, interfaces: Mapping[str, Interface], traffic: Traffic
    ) -> None:
        self.host = host
        self.deliver: Callable[[messages.SocketInput], None] = lambda _: None
        self.listeners: dict[Binding, int] = {}
        self.connections: dict[Stream, tuple[StreamNetwork, StreamEnd]] = {}
        self.inbound_numbers = count(1)
        self._world, self._interfaces, self._traffic = world, interfaces, traffic

    @cached_property
    def _loopback(self) -> StreamNetwork:
        network = Network(self._world.schedule, random.Random(0), None)
        network.default_link = LOOPBACK_LINK
        return StreamNetwork(network)

    def execute(self, effect: messages.SocketEffect) -> None:
        """Execute an effect, and count the traffic that leaves the host."""
        match effect:
            case messages.Write(stream, data):
                route, end = self.connections[stream]
                route.write(end, data)
                if route is self._world.streams:
                    self._traffic.stream_bytes_sent += len(data)
            case messages.SendPacket(source, to, data):
                route = self._route(to)
                route.network.send_datagram(_Port(self, route, source), to, data)
                if route is self._world.streams:
                    self._traffic.datagrams_sent += 1
                    self._traffic.datagram_bytes_sent += len(data)
            case messages.Connect(stream, source, to):
                self._connect(stream, source, to)
            case messages.OpenWindow(stream):
                route, end = self.connections[stream]
                route.signal(end, Segment.WINDOW)
            case messages.EndWriting(stream):
                route, end = self.connections[stream]
                route.signal(end, Segment.END)
            case messages.Close(stream, is_reset):
                self._close(stream, is_reset=is_reset)
            case messages.Listen(binding, backlog):
                self.listeners[binding] = backlog
            case messages.Accept(binding):
                self.listeners[binding] += 1
            case messages.Unbind(binding):
                self.listeners.pop(binding, None)
            case _:
                raise AssertionError(f"unknown effect {effect!r}")

    def close_all(self, *, is_reset: bool) -> None:
        """Close the ports and connections of a process that has ended."""
        self.listeners.clear()
        for stream in list(self.connections):
            self._close(stream, is_reset=is_reset)

    def faults_on(self, route: StreamNetwork) -> FaultTable:
        """Return the host's faults, none of which apply to its loopback."""
        return self.host.faults if route is self._world.streams else FaultTable()

    def _connect(self, stream: Stream, source: Address, to: Address) -> None:
        route = self._route(to)
        port = _ConnectedPort(self, route, source)
        route.dial(port, stream, to, b"")
        end = port.streams[stream]
        end.on_established = partial(self.deliver, messages.Connected(stream))
        self.connections[stream] = route, end
        if route is self._world.streams:
            self._traffic.streams_opened += 1

    def _close(self, stream: Stream, *, is_reset: bool) -> None:
        route, end = self.connections.pop(stream)
        if is_reset:
            route.abandon(end.host)
        elif not end.is_closed:
            route.close(end)

    def _route(self, to: Address) -> StreamNetwork:
        """Return the network that leads to an address, and make sure that it has a port there."""
        target = self if is_loopback(to.host) else self._interfaces.get(to.host)
        route = self._loopback if target is self else self._world.streams
        # A closed port needs an endpoint too, or its host's links and faults would not apply.
        if target and to.port != GOSSIP_PORT and route.network.endpoint_at(to) is None:
            route.network.attach(_Port(target, route, to))
        return route


class _Port:
    """A `StreamHost` that passes packets and new connections to the socket that is bound to it."""

    is_logged: ClassVar[bool] = False
    needs_acks = True
    boots = 0

    def __init__(self, interface: Interface, route: StreamNetwork, address: Address) -> None:
        self.name, self.region = interface.host.name, interface.host.region
        self.address = address
        self.faults = interface.faults_on(route)
        self.streams: dict[Stream, StreamEnd] = {}
        self._interface, self._route = interface, route

    def _binding(self, transport: Transport) -> Binding | None:
        for address in (self.address, Address(ANY_HOST, self.address.port)):
            if (binding := Binding(transport, address)) in self._interface.listeners:
                return binding
        return None

    def receive_datagram(self, data: bytes, source: Address) -> None:
        if binding := self._binding("udp"):
            self._interface.deliver(messages.PacketArrived(binding, source, data))

    def is_listening(self) -> bool:
        return self._binding("tcp") is not None

    def can_accept(self) -> bool:
        binding = self._binding("tcp")
        return binding is not None and self._interface.listeners[binding] > 0

    def next_inbound(self) -> Stream:
        return Stream(True, next(self._interface.inbound_numbers))

    def receive_stream(self, incoming: StreamInput) -> None:
        interface, stream = self._interface, incoming.stream
        if isinstance(incoming, StreamOpened) and (binding := self._binding("tcp")):
            end = self.streams.pop(stream)
            assert end.peer is not None
            end.host = _ConnectedPort(interface, self._route, self.address)
            end.host.streams[stream] = end
            interface.connections[stream] = self._route, end
            interface.listeners[binding] -= 1
            remote = end.peer.host.address
            interface.deliver(messages.ConnectionArrived(binding, stream, self.address, remote))


class _ConnectedPort(_Port):
    """The `StreamHost` of a single connection, which may outlive its listener."""

    def is_listening(self) -> bool:
        return True

    def receive_stream(self, incoming: StreamInput) -> None:
        self._interface.deliver(incoming)

"""Executes the effects of sockets on the network that also carries gossip."""

import random
from collections import Counter
from collections.abc import Callable, Container, Mapping
from functools import cached_property, partial
from itertools import count
from typing import ClassVar

from swimnomad.base.fault_table import FaultTable
from swimnomad.base.faults import Transport
from swimnomad.base.latency import Latency
from swimnomad.base.names import Address, Stream
from swimnomad.features.apps.sim.net import messages
from swimnomad.features.apps.sim.net.connection import Connection
from swimnomad.features.apps.sim.net.messages import (
    LOOPBACK,
    TIME_WAIT,
    Binding,
    is_loopback,
    wildcard_of,
)
from swimnomad.protocol.swim.inputs import StreamOpened, StreamReceived
from swimnomad.sim.host import Host
from swimnomad.sim.network import Link, Network
from swimnomad.sim.streams import StreamEnd, StreamInput, StreamNetwork
from swimnomad.sim.traffic import Traffic
from swimnomad.sim.world import GOSSIP_PORT, World

LOOPBACK_LINK = Link(Latency("uniform", 0.00005, 0.00005))


class Interface:
    """The ports and connections at one IP address of a host, and on its loopback.

    Attributes:
        deliver: Passes an input to the current process.
        listeners: The size of the backlog of each open port.
        unaccepted: The number of connections in each backlog.
        connected_udp: The destination of each connected UDP socket, by its own address.
    """

    def __init__(
        self, world: World, host: Host, interfaces: Mapping[str, Interface], traffic: Traffic
    ) -> None:
        self.host = host
        self.deliver: Callable[[messages.SocketInput], None] = lambda _: None
        self.listeners: dict[Binding, int] = {}
        self.unaccepted: Counter[Binding] = Counter()
        self.connections: dict[Stream, Connection] = {}
        self.connected_udp: dict[Address, Address] = {}
        self.inbound_numbers = count(1)
        self._world, self._interfaces, self._traffic = world, interfaces, traffic
        self._lingering: dict[int, float] = {}
        """The time until which closed connections keep each port that has accepted them."""

    @cached_property
    def _loopback(self) -> StreamNetwork:
        network = Network(self._world.schedule, random.Random(0), None)
        network.default_link = LOOPBACK_LINK
        return StreamNetwork(network)

    def execute(self, effect: messages.SocketEffect) -> None:
        """Execute an effect, and count the traffic that leaves the host."""
        match effect:
            case messages.Write(stream, data):
                connection = self.connections[stream]
                connection.write(data)
                if connection.route is self._world.streams:
                    self._traffic.stream_bytes_sent += len(data)
            case messages.SendPacket():
                self._send_packet(effect)
            case messages.Connect(stream, source, to):
                self._connect(stream, source, to)
            case messages.OpenWindow(stream):
                self.connections[stream].open_window()
            case messages.EndWriting(stream):
                self.connections[stream].end_writing()
            case messages.Close(stream, is_reset):
                self._close(stream, is_reset=is_reset)
            case messages.SetTimeouts(stream, timeouts):
                self.connections[stream].set_timeouts(timeouts)
            case messages.Listen(binding, backlog):
                self.listeners[binding] = backlog
            case messages.Accept(binding):
                self.unaccepted[binding] -= 1
            case messages.Unbind(binding):
                self.listeners.pop(binding, None)
            case _:
                raise AssertionError(f"unknown effect {effect!r}")

    def close_all(self, resets: Container[Stream]) -> None:
        """Close the ports and connections of a process that has ended, and reset those given."""
        self.listeners.clear()
        self.unaccepted.clear()
        self.connected_udp.clear()
        for stream in list(self.connections):
            self._close(stream, is_reset=stream in resets)

    def lingering_ports(self) -> messages.PortsLinger:
        now = self._world.now
        return messages.PortsLinger({port: end - now for port, end in self._lingering.items()})

    def binding_at(self, transport: Transport, address: Address) -> Binding | None:
        """Return the binding that receives at an address, if there is one."""
        for host in (address.host, wildcard_of(address.host)):
            if (binding := Binding(transport, Address(host, address.port))) in self.listeners:
                return binding
        return None

    def faults_on(self, route: StreamNetwork) -> FaultTable:
        """Return the host's faults, none of which apply to its loopback."""
        return self.host.faults if route is self._world.streams else FaultTable()

    def ask(
        self, port: int, request: bytes, on_input: Callable[[StreamInput], None]
    ) -> Callable[[], None]:
        """Send a request to one of the host's TCP ports as an observer, whom no fault affects.

        Returns:
            The function that closes the connection.
        """
        to = Address(self.host.address.host, port)
        route = self._route(to)
        observer = _ObserverPort(self, route, on_input)
        route.dial(observer, Stream(False, 0), to, request)
        return partial(route.abandon, observer)

    def report_closed_port(self, closed: _Port, route: StreamNetwork, source: Address) -> None:
        """Answer a UDP packet with an ICMP error, if its sender would notice that."""
        sender = self._interface_at(source)
        if sender is None or sender.connected_udp.get(source) != closed.address:
            return
        there, network = _Port(sender, route, source), route.network
        if not network.blocks_stream(closed, there, source):
            arrival = self._world.now + network.stream_delay(closed, there, source)
            error = messages.PortUnreachable(source, closed.address)
            self._world.schedule.at(arrival, sender.deliver, error)

    def _send_packet(self, packet: messages.SendPacket) -> None:
        if packet.is_connected:
            self.connected_udp[packet.source] = packet.to
        route = self._route(packet.to)
        route.network.send_datagram(_Port(self, route, packet.source), packet.to, packet.data)
        if route is self._world.streams:
            self._traffic.datagrams_sent += 1
            self._traffic.datagram_bytes_sent += len(packet.data)

    def _connect(self, stream: Stream, source: Address, to: Address) -> None:
        route = self._route(to)
        port = _ConnectedPort(self, route, source)
        route.dial(port, stream, to, b"")
        end = port.streams[stream]
        end.on_established = partial(self.deliver, messages.Connected(stream))
        self.connections[stream] = port.connection = Connection(route, end)
        if route is self._world.streams:
            self._traffic.streams_opened += 1

    def _close(self, stream: Stream, *, is_reset: bool) -> None:
        connection = self.connections.pop(stream)
        if stream.inbound and not (is_reset or connection.has_peer_ended):
            self._lingering[connection.end.host.address.port] = self._world.now + TIME_WAIT
        connection.close(is_reset=is_reset)

    def _interface_at(self, address: Address) -> Interface | None:
        return self if is_loopback(address.host) else self._interfaces.get(address.host)

    def _route(self, to: Address) -> StreamNetwork:
        """Return the network that leads to an address, and make sure that it has a port there."""
        target = self._interface_at(to)
        route = self._loopback if target is self else self._world.streams
        # A closed port needs an endpoint too, or its host's links and faults would not apply.
        if target and to.port != GOSSIP_PORT and route.network.endpoint_at(to) is None:
            route.network.attach(_Port(target, route, to))
        return route


class _Port:
    """A `StreamHost` that passes packets and new connections to the socket that is bound to it."""

    is_logged: ClassVar[bool] = True
    needs_acks = False
    """False, because `Connection` waits for acknowledgements itself."""
    boots = 0

    def __init__(self, interface: Interface, route: StreamNetwork, address: Address) -> None:
        self.name, self.region = interface.host.name, interface.host.region
        self.address = address
        self.faults = interface.faults_on(route)
        self.streams: dict[Stream, StreamEnd] = {}
        self._interface, self._route = interface, route

    def receive_datagram(self, data: bytes, source: Address) -> None:
        if binding := self._interface.binding_at("udp", self.address):
            self._interface.deliver(messages.PacketArrived(binding, source, data))
            return
        network = self._route.network
        if network.log is not None:
            network.log.reject(network.schedule.now, source, self.address)
        self._interface.report_closed_port(self, self._route, source)

    def is_listening(self) -> bool:
        return self._interface.binding_at("tcp", self.address) is not None

    def can_accept(self) -> bool:
        interface = self._interface
        binding = interface.binding_at("tcp", self.address)
        return binding is not None and interface.unaccepted[binding] < interface.listeners[binding]

    def next_inbound(self) -> Stream:
        return Stream(True, next(self._interface.inbound_numbers))

    def receive_stream(self, incoming: StreamInput) -> None:
        interface, stream = self._interface, incoming.stream
        binding = interface.binding_at("tcp", self.address)
        if isinstance(incoming, StreamOpened) and binding:
            end = self.streams.pop(stream)
            assert end.peer is not None
            end.host = port = _ConnectedPort(interface, self._route, self.address)
            port.streams[stream] = end
            interface.connections[stream] = port.connection = Connection(self._route, end)
            interface.unaccepted[binding] += 1
            remote = end.peer.host.address
            interface.deliver(messages.ConnectionArrived(binding, stream, self.address, remote))


class _ConnectedPort(_Port):
    """The `StreamHost` of a single connection, which may outlive its listener."""

    connection: Connection

    def is_listening(self) -> bool:
        return True

    def receive_stream(self, incoming: StreamInput) -> None:
        if isinstance(incoming, StreamReceived):
            self.connection.note_arrival(opens_window=not incoming.data)
        else:
            self.connection.has_peer_ended = True
        # A closed connection lives on until its data is sent, and its ID may be in use again.
        if self._interface.connections.get(incoming.stream) is self.connection:
            self._interface.deliver(incoming)


class _ObserverPort(_Port):
    """The client of `Interface.ask`. It reads everything at once."""

    def __init__(
        self, interface: Interface, route: StreamNetwork, on_input: Callable[[StreamInput], None]
    ) -> None:
        super().__init__(interface, route, Address(LOOPBACK, 1))
        self._on_input = on_input

    def is_listening(self) -> bool:
        return True

    def receive_stream(self, incoming: StreamInput) -> None:
        self._on_input(incoming)

"""Moves bytes between real sockets and the simulated network. It knows no protocol rule.

Packets between two simulated nodes never get here.
"""

import selectors
import socket
from contextlib import ExitStack, suppress

from swimnomad.base.fault_table import FaultTable
from swimnomad.base.names import OUTSIDE, Address
from swimnomad.errors import UsageError, error_text
from swimnomad.sim.host import Host
from swimnomad.sim.inbox import BACKLOG_MAX
from swimnomad.sim.network import Endpoint
from swimnomad.sim.world import World
from swimnomad.tools.served.gossip.connections import READ_BYTES, Connection, ConnectionTable

READS_MAX = 32
"""Packets or connections that one socket delivers per poll. The kernel buffers or drops others."""


def is_loopback(address: Address) -> bool:
    """Return whether an address is in 127.0.0.0/8, the only network that the bridge reaches."""
    return address.host.startswith("127.")


class Bridge:
    """The gossip ports of the nodes, and the network's `Gateway` to all other addresses.

    Attributes:
        faults: The link faults of the outside peers.
        selector: Has all sockets, each with the function that handles its events.
    """

    def __init__(self, world: World, faults: FaultTable) -> None:
        self.world, self.faults = world, faults
        self.selector = selectors.DefaultSelector()
        self.connections = ConnectionTable(world, self.selector, self.faults)
        self._ports: dict[Address, _GossipPort] = {}
        """The latest port at each address of a node. That of a stopped node is closed."""

    def open(self, host: Host) -> None:
        """Listen at a running node's address until its process ends, or raise `UsageError`."""
        try:
            self._ports[host.address] = port = _GossipPort(self, host)
        except OSError as error:
            text = f"node {host.name} cannot listen for gossip on {host.address}"
            raise UsageError(f"{text}: {error_text(error)}") from None
        host.companions.append(port)

    def poll(self) -> None:
        """Pass on whatever has arrived, at the current simulated time."""
        for key, events in self.selector.select(0):
            key.data(events)

    def send(self, source: Address, to: Address, data: bytes) -> None:
        """Send a real UDP packet from a node's port. As on any network, it may be lost."""
        if is_loopback(to) and source in self._ports:
            with suppress(OSError):
                self._ports[source].udp.sendto(data, to)

    def close(self) -> None:
        """Close all sockets."""
        self.connections.close()
        for port in self._ports.values():
            port.end()
        self.selector.close()

    # --- `Gateway` implementation -----------------------------------------------------------------

    def is_outside(self, address: Address) -> bool:
        return address not in self._ports

    def udp_peer(self, address: Address) -> Endpoint | None:
        return _UdpPeer(self, address) if self._is_reachable(address) else None

    def tcp_peer(self, address: Address) -> Connection | None:
        return Connection(self.connections, address) if self._is_reachable(address) else None

    def _is_reachable(self, address: Address) -> bool:
        return self.is_outside(address) and is_loopback(address)


class _UdpPeer:
    """An outside address as an `Endpoint`. It lasts for one packet, so peers need no table."""

    def __init__(self, bridge: Bridge, address: Address) -> None:
        self.name = self.region = OUTSIDE
        self.address, self.faults, self._bridge = address, bridge.faults, bridge

    def receive_datagram(self, data: bytes, source: Address) -> None:
        self._bridge.send(source, self.address, data)


class _GossipPort:
    """The UDP and TCP sockets of one process, as its `Companion`."""

    def __init__(self, bridge: Bridge, host: Host) -> None:
        self._bridge, self._host, self._selector = bridge, host, bridge.selector
        with ExitStack() as opened:
            self.udp = opened.enter_context(socket.socket(type=socket.SOCK_DGRAM))
            self.udp.bind(host.address)
            self._tcp = socket.create_server(host.address, backlog=BACKLOG_MAX)
            opened.pop_all()
        for sock, handle in ((self.udp, self._receive), (self._tcp, self._accept)):
            sock.setblocking(False)
            self._selector.register(sock, selectors.EVENT_READ, handle)

    def _receive(self, events: int) -> None:
        with suppress(OSError):  # Usually there is nothing left to read.
            for _ in range(READS_MAX):
                data, source = self.udp.recvfrom(READ_BYTES)
                if peer := self._bridge.udp_peer(Address(*source)):
                    self._bridge.world.network.send_datagram(peer, self._host.address, data)

    def _accept(self, events: int) -> None:
        if self._host.is_paused:  # As for a real process, connections wait in the kernel.
            self._selector.unregister(self._tcp)
            return
        with suppress(OSError):
            for _ in range(READS_MAX):
                sock, source = self._tcp.accept()
                if connection := self._bridge.tcp_peer(Address(*source)):
                    connection.forward(sock, self._host.address)
                else:
                    sock.close()

    def resume(self) -> None:
        if self._tcp not in self._selector.get_map():
            self._selector.register(self._tcp, selectors.EVENT_READ, self._accept)

    def reschedule_timers(self) -> None:
        """Do nothing: a port has no timers."""

    def end(self) -> None:
        for sock in (self.udp, self._tcp):
            if sock.fileno() >= 0 and sock in self._selector.get_map():
                self._selector.unregister(sock)
            sock.close()

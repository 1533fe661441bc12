"""Real TCP connections, each spliced to a connection of the simulated network."""

import selectors
import socket
from contextlib import suppress
from typing import ClassVar

from swimnomad.base.fault_table import FaultTable
from swimnomad.base.names import OUTSIDE, OUTSIDE_HOST, Address, Stream
from swimnomad.protocol.swim.inputs import StreamEnded, StreamFailed, StreamOpened, StreamReceived
from swimnomad.sim.streams import Segment, StreamEnd, StreamInput
from swimnomad.sim.world import World

READ_BYTES = 65_536
CONNECTIONS_MAX = 128
"""Open connections beyond which the oldest is closed, so that stalled ones lock out no peer."""
BYTES_MAX = 32 << 20
"""Bytes carried by all open connections, beyond which the one with the most is closed."""
LIFETIME = 60.0
"""Simulated seconds after which a connection is closed; twice the longest timeout of a profile."""


class ConnectionTable:
    """The open connections, within the limits above."""

    def __init__(self, world: World, selector: selectors.BaseSelector, faults: FaultTable) -> None:
        self.world, self.selector, self.faults = world, selector, faults
        self.sizes: dict[Connection, int] = {}
        """The bytes that each has carried, oldest connection first. All may still be buffered."""

    def add(self, connection: Connection) -> None:
        """Count a new connection."""
        if len(self.sizes) >= CONNECTIONS_MAX:
            next(iter(self.sizes)).close()
        self.sizes[connection] = 0

    def count(self, connection: Connection, size: int) -> None:
        """Count bytes in either direction. This may close the connection."""
        self.sizes[connection] += size
        if sum(self.sizes.values()) > BYTES_MAX:
            max(self.sizes, key=self.sizes.__getitem__).close()

    def close_expired(self) -> None:
        """Close the connections that have outlived `LIFETIME`."""
        for connection in list(self.sizes):
            if connection.opened_at + LIFETIME < self.world.now:
                connection.close()

    def close(self) -> None:
        """Close all connections."""
        for connection in list(self.sizes):
            connection.close()


class Connection:
    """A `StreamHost` with one connection, which continues over a real socket to `peer`."""

    is_logged: ClassVar[bool] = False
    needs_acks: ClassVar[bool] = False

    def __init__(self, table: ConnectionTable, peer: Address) -> None:
        self.name = self.region = OUTSIDE
        self.address, self.faults = Address(OUTSIDE_HOST, peer.port), table.faults
        self.boots, self.opened_at = 1, table.world.now
        self.streams: dict[Stream, StreamEnd] = {}
        self._table, self._peer, self._network = table, peer, table.world.streams
        self._socket: socket.socket | None = None
        self._events = 0
        """The events for which the socket is registered."""
        self._unsent = bytearray()
        self._has_peer_ended = self._has_node_ended = False

    def forward(self, accepted: socket.socket, to: Address) -> None:
        """Connect to a simulated node, on behalf of the peer that has opened a real connection."""
        self._adopt(accepted)
        self._network.dial(self, Stream(False, 1), to, b"")
        self._update_events()

    def close(self) -> None:
        """Close the socket, and reset the simulated connection."""
        self._network.abandon(self)
        if self._socket is not None:
            if self._events:
                self._table.selector.unregister(self._socket)
            self._socket.close()
            self._socket = None
            del self._table.sizes[self]

    def _adopt(self, sock: socket.socket) -> None:
        self._table.add(self)
        self._socket = sock
        sock.setblocking(False)

    def _connect(self, source: str) -> None:
        try:
            self._adopt(sock := socket.socket())
            sock.bind((source, 0))
            with suppress(BlockingIOError):  # The first read or write reports the outcome.
                sock.connect(self._peer)
        except OSError as error:
            self._fail(error)

    def _fail(self, error: OSError) -> None:
        """Close the connection. The node sees a reset, unless the peer has refused it."""
        if isinstance(error, ConnectionRefusedError):
            for end in self.streams.values():
                assert end.peer is not None
                world = self._table.world
                world.schedule.at(world.now, self._network.fail, end.peer, "connection refused")
        self.close()

    def _on_ready(self, events: int) -> None:
        if self._socket is None:  # An earlier event of the same poll has closed it.
            return
        try:
            with suppress(BlockingIOError):
                if events & selectors.EVENT_WRITE:
                    del self._unsent[: self._socket.send(self._unsent)]
                if events & selectors.EVENT_READ:
                    self._on_data(self._socket.recv(READ_BYTES))
        except OSError as error:
            self._fail(error)
        self._update_events()

    def _on_data(self, data: bytes) -> None:
        (end,) = self.streams.values()
        if data:
            self._network.write(end, data)
            self._table.count(self, len(data))
        else:  # The peer may still be waiting for the reply.
            self._has_peer_ended = True
            self._network.signal(end, Segment.END)

    def _update_events(self) -> None:
        if self._has_node_ended and not self._unsent:
            self.close()
        events = 0 if self._has_peer_ended or self._has_node_ended else selectors.EVENT_READ
        events |= selectors.EVENT_WRITE if self._unsent else 0
        if self._socket is None or events == self._events:
            return
        if self._events:
            self._table.selector.unregister(self._socket)
        if events:
            self._table.selector.register(self._socket, events, self._on_ready)
        self._events = events

    # --- `StreamHost` implementation --------------------------------------------------------------

    def receive_stream(self, incoming: StreamInput) -> None:
        match incoming:
            case StreamOpened():
                self._connect(incoming.peer.host)
            case StreamReceived():
                self._unsent += incoming.data
                self._table.count(self, len(incoming.data))
            case StreamEnded():
                self._has_node_ended = True
            case StreamFailed():
                self.close()
        self._update_events()

    def receive_datagram(self, data: bytes, source: Address) -> None:
        """Do nothing: the network sends no packets to a connection."""

    def is_listening(self) -> bool:
        """Return True. Only the real connection shows whether the peer is listening."""
        return True

    def can_accept(self) -> bool:
        return True

    def next_inbound(self) -> Stream:
        return Stream(True, 1)

"""The TCP side of a gossip endpoint: the listener and the open connections."""

import socket

import trio

from swimnomad.base.names import Address, Stream, address_of, is_loopback
from swimnomad.errors import error_text
from swimnomad.live.gossip.connection import Connection, NoteConnected, StreamLimits
from swimnomad.live.gossip.counters import AcceptFailed, EndpointCounters, StreamRefused
from swimnomad.live.gossip.forking import close_on_fork
from swimnomad.live.runtime.inbox import Inbox
from swimnomad.live.runtime.peer_guard import PeerGuard
from swimnomad.protocol.swim.remarks import NoteRemark
lazy from swimnomad.live.gossip.shim import FaultShim

ACCEPT_PAUSE_MIN = 0.005
ACCEPT_PAUSE_MAX = 1.0
_ACCEPTS_PER_WAKE = 4
"""Connections accepted per wake-up; kept low because expensive joins would delay probes."""


class StreamTable:
    """The connections that the core may refer to, keyed by stream."""

    def __init__(
        self,
        local: Address,
        inbox: Inbox,
        counters: EndpointCounters,
        limits: StreamLimits,
        faults: FaultShim | None,
        guard: PeerGuard | None,
        remark: NoteRemark,
    ) -> None:
        self._inbox = inbox
        self._counters = counters
        self._limits = limits
        self._faults = faults
        self._guard = guard
        self._remark = remark
        self._known: dict[Stream, Connection] = {}
        self._inbound_open = 0
        self._inbound_numbers = 0
        # memberlist lets the kernel pick the source address. On loopback that hides the caller,
        # and fault rules match by host, so only there do we bind the source explicitly.
        self._loopback_source = local.host if is_loopback(local.host) else None

    def __len__(self) -> int:
        return len(self._known)

    def __contains__(self, stream: Stream) -> bool:
        return stream in self._known

    @property
    def inbound_open(self) -> int:
        """The number of open inbound connections, including lingering ones."""
        return self._inbound_open

    def open(
        self,
        stream: Stream,
        to: Address,
        data: bytes,
        nursery: trio.Nursery,
        note_connected: NoteConnected | None,
    ) -> None:
        """Start connecting to `to`, and send `data` once connected."""
        assert not stream.inbound
        assert stream not in self._known, "stream numbers are never reused"
        connection = self._connection(stream, to)
        self._counters.streams_out += 1
        if data:
            connection.write(data)
        source = self._loopback_source if is_loopback(to.host) else None
        nursery.start_soon(connection.run_outbound, source, self._guard, note_connected)

    def write(self, stream: Stream, data: bytes) -> None:
        """Queue bytes on a stream, if it still exists."""
        connection = self._known.get(stream)
        if connection is not None:
            connection.write(data)

    def close(self, stream: Stream) -> None:
        """Close a stream after flushing its output, if it still exists."""
        connection = self._known.pop(stream, None)
        if connection is not None:
            connection.close()

    def forget(self, stream: Stream) -> None:
        """Drop a stream; the core has already been notified that it failed."""
        self._known.pop(stream, None)

    async def accept_forever(self, listener: socket.socket, nursery: trio.Nursery) -> None:
        """Accept connections until cancelled.

        Errors mean that the system is out of file descriptors or memory. After each one the
        listener backs off, doubling from 5 ms to 1 s, until an accept succeeds.
        """
        pause = 0.0
        while True:
            await trio.lowlevel.wait_readable(listener)
            for _ in range(_ACCEPTS_PER_WAKE):
                try:
                    sock, peer = listener.accept()
                except BlockingIOError, ConnectionAbortedError:
                    break
                except OSError as error:
                    self._counters.accept_errors += 1
                    self._remark(AcceptFailed(error_text(error)))
                    pause = min(max(2 * pause, ACCEPT_PAUSE_MIN), ACCEPT_PAUSE_MAX)
                    await trio.sleep(pause)
                    break
                pause = 0.0
                close_on_fork(sock)
                self._accept(sock, address_of(peer), nursery)

    def _accept(self, sock: socket.socket, peer: Address, nursery: trio.Nursery) -> None:
        if self._guard is not None and not self._guard.admits(sock, peer):
            sock.close()
            return
        if self._inbound_open >= self._limits.streams_max:
            self._counters.streams_refused += 1
            self._remark(StreamRefused(peer))
            sock.close()
            return
        sock.setblocking(False)
        self._counters.streams_in += 1
        self._inbound_open += 1
        self._inbound_numbers += 1
        connection = self._connection(Stream(True, self._inbound_numbers), peer)
        nursery.start_soon(self._serve_inbound, connection, sock)

    async def _serve_inbound(self, connection: Connection, sock: socket.socket) -> None:
        try:
            await connection.run_inbound(sock)
        finally:
            self._inbound_open -= 1

    def _connection(self, stream: Stream, remote: Address) -> Connection:
        connection = Connection(
            stream, remote, self._inbox, self._counters, self._limits, self._faults
        )
        self._known[stream] = connection
        return connection

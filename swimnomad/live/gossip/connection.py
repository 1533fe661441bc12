"""One gossip TCP connection, with bounded buffers and guaranteed termination.

The task that owns the core opens, writes and closes without blocking; one background task connects
and reads, and another writes. A connection ends in one of two ways. If the core closes it, input
stops and pending output is flushed for a bounded time. If it fails, `StreamFailed` is posted once.
EOF from the peer (`StreamEnded`) does not end it, since we can still write.
"""

import errno
import math
import os
import socket
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

import trio

from swimnomad.base.names import Address, Stream, address_of
from swimnomad.base.values import Value
from swimnomad.errors import error_text
from swimnomad.live.gossip.bind import family_of
from swimnomad.live.gossip.counters import EndpointCounters
from swimnomad.live.gossip.forking import close_on_fork
from swimnomad.live.runtime.inbox import Inbox
from swimnomad.live.runtime.peer_guard import PeerGuard
from swimnomad.protocol.swim.inputs import StreamEnded, StreamFailed, StreamOpened, StreamReceived

if TYPE_CHECKING:  # An embedded member does not need the RPC and TLS modules.
    from swimnomad.live.gossip.shim import FaultShim

_IP_BIND_ADDRESS_NO_PORT = 24  # linux/in.h; the socket module does not name it
_UNREAD_READS_MAX = 16
_CONNECTING = getattr(errno, "WSAEWOULDBLOCK", errno.EINPROGRESS)  # Windows has its own code

NoteConnected = Callable[[Stream], None]
"""Called when an outbound connection is established, just before its request is written."""


class StreamLimits(Value, frozen=True):
    """Per-connection and overall limits for TCP connections."""

    streams_max: int = 1024
    """Maximum number of concurrent inbound connections; any more are closed immediately."""
    chunk_bytes: int = 65_536
    """Maximum number of bytes per read."""
    read_bytes_max: int = 64 * 1024 * 1024
    """Maximum bytes a peer may send on one connection. Well above any protocol message, so that
    the core's own limits apply first."""
    write_bytes_max: int = 64 * 1024 * 1024
    """Maximum number of bytes queued for writing on one connection."""
    linger: float = 10.0
    """Seconds that a closed connection may take to flush its output."""
    hold_max: float = 60.0
    """Seconds that fault rules may stall an accepted connection before it is dropped."""


@dataclass(eq=False, repr=False)
class Connection:
    """One TCP connection of an endpoint."""

    stream: Stream
    remote: Address
    inbox: Inbox
    counters: EndpointCounters
    limits: StreamLimits
    faults: FaultShim | None

    def __post_init__(self) -> None:
        self._local = Address("?", 0)
        self._output: deque[bytes] = deque()
        self._output_bytes = 0
        self._output_changed = trio.Event()
        self._is_over = False
        # Scopes may be cancelled before they are entered: closing works at any moment.
        self._opening = trio.CancelScope()
        self._reading = trio.CancelScope()
        self._writing = trio.CancelScope()

    # Called by the task that owns the core.

    def write(self, data: bytes) -> None:
        """Queue bytes for sending, and fail the connection if too many are pending."""
        if self._is_over:
            return
        if self._output_bytes + len(data) > self.limits.write_bytes_max:
            self._fail(f"write tcp {self._local}->{self.remote}: send buffer full")
            return
        self._output.append(data)
        self._output_bytes += len(data)
        self._output_changed.set()

    def close(self) -> None:
        """Stop reading, and close once the output is flushed or the linger time expires."""
        self._is_over = True
        self._opening.cancel()
        self._reading.cancel()
        self._writing.deadline = min(
            self._writing.deadline, trio.current_time() + self.limits.linger
        )
        self._output_changed.set()

    # The connection's own task.

    async def run_outbound(
        self, source: str | None, guard: PeerGuard | None, note_connected: NoteConnected | None
    ) -> None:
        """Connect, optionally from the address `source`, and run the connection until it ends."""
        sock: socket.socket | None = None
        try:
            with self._opening:
                if self.faults is not None:
                    await self.faults.hold_stream(False, self.remote.host, b"")
                sock = open_towards(self.remote, source)
                await _connect(sock, self.remote, guard)
            if sock is not None and not self._opening.cancelled_caught:
                if note_connected is not None:
                    note_connected(self.stream)
                await self._transfer(sock)
        except _DialError as error:
            self._fail(str(error))
        finally:
            if sock is not None:
                sock.close()

    async def run_inbound(self, sock: socket.socket) -> None:
        """Report an accepted connection to the core and run it until it ends."""
        with sock:
            if self.faults is not None:
                with trio.move_on_after(self.limits.hold_max) as waiting:
                    await self.faults.hold_stream(True, self.remote.host, b"")
                if waiting.cancelled_caught:
                    return
            await self.inbox.put(StreamOpened(self.stream, self.remote))
            await self._transfer(sock)

    async def _transfer(self, sock: socket.socket) -> None:
        try:
            self._local = address_of(sock.getsockname())
            # Messages are written whole, so Nagle's algorithm would only delay them.
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        except OSError as error:
            self._fail(self._failure_text("read", error))
            return
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._write_until_closed, sock)
            with self._reading:
                await self._read_to_end(sock)

    async def _read_to_end(self, sock: socket.socket) -> None:
        total = 0
        while True:
            await trio.lowlevel.wait_readable(sock)
            try:
                data = sock.recv(self.limits.chunk_bytes)
            except BlockingIOError:
                continue
            except OSError as error:
                self._fail(self._failure_text("read", error))
                return
            if not data:
                if not self._is_over:
                    self.inbox.post(StreamEnded(self.stream))
                return
            total += len(data)
            self.counters.stream_bytes_in += len(data)
            if total > self.limits.read_bytes_max:
                self._fail(f"read tcp {self._local}->{self.remote}: read limit exceeded")
                return
            if self.faults is not None:
                await self.faults.hold_stream(True, self.remote.host, data)
            await self.inbox.put(StreamReceived(self.stream, data), len(data))

    async def _write_until_closed(self, sock: socket.socket) -> None:
        with self._writing:
            try:
                while self._output or not self._is_over:
                    if self._output:
                        await self._write_piece(sock, self._output[0])
                        self._output_bytes -= len(self._output.popleft())
                    else:
                        self._output_changed = trio.Event()
                        await self._output_changed.wait()
            except OSError as error:
                self._fail(self._failure_text("write", error))
        if self._output:
            self.counters.streams_aborted += 1
        _discard_unread(sock)

    async def _write_piece(self, sock: socket.socket, data: bytes) -> None:
        if self.faults is not None:
            await self.faults.hold_stream(False, self.remote.host, data)
        rest = memoryview(data)
        while rest:
            try:
                sent = sock.send(rest)
            except BlockingIOError:
                await trio.lowlevel.wait_writable(sock)
                continue
            self.counters.stream_bytes_out += sent
            rest = rest[sent:]

    def _failure_text(self, call: str, error: OSError) -> str:
        """Format a read or write error in Go's style."""
        return f"{call} tcp {self._local}->{self.remote}: {call}: {error_text(error)}"

    def _fail(self, reason: str) -> None:
        """Report the failure, unless the connection has already ended, and stop its tasks."""
        if not self._is_over:
            self._is_over = True
            self.counters.stream_failures += 1
            self.inbox.post(StreamFailed(self.stream, reason))
        self._reading.cancel()
        self._writing.deadline = -math.inf
        self._output.clear()
        self._output_changed.set()


class _DialError(Exception):
    """A failure to connect, with a human-readable message."""


def open_towards(to: Address, source: str | None) -> socket.socket:
    """Create a non-blocking TCP socket for `to`, bound to `source` if possible."""
    try:
        sock = socket.socket(family_of(to.host), socket.SOCK_STREAM)
    except OSError as error:
        raise _DialError(f"dial tcp {to}: socket: {error_text(error)}") from None
    close_on_fork(sock)
    sock.setblocking(False)
    if source is not None:
        try:
            # The port is chosen on connecting, when the whole four-tuple is known: otherwise
            # all connections of this machine would share one range of ports.
            sock.setsockopt(socket.IPPROTO_IP, _IP_BIND_ADDRESS_NO_PORT, 1)
            sock.bind((source, 0))
        except OSError:
            pass  # The source address is optional; let the kernel choose.
    return sock


async def _connect(sock: socket.socket, to: Address, guard: PeerGuard | None) -> None:
    try:
        code = sock.connect_ex((to.host, to.port))
        if code == _CONNECTING:
            await trio.lowlevel.wait_writable(sock)
            code = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if code != 0:
            raise OSError(code, os.strerror(code))
        if guard is not None:
            await guard.check_server(sock)
    except OSError as error:
        raise _DialError(f"dial tcp {to}: connect: {error_text(error)}") from None


def _discard_unread(sock: socket.socket) -> None:
    """Drain a bounded amount of unread input before closing a socket.

    Closing a socket with unread data sends a reset, which can overtake our last response.
    """
    try:
        for _ in range(_UNREAD_READS_MAX):
            if not sock.recv(65_536):
                return
    except OSError:
        return

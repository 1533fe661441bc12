"""The RPC listener, which dispatches each connection on its first byte.

    0x01 calls  0x02 Raft  0x03, 0x06 multiplexed  0x04 TLS, then one of the others  0x05 streaming

A connection is closed silently if its client has too many open, or if the protocol byte is late or
invalid. The reason is logged, using Nomad's messages.

Source: nomad v1.0.4, nomad/rpc.go, listen, handleConn.
"""

import errno
import math
import socket
from collections import Counter
from collections.abc import Awaitable, Callable
from typing import Final

import trio

from swimnomad.base.names import Address, address_of
from swimnomad.errors import UsageError, error_text
from swimnomad.live.rpc.faulty_stream import FaultyStream, StreamFaults
from swimnomad.live.rpc.limits import RpcLimits
from swimnomad.live.rpc.plain import PlainLine, close_gently
from swimnomad.live.rpc.secure import secure
from swimnomad.live.rpc.service import Level, Peer, RpcLog, RpcService, no_log
from swimnomad.live.rpc.serving import (
    CALLS,
    MULTIPLEX,
    MULTIPLEX_V2,
    RAFT,
    STREAMING,
    TLS,
    RpcServer,
)
from swimnomad.live.runtime.peer_guard import PeerGuard
from swimnomad.live.tls.contexts import TlsServer
from swimnomad.live.tls.failures import CertificateRefused, describe_failure
from swimnomad.live.tls.names import names_of

BACKLOG: Final = 512
ACCEPT_PAUSE_MIN: Final = 0.005
ACCEPT_PAUSE_MAX: Final = 5.0
ACCEPT_PAUSE_MAX_TEMPORARY: Final = 1.0
_TEMPORARY: Final = {
    errno.EINTR,
    errno.EMFILE,
    errno.ENFILE,
    errno.ECONNRESET,
    errno.ECONNABORTED,
    errno.ETIMEDOUT,
}
_ACCEPTS_PER_WAKE: Final = 16

RaftHandler = Callable[[trio.abc.Stream, Address], Awaitable[None]]
"""A handler for Raft (0x02) connections; the connection is closed when it returns."""


async def serve_rpc(
    listen: socket.socket | Address,
    service: RpcService,
    limits: RpcLimits | None = None,
    tls: TlsServer | None = None,
    *,
    raft: RaftHandler | None = None,
    log: RpcLog = no_log,
    faults: StreamFaults | None = None,
    guard: PeerGuard | None = None,
    before_accept: Callable[[], Awaitable[None]] | None = None,
    task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Serve RPC until cancelled, then close all connections.

    Args:
        listen: A listening socket, which is closed on exit, or an address to bind; port 0 picks a
            free port.
        service: The provider of RPC methods.
        limits: See `RpcLimits`.
        tls: The TLS configuration; None disables TLS.
        raft: The handler for Raft connections; without one, they are closed.
        log: The log sink.
        faults: Fault rules to apply to connections, if any.
        guard: Decides which local users may connect; None admits all.
        before_accept: Awaited when a connection arrives. Until it returns, the connection stays in
            the backlog, where no timeout applies.
        task_status: Receives the bound address.

    Raises:
        UsageError: The address cannot be bound.
    """
    listener = listen if isinstance(listen, socket.socket) else open_listener(listen)
    with listener:
        listener.setblocking(False)
        local = address_of(listener.getsockname())
        acceptor = Acceptor(RpcServer(service, limits, log), tls, raft, faults)
        async with trio.open_nursery() as nursery:
            task_status.started(local)
            await accept_forever(listener, acceptor, nursery, before_accept, guard)


def open_listener(wanted: Address) -> socket.socket:
    """Create a listening TCP socket.

    Raises:
        UsageError: The address is in use, not local, or not permitted.
    """
    family = socket.AF_INET6 if ":" in wanted.host else socket.AF_INET
    listener = socket.socket(family, socket.SOCK_STREAM)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((wanted.host, wanted.port))
        listener.listen(BACKLOG)
    except OSError as error:
        listener.close()
        raise UsageError(f"cannot listen for RPC on {wanted}: {error_text(error)}") from None
    return listener


async def accept_forever(
    listener: socket.socket,
    acceptor: Acceptor,
    nursery: trio.Nursery,
    before_accept: Callable[[], Awaitable[None]] | None = None,
    guard: PeerGuard | None = None,
) -> None:
    """Accept connections until cancelled.

    After an error, back off exponentially from 5 ms up to 1 s, or up to 5 s if the error does not
    look temporary.
    """
    pause = 0.0
    while True:
        await trio.lowlevel.wait_readable(listener)
        if before_accept is not None:
            await before_accept()
        for _ in range(_ACCEPTS_PER_WAKE):
            try:
                sock, name = listener.accept()
            except BlockingIOError, ConnectionAbortedError:
                break
            except OSError as error:
                is_temporary = error.errno in _TEMPORARY
                most = ACCEPT_PAUSE_MAX_TEMPORARY if is_temporary else ACCEPT_PAUSE_MAX
                pause = min(max(2 * pause, ACCEPT_PAUSE_MIN), most)
                acceptor.log("error", "failed to accept RPC conn", error=error, delay=f"{pause:g}s")
                await trio.sleep(pause)
                break
            pause = 0.0
            remote = address_of(name)
            if (guard and not guard.admits(sock, remote)) or not acceptor.admits(remote):
                sock.close()
                continue
            acceptor.enter(remote)
            nursery.start_soon(_serve_socket, sock, remote, acceptor)


async def _serve_socket(sock: socket.socket, remote: Address, acceptor: Acceptor) -> None:
    with sock:
        try:
            sock.setblocking(False)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            connection = acceptor.hold(
                trio.SocketStream(trio.socket.from_stdlib_socket(sock)), remote
            )
            local = address_of(sock.getsockname())
        except OSError:  # the peer has already disconnected
            acceptor.leave(remote)
            return
        await acceptor.serve(connection, remote, local)


class Acceptor:
    """Enforces connection limits and dispatches each connection by its protocol byte."""

    def __init__(
        self,
        server: RpcServer,
        tls: TlsServer | None = None,
        raft: RaftHandler | None = None,
        faults: StreamFaults | None = None,
    ) -> None:
        self._server = server
        self._limits = server.limits
        self._tls = tls
        self._raft = raft
        self._faults = faults
        self.log = server.log
        self._open: Counter[str] = Counter()
        self._streaming: Counter[str] = Counter()
        self._open_count = 0
        self._handshakes = 0

    @property
    def open_count(self) -> int:
        """The number of open connections."""
        return self._open_count

    @property
    def handshakes(self) -> int:
        """The number of open connections that are still in the handshake."""
        return self._handshakes

    def hold(self, connection: trio.SocketStream, remote: Address) -> trio.abc.Stream:
        """Wrap a connection with the fault rules, if there are any."""
        if self._faults is None:
            return connection
        return FaultyStream(connection, remote.host, self._faults)

    def admits(self, remote: Address) -> bool:
        """Return whether the limits allow another connection from `remote`; log if not."""
        limits = self._limits
        limit = limits.connections_per_client
        if limit and self._open[remote.host] >= limit:
            text = "rejecting client for exceeding maximum RPC connections"
            self.log("error", text, remote_addr=remote, limit=limit)
            return False
        if self._open_count >= limits.connections_max:
            text = "rejecting client: too many RPC connections"
            self.log("error", text, remote_addr=remote, limit=limits.connections_max)
            return False
        if self._handshakes >= limits.handshakes_max:
            text = "rejecting client: too many RPC handshakes in flight"
            self.log("error", text, remote_addr=remote, limit=limits.handshakes_max)
            return False
        return True

    def enter(self, remote: Address) -> None:
        """Register a new connection; `serve` or `leave` must unregister it."""
        self._open[remote.host] += 1
        self._open_count += 1
        self._handshakes += 1

    def leave(self, remote: Address, *, handshake_done: bool = False) -> None:
        """Unregister a connection."""
        self._open_count -= 1
        self._handshakes -= not handshake_done
        _count_down(self._open, remote.host)

    async def serve(self, connection: trio.abc.Stream, remote: Address, local: Address) -> None:
        """Serve a registered connection until it ends, then close it."""
        inbound = _Incoming(self, connection, remote, local)
        try:
            await inbound.run()
        except trio.BrokenResourceError, trio.ClosedResourceError:
            pass
        finally:
            self.leave(remote, handshake_done=inbound.handshake_done)
            await trio.aclose_forcefully(inbound.connection)


class _Incoming:
    """The handshake and dispatch of one incoming connection."""

    def __init__(
        self, acceptor: Acceptor, connection: trio.abc.Stream, remote: Address, local: Address
    ) -> None:
        self._acceptor = acceptor
        self._remote = remote
        self._local = local
        self._certificate_names: tuple[str, ...] = ()
        self.connection = connection
        self.handshake_done = False

    async def run(self) -> None:
        acceptor = self._acceptor
        limit = acceptor._limits.handshake_timeout or math.inf
        first = await self._first_byte(limit)
        tls = (
            acceptor._tls
            if acceptor._tls is not None and acceptor._tls.context is not None
            else None
        )
        if first == TLS:
            if tls is None:
                self._log("warn", "TLS connection attempted, server not configured for TLS")
                return
            if not await self._upgrade(tls, limit):
                return
            self._end_handshake()
            first = await self._first_byte(math.inf)
            if first == TLS:
                text = "TLS connection attempting to establish inner TLS connection"
                self._log("error", text)
                return
        elif first is not None and tls is not None and tls.required:
            self._log("warn", "non-TLS connection attempted with RequireTLS set")
            return
        self._end_handshake()
        if first is not None:
            await self._dispatch(first)

    def _log(self, level: Level, text: str, **pairs: object) -> None:
        self._acceptor.log(level, text, remote_addr=self._remote, **pairs)

    def _end_handshake(self) -> None:
        if not self.handshake_done:
            self.handshake_done = True
            self._acceptor._handshakes -= 1

    async def _first_byte(self, limit: float) -> int | None:
        """Read one byte, or return None on timeout, error or EOF."""
        reason = "i/o timeout"
        with trio.move_on_after(limit):
            try:
                data = await self.connection.receive_some(1)
                return data[0] if data else None
            except trio.BrokenResourceError as error:
                reason = describe_failure(error)
        text = f"read tcp {self._local}->{self._remote}: {reason}"
        self._acceptor.log("error", "failed to read first RPC byte", error=text)
        return None

    async def _upgrade(self, tls: TlsServer, limit: float) -> bool:
        """Perform the TLS handshake and return whether it succeeded."""
        assert tls.context is not None
        reason = "i/o timeout"
        with trio.move_on_after(limit):
            try:
                secured = await secure(self.connection, tls.context, is_server=True)
                tls.check_peer(secured)
                self._certificate_names = tuple(names_of(secured.getpeercert()))
                self.connection = secured
                return True
            except (trio.BrokenResourceError, CertificateRefused) as error:
                reason = describe_failure(error)
        self._log("warn", "failed TLS handshake", error=reason)
        return False

    async def _dispatch(self, first: int) -> None:
        acceptor, server = self._acceptor, self._acceptor._server
        peer = Peer(self._remote, certificate_names=self._certificate_names)
        if first == CALLS:
            await self._serve_line(server.serve_calls, peer)
        elif first in (MULTIPLEX, MULTIPLEX_V2):
            await server.serve_session(self.connection, first, peer)
        elif first == STREAMING:
            await self._serve_streaming(peer)
        elif first == RAFT and acceptor._raft is not None:
            await acceptor._raft(self.connection, self._remote)
        elif first == RAFT:
            self._log("warn", "Raft connection attempted, server does not run Raft")
        else:
            acceptor.log("error", "unrecognized RPC byte", byte=first, remote_addr=self._remote)

    async def _serve_streaming(self, peer: Peer) -> None:
        streaming, host = self._acceptor._streaming, self._remote.host
        limit = self._acceptor._limits.streaming_per_client
        if limit and streaming[host] >= limit:
            text = "rejecting client for exceeding maximum streaming RPC connections"
            self._log("error", text, stream_limit=limit)
            return
        streaming[host] += 1
        try:
            await self._serve_line(self._acceptor._server.serve_streaming, peer)
        finally:
            _count_down(streaming, host)

    async def _serve_line(
        self, serve: Callable[[PlainLine, Peer], Awaitable[None]], peer: Peer
    ) -> None:
        line = PlainLine(self.connection)
        is_whole = False
        async with trio.open_nursery() as nursery:
            nursery.start_soon(line.read_ahead)
            try:
                await serve(line, peer)
                is_whole = True
            except trio.BrokenResourceError, trio.ClosedResourceError:
                pass
            nursery.cancel_scope.cancel()
        if is_whole:
            await close_gently(self.connection)


def _count_down(counter: Counter[str], key: str) -> None:
    counter[key] -= 1
    if not counter[key]:
        del counter[key]

"""The RPC server loop for connections, streams and sessions.

One task per stream reads a request, responds and reads the next. A peer that stalls mid-request or
stops reading is dropped after `stall_timeout`. It may idle between requests indefinitely, since
callers keep streams for reuse. A failure on one stream does not affect the others.

Source: nomad v1.0.4, nomad/rpc.go, handleConn, handleMultiplex, handleMultiplexV2.
"""

import traceback
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

import msgspec
import trio

from swimnomad.errors import MalformedMessage
from swimnomad.live.rpc.calls import CallReceived, ServerCalls
from swimnomad.live.rpc.failures import RpcFailed, SessionClosed, unknown_streaming_method
from swimnomad.live.rpc.limits import RpcLimits
from swimnomad.live.rpc.mux import MuxSession, MuxStream
from swimnomad.live.rpc.plain import ByteStream
from swimnomad.live.rpc.service import (
    Peer,
    PeerStalled,
    RpcLog,
    RpcService,
    StreamingHandler,
    StreamWriter,
    no_log,
)
from swimnomad.live.rpc.streaming import MethodAsked, RpcRequestReceived, ServerHandshake
from swimnomad.live.rpc.yamux.session import YamuxRole

CALLS: Final = 0x01
RAFT: Final = 0x02
MULTIPLEX: Final = 0x03
TLS: Final = 0x04
STREAMING: Final = 0x05
MULTIPLEX_V2: Final = 0x06
"""Protocol bytes. Each `MULTIPLEX_V2` stream starts with `CALLS` or `STREAMING`."""

INTERNAL_ERROR: Final = "internal error"
_SEND_BYTES: Final = 262_144
_GONE: Final = (trio.BrokenResourceError, trio.ClosedResourceError)


class RpcServer:
    """An RPC server for one service, with limits shared across all connections."""

    def __init__(
        self, service: RpcService, limits: RpcLimits | None = None, log: RpcLog = no_log
    ) -> None:
        self.service = service
        self.limits = RpcLimits() if limits is None else limits
        self.log = log
        self._unfinished_bytes = 0

    @property
    def unfinished_bytes(self) -> int:
        """Total bytes buffered for incomplete requests, across all connections."""
        return self._unfinished_bytes

    # --- requests and responses -------------------------------------------------------------------

    async def serve_calls(self, line: ByteStream, peer: Peer) -> None:
        """Serve requests until the peer closes or misbehaves; the caller closes the stream.

        Raises:
            trio.BrokenResourceError: The stream broke.
        """
        calls = ServerCalls(self.limits.message_bytes_max)
        held = 0
        try:
            while True:
                data = await self._receive(line, is_idle=calls.is_idle)
                if not data:
                    return
                received = calls.receive(data)
                # After a complete request, only the rest of this chunk can still be buffered.
                now_held = 0 if calls.is_idle else len(data) + (0 if received else held)
                self._unfinished_bytes += now_held - held
                held = now_held
                if self._unfinished_bytes > self.limits.unfinished_bytes_max:
                    raise MalformedMessage("too much data buffered for incomplete requests")
                for call in received:
                    if not await self._serve_call(calls, call, line, peer):
                        return
                if calls.is_broken:
                    calls.receive(b"")  # raises
        except MalformedMessage as error:
            self.log("error", "RPC error", error=error, connection=peer.address)
        finally:
            self._unfinished_bytes -= held

    async def _serve_call(
        self, calls: ServerCalls, call: CallReceived, line: ByteStream, peer: Peer
    ) -> bool:
        """Serve one call and return whether the stream should stay open."""
        answer = long_body = b""
        stays_open = True
        with line.until_peer_leaves(self.limits.departure_grace):
            try:
                body = await self.service.answer(call.method, call.arguments, peer)
                if len(body) > _SEND_BYTES:  # Copying it behind the header would block the loop.
                    body, long_body = b"", body
                answer = calls.answer(call, body)
            except RpcFailed as failure:
                answer = calls.refuse(call, failure)
                if failure.ends_conversation:
                    self.log("error", "RPC error", error=failure, connection=peer.address)
                    stays_open = False
            except Exception:
                self._log_internal_error(call.method)
                answer = calls.refuse(call, INTERNAL_ERROR)
        if not answer:  # cancelled: the caller has left
            return False
        await self._send(line, answer)
        await self._send(line, long_body)
        return stays_open

    def _log_internal_error(self, method: str) -> None:
        # An exception that a peer provokes in a method must not stop the listener.
        self.log("error", "RPC method raised", method=method, trace=traceback.format_exc())

    # --- streaming --------------------------------------------------------------------------------

    async def serve_streaming(self, line: ByteStream, peer: Peer) -> None:
        """Serve one streaming call.

        Raises:
            trio.BrokenResourceError: The stream broke.
        """
        handshake = ServerHandshake(self.limits.message_bytes_max)
        method, held = "", 0
        received: RpcRequestReceived | None = None
        try:
            while received is None:
                data = await self._receive(line, is_idle=False)
                if not data:
                    return
                held += len(data)
                self._unfinished_bytes += len(data)
                if self._unfinished_bytes > self.limits.unfinished_bytes_max:
                    raise MalformedMessage("too much data buffered for incomplete requests")
                for event in handshake.receive(data):
                    match event:
                        case MethodAsked(method):
                            if not self._offers(method):
                                text = unknown_streaming_method(method)
                                await self._send(line, handshake.refuse(text))
                                raise MalformedMessage(text)
                            await self._send(line, handshake.accept())
                        case RpcRequestReceived():
                            received = event
        except MalformedMessage as error:
            self.log("error", "streaming RPC error", error=error, connection=peer.address)
            return
        finally:
            self._unfinished_bytes -= held
        handler = self.service.streaming(method)
        if handler is not None:
            await self._run(handler, method, received.request, line, peer)
        else:
            await self._run_transfer(method, received, line, peer)

    def _offers(self, method: str) -> bool:
        """Return whether a streaming or transfer method with this name exists."""
        return any(find(method) for find in (self.service.streaming, self.service.transfer))

    async def _run(
        self, handler: StreamingHandler, method: str, request: bytes, line: ByteStream, peer: Peer
    ) -> None:
        writer = StreamWriter(partial(self._send, line))
        with line.until_peer_leaves(0.0):
            try:
                await handler(request, writer, peer)
            except Exception as error:
                match _without_groups(error):
                    case RpcFailed() as failure:
                        await writer.fail(failure.code, failure.text)
                    case trio.BrokenResourceError() | trio.ClosedResourceError():
                        pass
                    case _:
                        self._log_internal_error(method)
                        await writer.fail(500, INTERNAL_ERROR)
        if writer.has_stalled:
            # The method may have swallowed the stall; the caller must not see a clean EOF.
            raise PeerStalled("the peer stopped reading")

    async def _run_transfer(
        self, method: str, received: RpcRequestReceived, line: ByteStream, peer: Peer
    ) -> None:
        handler = self.service.transfer(method)
        assert handler is not None
        transfer = _Transfer(self, line, received.rest)
        try:
            with line.until_peer_leaves(0.0):
                await handler(received.request, transfer, peer)
        except _GONE:
            raise
        except Exception:
            self._log_internal_error(method)
        finally:
            self._unfinished_bytes -= transfer.held

    # --- sessions ---------------------------------------------------------------------------------

    async def serve_session(self, connection: trio.abc.Stream, kind: int, peer: Peer) -> None:
        """Serve a multiplexed connection until it ends."""
        session = MuxSession(connection, YamuxRole.ACCEPTOR, self.limits)
        peer = msgspec.structs.replace(peer, session=session)
        name = "multiplex" if kind == MULTIPLEX else "multiplex_v2"
        async with trio.open_nursery() as nursery:
            await nursery.start(session.run)
            try:
                while True:
                    stream = await session.accept()
                    first = CALLS if kind == MULTIPLEX else await self._first_byte(stream, name)
                    if first not in (CALLS, STREAMING):
                        if session.ended.is_set():
                            continue  # `accept` will raise the reason
                        # As in Nomad, one invalid stream ends the whole session.
                        session.end("unrecognized stream")
                        return
                    nursery.start_soon(self.serve_stream, stream, first, peer)
            except SessionClosed as closed:
                if closed.text != "EOF":
                    text = f"{name} conn accept failed"
                    self.log("error", text, error=closed, connection=peer.address)

    async def _first_byte(self, stream: MuxStream, name: str) -> int | None:
        """Read a stream's protocol byte, or return None if it ends first."""
        try:
            data = await stream.receive_some(1)
        except _GONE:
            return None
        if data and data[0] not in (CALLS, STREAMING):
            self.log("error", f"{name} unrecognized first RPC byte", byte=data[0])
        return data[0] if data else None

    async def serve_stream(self, stream: MuxStream, kind: int, peer: Peer) -> None:
        """Serve one stream of a session until it ends, then close it."""
        serve = self.serve_calls if kind == CALLS else self.serve_streaming
        await self._serve_stream(serve, stream, peer)

    async def serve_called_back(self, session: MuxSession, peer: Peer) -> None:
        """Serve the streams that the peer opens on an outgoing session."""
        async with trio.open_nursery() as nursery:
            try:
                while True:
                    stream = await session.accept()
                    nursery.start_soon(self._serve_stream, self._serve_by_first, stream, peer)
            except SessionClosed:
                pass

    async def _serve_by_first(self, line: ByteStream, peer: Peer) -> None:
        first = await self._receive(line, is_idle=False, bytes_max=1)
        if first and first[0] == CALLS:
            await self.serve_calls(line, peer)
        elif first and first[0] == STREAMING:
            await self.serve_streaming(line, peer)

    async def _serve_stream(
        self, serve: Callable[[ByteStream, Peer], Awaitable[None]], stream: MuxStream, peer: Peer
    ) -> None:
        try:
            await serve(stream, peer)
        except PeerStalled:
            stream.reset()
        except _GONE:
            pass
        finally:
            stream.close()

    # --- moving bytes -----------------------------------------------------------------------------

    async def _receive(
        self, line: ByteStream, *, is_idle: bool, bytes_max: int | None = None
    ) -> bytes:
        """Receive some bytes, applying the stall timeout unless the stream is idle."""
        if is_idle:
            return await line.receive_some(bytes_max)
        with trio.move_on_after(self.limits.stall_timeout):
            return await line.receive_some(bytes_max)
        raise PeerStalled("the peer stalled mid-request")

    async def _send(self, line: ByteStream, data: bytes) -> None:
        """Send all data, applying the stall timeout to each chunk."""
        view = memoryview(data) if len(data) > _SEND_BYTES else data
        for begin in range(0, len(data), _SEND_BYTES):
            with trio.move_on_after(self.limits.stall_timeout) as sending:
                await line.send_all(view[begin : begin + _SEND_BYTES])
            if sending.cancelled_caught:
                raise PeerStalled("the peer stopped reading")


class _Transfer:
    """The server side of a file transfer; its data counts toward the buffer limit until it ends."""

    def __init__(self, server: RpcServer, line: ByteStream, rest: bytes) -> None:
        self._server = server
        self._line = line
        self._rest = rest
        self.held = 0

    async def receive(self) -> bytes:
        rest, self._rest = self._rest, b""
        data = rest or await self._server._receive(self._line, is_idle=False)
        self.held += len(data)
        self._server._unfinished_bytes += len(data)
        if self._server._unfinished_bytes > self._server.limits.unfinished_bytes_max:
            raise PeerStalled("too much data buffered for incomplete requests")
        return data

    async def send(self, data: bytes) -> None:
        await self._server._send(self._line, data)


def _without_groups(error: Exception) -> Exception:
    """Unwrap exception groups that contain a single exception."""
    while isinstance(error, ExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    return error

"""An HTTP connection on Hypercorn's HTTP/1 protocol, with workarounds for Hypercorn 0.19.2.

`hypercorn.trio.serve` accepts connections itself, which rules out per-client limits, responding to
plain HTTP on a TLS port, and reloading certificates. So `serve.py` accepts them instead and creates
a `HypercornConnection` for each. That class takes the place of Hypercorn's `TCPServer`, in which
problems 1 to 6 occur.

The problems, and where each is worked around:

1. The idle timer is a new task after each request, which is a large part of the CPU time of a short
   request (`_close_when_idle`).
2. Pipelined requests are all executed even after the client disconnects; and when the server closes
   a connection, its reader blocks behind them forever (`_reading`).
3. Read-ahead data is buffered twice, 128 KiB for a client that sends requests but never reads the
   responses (`PORTION`).
4. Writes are shielded from cancellation, so a client that never reads blocks a handler, and server
   shutdown, forever (`_write`).
5. Connections are closed with unread input, so the kernel may discard the response just sent, such
   as a 413 for an oversized body (`serve`).
6. The application is not notified when the client closes the connection, so a blocking query or a
   quiet stream continues to run (`_Handlers.disconnect`).
7. If the application responds without reading a body of more than ten chunks, the connection hangs:
   it waits for space in a queue that is no longer read (`_Inbox`).
8. A connection stays open, without an idle timer, after a response that is incomplete or that
   precedes the end of its request (`_Http1.stream_send`).
9. A connection is reused or closed as soon as a request has been read, even if its handler is still
   running (`_Http1._maybe_recycle`).
10. Data that follows a WebSocket upgrade request raises an exception unless the upgrade has been
    accepted (`_Http1.handle`).
11. A plaintext request can upgrade to HTTP/2 regardless of `alpn_protocols`. Most workarounds would
    be needed again for HTTP/2, which Nomad does not support (`_Http1._check_protocol`).
12. An absolute-form request target, as sent to proxies, is treated as a path (`_with_origin_form`).
"""

import logging
import socket
import struct
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, override

import h11
import trio
from hypercorn.events import Closed, RawData, Updated
from hypercorn.protocol.events import StreamClosed
from hypercorn.protocol.h11 import H11Protocol, H11WSConnection
from hypercorn.protocol.ws_stream import WSStream
from hypercorn.trio.task_group import TaskGroup
from hypercorn.typing import ConnectionState
from hypercorn.utils import ClientDisconnectedError
lazy from hypercorn.config import Config
lazy from hypercorn.events import Event
lazy from hypercorn.protocol.events import Event as StreamEvent
lazy from hypercorn.trio.worker_context import WorkerContext
lazy from starlette.types import ASGIApp, Message, Receive, Scope, Send

from swimnomad.live.http.lingering import linger
from swimnomad.live.http.sending import UPGRADE, ResetConnection
lazy from swimnomad.live.http.handshake import Entered

logger = logging.getLogger("swimnomad.http")

PORTION = 8 * 1024
"""Maximum number of bytes per read."""

type _HypercornSend = Callable[[Any], Awaitable[None]]
"""A function that takes an ASGI message. Hypercorn and Starlette type the messages differently."""


class HypercornConnection:
    """An HTTP connection with one client.

    Attributes:
        is_idle: Whether the connection is waiting for a request.
    """

    def __init__(
        self, app: ASGIApp, config: Config, context: WorkerContext, stream: Entered
    ) -> None:
        self.is_idle = True
        self._app = app
        self._config = config
        self._context = context
        self._stream = stream
        self._socket = (
            stream.transport_stream.socket if isinstance(stream, trio.SSLStream) else stream.socket
        )
        self._idle_since = trio.current_time()
        self._should_linger = False
        self._writing = trio.Lock()
        self._reading = trio.CancelScope()
        """The scope of the reader and the idle timer. Cancelling it ends the connection."""

    async def serve(self) -> None:
        """Serve requests until either side ends the connection, then close the stream."""
        try:
            client, server = self._socket.getpeername()[:2], self._socket.getsockname()[:2]
        except OSError:  # already disconnected
            self.close()
            return
        handlers = _Handlers(self._reset)
        app: Any = self._app  # The protocol only passes it on to `handlers`.
        protocol = _Http1(
            app,
            self._config,
            self._context,
            handlers,
            ConnectionState({}),
            ssl=isinstance(self._stream, trio.SSLStream),
            client=client,
            server=server,
            send=self._on_protocol_event,
        )
        async with handlers:
            with self._reading:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self._close_when_idle)
                    await self._read(protocol)
                    self._reading.cancel()
            handlers.disconnect()
        if self._should_linger:
            await linger(self._stream)
        with suppress(trio.ClosedResourceError):  # TLS cannot send its closure alert after `close`
            await self._stream.aclose()

    def close(self) -> None:
        """Close the socket immediately, interrupting any read or write."""
        self._reading.cancel()
        self._socket.close()

    def _reset(self) -> None:
        with suppress(OSError):  # It may be closed already.
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.close()

    async def _read(self, protocol: H11Protocol) -> None:
        """Feed the client's data to the protocol until the client stops sending."""
        while True:
            try:
                data = bytes(await self._stream.receive_some(PORTION))
            except trio.BrokenResourceError, trio.ClosedResourceError:
                return
            await protocol.handle(RawData(data))
            if not data:
                return

    async def _on_protocol_event(self, event: Event) -> None:
        if isinstance(event, RawData) and event.data:
            await self._write(event.data)
        elif isinstance(event, Updated):
            self.is_idle, self._idle_since = event.idle, trio.current_time()
        elif isinstance(event, Closed):
            self._should_linger = True
            async with self._writing:  # The reader may be rejecting a malformed request.
                self._reading.cancel()

    async def _write(self, data: bytes) -> None:
        try:
            async with self._writing:
                await self._stream.send_all(data)
        except trio.BrokenResourceError, trio.ClosedResourceError:
            self.close()
        except trio.Cancelled:
            self.close()  # Part of the data may have been sent, so the stream is unusable.
            raise

    async def _close_when_idle(self) -> None:
        """End the connection once it has been idle for too long, or when the server stops."""
        limit, stop = self._config.keep_alive_timeout, self._context.terminated
        while not stop.is_set():
            now = trio.current_time()
            left = limit - (now - self._idle_since if self.is_idle else 0)
            if left <= 0:
                break
            with trio.move_on_after(left):
                await stop.wait()
        if self.is_idle:  # otherwise it closes after the current response
            self._reading.cancel()


class _Http1(H11Protocol):
    """Hypercorn's HTTP/1 protocol, which parses requests and encodes responses."""

    @override
    async def handle(self, event: Event) -> None:
        """Handle the client's data, but discard it while a WebSocket upgrade is not accepted."""
        is_unaccepted = isinstance(self.stream, WSStream) and self.stream.connection is None
        if not (is_unaccepted and isinstance(event, RawData) and event.data):
            await super().handle(event)

    @override
    async def _create_stream(self, request: h11.Request) -> None:
        await super()._create_stream(request)
        if isinstance(self.connection, H11WSConnection):
            self.connection.buffer.clear()  # data that arrived with the request; see `handle`

    @override
    async def stream_send(self, event: StreamEvent) -> None:
        """Send part of a response. When its handler has ended, reuse or close the connection."""
        if not isinstance(event, StreamClosed):
            await super().stream_send(event)
            return
        await self._close_stream()
        if self.connection.our_state is h11.DONE and self.connection.their_state is h11.DONE:
            await super()._maybe_recycle()
        else:
            await self.send(Closed())

    @override
    async def _maybe_recycle(self) -> None:
        """Do nothing at the end of a request; `stream_send` decides after the response."""

    @override
    async def _check_protocol(self, event: h11.Request) -> None:
        """Ignore a request to upgrade to HTTP/2."""


class _Handlers(TaskGroup):
    """The tasks that run the application for the requests of one connection."""

    def __init__(self, reset: Callable[[], None]) -> None:
        super().__init__()
        self._reset = reset
        self._inbox: _Inbox | None = None
        self._is_connected = True

    @override
    async def spawn_app(
        self, app: Any, config: Config, scope: Any, send: _HypercornSend
    ) -> _HypercornSend:
        """Start the handler of a request, and return the function that passes messages to it."""
        self._inbox = _Inbox(config.max_app_queue_size)
        self.spawn(self._handle, app, scope, self._inbox, send)
        return self._inbox.put

    def disconnect(self) -> None:
        """Notify the current handler that no more input will arrive.

        The handler can still respond, because a client may have closed only its sending side.
        """
        self._is_connected = False
        if self._inbox is not None:
            self._inbox.close()

    async def _handle(
        self, app: ASGIApp, scope: Scope, inbox: _Inbox, send: _HypercornSend
    ) -> None:
        scope = _with_origin_form(scope)
        try:
            if scope["type"] == "websocket":
                await app(*_without_upgrade(scope, inbox.receive, send))
            else:
                await app(scope, inbox.receive, send)
        except ClientDisconnectedError:  # raised by `send` once the client has closed a WebSocket
            pass
        except ResetConnection:
            self._reset()
            return
        except Exception:
            logger.exception("request raised: path=%s", scope["path"])
        if self._is_connected:
            await send(None)  # ends the request, with status 500 if there was no response


class _Inbox:
    """The queue of ASGI messages for one handler. Ending it never blocks, even if it is full."""

    def __init__(self, size: int) -> None:
        self._sender, self._receiver = trio.open_memory_channel[Message](size)

    async def put(self, message: Message) -> None:
        """Add a message, waiting for space. The message is discarded if the queue is closed."""
        if message["type"] in ("http.disconnect", "websocket.disconnect"):
            self.close()
            return
        with suppress(trio.ClosedResourceError):
            await self._sender.send(message)

    def close(self) -> None:
        self._sender.close()

    async def receive(self) -> Message:
        """Return the next message, or a disconnect once the queue is closed and empty."""
        try:
            return await self._receiver.receive()
        except trio.EndOfChannel:
            return {"type": "http.disconnect"}


def _with_origin_form(scope: Scope) -> Scope:
    """Return the scope without a scheme and host in its path."""
    if not scope["path"].startswith(("http://", "https://")):
        return scope
    _, _, rest = scope["path"].partition("://")
    return {**scope, "path": "/" + rest.partition("/")[2]}


def _without_upgrade(scope: Scope, receive: Receive, send: Send) -> tuple[Scope, Receive, Send]:
    """Present a WebSocket upgrade request as a plain GET, as Nomad's API treats it.

    An endpoint that supports WebSockets finds `UPGRADE` in the scope and sends WebSocket messages.
    """

    async def receive_as_http() -> Message:
        message = await receive()
        return message if message["type"] == "http.disconnect" else {"type": "http.request"}

    async def send_as_http(message: Message) -> None:
        await send({**message, "type": f"websocket.{message['type'].removeprefix('websocket.')}"})

    return {**scope, "type": "http", "method": "GET", UPGRADE: True}, receive_as_http, send_as_http

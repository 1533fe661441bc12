"""A Hypercorn connection with workarounds for problems in Hypercorn 0.18.0.

`hypercorn.trio.serve` accepts connections itself, which rules out per-client limits, responding to
plain HTTP on a TLS port, and reloading certificates. So `serve.py` accepts them instead and creates
a `HypercornConnection` for each.

The problems, and where each is worked around:

1. The idle timer outlives the client: a disconnected client keeps its task and connection slot
   until the timer expires (`_read_data`). The timer is also a new task after each request, which
   costs a quarter of the CPU time of a short request (`_idle_timeout`).
2. Pipelined requests are all executed even after the client disconnects; and when the server closes
   a connection, its reader blocks behind them forever (`_stop_reading`).
3. Read-ahead data is buffered twice, 128 KiB for a client that sends requests but never reads the
   responses (`PORTION`).
4. Writes are shielded from cancellation, so a client that never reads blocks a handler, and server
   shutdown, forever (`protocol_send`).
5. Connections are closed with unread input, so the kernel may discard the response just sent, such
   as a 413 for an oversized body (`_close`).
6. If the application responds without reading a body of more than ten chunks, the connection hangs:
   it waits for space in a queue that is no longer read (`_Body`).
7. An absolute-form request target, as sent to proxies, is treated as a path (`ReadsRequests`).
8. A plaintext request can upgrade to HTTP/2 regardless of `alpn_protocols`. Most workarounds would
   be needed again for HTTP/2, which Nomad does not support (`_read_data`).
"""

from typing import Any

import trio
from hypercorn.events import Closed, RawData, Updated
from hypercorn.trio.tcp_server import TCPServer
from hypercorn.typing import ConnectionState
from hypercorn.utils import wrap_app
lazy from hypercorn.config import Config
lazy from hypercorn.events import Event
lazy from hypercorn.trio.worker_context import WorkerContext
lazy from starlette.types import ASGIApp, Message, Receive, Scope, Send

from swimnomad.live.http.lingering import linger
from swimnomad.live.http.sending import UPGRADE

PORTION = 8 * 1024
"""Maximum number of bytes per read."""


class HypercornConnection(TCPServer):
    """An HTTP connection with one client.

    Attributes:
        is_idle: Whether the connection is waiting for a request.
    """

    def __init__(
        self, app: ASGIApp, config: Config, context: WorkerContext, stream: trio.abc.Stream
    ) -> None:
        # Hypercorn's types for applications and streams are narrower than what it serves.
        framework: Any = ReadsRequests(app)
        served: Any = stream
        super().__init__(
            wrap_app(framework, 0, "asgi"), config, context, ConnectionState({}), served
        )
        self.is_idle = True
        self._idle_since = trio.current_time()
        self._is_ending = False
        self._reading = trio.CancelScope()
        self._reader: trio.lowlevel.Task | None = None
        self._has_read = trio.Event()

    def close(self) -> None:
        """Close the socket immediately, interrupting any read or write."""
        getattr(self.stream, "transport_stream", self.stream).socket.close()

    async def protocol_send(self, event: Event) -> None:
        """Handle an event from the HTTP protocol layer, with cancellable writes."""
        if isinstance(event, Updated):
            self.is_idle, self._idle_since = event.idle, trio.current_time()
        elif not isinstance(event, RawData):
            await super().protocol_send(event)
        elif event.data:
            await self._write(event.data)

    async def _write(self, data: bytes) -> None:
        is_sent = False
        try:
            async with self.send_lock:
                await self.stream.send_all(data)
            is_sent = True
        except trio.BrokenResourceError, trio.ClosedResourceError:
            self._stop_reading()
            await self.protocol.handle(Closed())
        finally:
            if not is_sent:  # possibly cancelled mid-write, so the stream is unusable
                self.close()

    async def _idle_timeout(self) -> None:
        """Close the connection once it has been idle for too long, or when the server stops."""
        limit, stop = self.config.keep_alive_timeout, self.context.terminated
        while not stop.is_set():
            now = trio.current_time()
            left = limit - (now - self._idle_since if self.is_idle else 0)
            if left <= 0:
                break
            with trio.move_on_after(left):
                await stop.wait()
        if self.is_idle:  # otherwise it closes after the current response
            await self._initiate_server_close()

    async def _read_data(self) -> None:
        """Feed the client's data to the protocol until either side closes the connection."""
        self._reader = trio.lowlevel.current_task()
        self.protocol.protocol._check_protocol = _stay_with_http_1  # type: ignore[method-assign,union-attr]
        with self._reading:
            while not self._is_ending:
                try:
                    data = bytes(await self.stream.receive_some(PORTION))
                except trio.BrokenResourceError, trio.ClosedResourceError:
                    break
                self._is_ending = not data
                await self.protocol.handle(RawData(data))
        self._is_ending = True
        self._has_read.set()
        await self.protocol.handle(Closed())
        await self.idle_task.stop()

    def _stop_reading(self) -> None:
        """Stop the reader task, whatever it is waiting for."""
        self._is_ending = True
        if trio.lowlevel.current_task() is not self._reader:
            self._reading.cancel()

    async def _close(self) -> None:
        """Close the connection after giving the client time to read the last response."""
        # There is no reader if the client disconnected before it could be served.
        if self._reader is not None and not self._is_ending:
            self._stop_reading()
            if trio.lowlevel.current_task() is not self._reader:
                await self._has_read.wait()
            await linger(self.stream)
        await super()._close()


async def _stay_with_http_1(_: object) -> None:
    """Do nothing; this replaces Hypercorn's check for an HTTP/2 upgrade."""


class ReadsRequests:
    """ASGI middleware that drains request bodies, even if the application ignores them."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "websocket":
            scope, receive, send = _without_upgrade(scope, receive, send)
        if scope["path"].startswith(("http://", "https://")):  # problem 7
            _, _, rest = scope["path"].partition("://")
            scope = {**scope, "path": "/" + rest.partition("/")[2]}
        if any(name in _SAYS_THAT_A_BODY_COMES for name, _ in scope["headers"]):
            body = _Body(receive, send)
            receive, send = body.receive, body.send
        await self._app(scope, receive, send)


_SAYS_THAT_A_BODY_COMES = (b"content-length", b"transfer-encoding")


class _Body:
    """Wrappers for ASGI `receive` and `send` that drain an unread request body."""

    def __init__(self, receive: Receive, send: Send) -> None:
        self._receive = receive
        self._send = send
        self._is_read = False

    async def receive(self) -> Message:
        message = await self._receive()
        self._is_read = not message.get("more_body", False)
        return message

    async def send(self, message: Message) -> None:
        is_last = message["type"] == "http.response.body" and not message.get("more_body", False)
        if self._is_read or not is_last:
            await self._send(message)
            return
        async with trio.open_nursery() as nursery:  # problem 6
            nursery.start_soon(self._read_on)
            await self._send(message)
            nursery.cancel_scope.cancel()

    async def _read_on(self) -> None:
        while not self._is_read:
            await self.receive()


def _without_upgrade(scope: Scope, receive: Receive, send: Send) -> tuple[Scope, Receive, Send]:
    """Present a WebSocket upgrade request as a plain GET, as Nomad's API treats it.

    An endpoint that supports WebSockets finds `UPGRADE` in the scope and sends WebSocket messages.
    """

    async def receive_as_http() -> Message:
        is_over = (await receive())["type"] == "websocket.disconnect"
        return {"type": "http.disconnect" if is_over else "http.request"}

    async def send_as_http(message: Message) -> None:
        await send({**message, "type": f"websocket.{message['type'].removeprefix('websocket.')}"})

    return {**scope, "type": "http", "method": "GET", UPGRADE: True}, receive_as_http, send_as_http

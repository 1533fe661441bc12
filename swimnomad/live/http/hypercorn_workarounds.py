"""Hypercorn's side of one connection, with what Hypercorn 0.18.0 gets wrong set right.

`hypercorn.trio.serve` accepts connections itself and makes a `TCPServer` for each. Nobody can then
count them by client, answer a plain request on a TLS port, or take up a renewed certificate, so
`serve.py` accepts them and makes a `HypercornConnection` for each.

The faults, each with where it is worked around:

1. The idle timer outlives the client: a connection whose client is gone keeps its task and its
   place among its client's connections until the timer ends (`_read_data`). And it is a new task
   after each request, a quarter of the processor time of a short one (`_idle_timeout`).
2. Requests that were sent ahead are carried out when their client is gone, all of them; and when
   the server ends a connection, its reader waits behind them for ever (`_stop_reading`).
3. What is read ahead stands in memory twice, 128 KiB for a client that sends requests and never
   reads an answer (`PORTION`).
4. A write is shielded from being cancelled, so a client that reads nothing holds up a handler, and
   the end of the server, for ever (`protocol_send`).
5. A connection is closed with unread input, upon which the kernel may take back the answer that
   was just sent, such as 413 for a body that is too large (`_close`).
6. If the application answers without reading a body of more than ten pieces, the connection hangs
   for ever: its end waits for room in the queue of a reader that is gone (`_Body`).
7. A target in absolute form, as clients send it to proxies, is taken for a path (`ReadsRequests`).
8. A request without TLS that asks for HTTP/2 gets it, whatever `alpn_protocols` says. Most of the
   above would then have to be done again for HTTP/2, which Nomad does not speak (`_read_data`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import trio
from hypercorn.events import Closed, RawData, Updated
from hypercorn.trio.tcp_server import TCPServer
from hypercorn.typing import ConnectionState
from hypercorn.utils import wrap_app

from swimnomad.live.http.lingering import linger
from swimnomad.live.http.sending import UPGRADE

if TYPE_CHECKING:
    from hypercorn.config import Config
    from hypercorn.events import Event
    from hypercorn.trio.worker_context import WorkerContext
    from starlette.types import ASGIApp, Message, Receive, Scope, Send


PORTION = 8 * 1024
"""Most bytes that are read at once."""


class HypercornConnection(TCPServer):
    """Serves one client.

    Attributes:
        is_idle: Whether it waits for a request.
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
        """Close the socket at once; whatever reads or writes on it ends."""
        getattr(self.stream, "transport_stream", self.stream).socket.close()

    async def protocol_send(self, event: Event) -> None:
        """Do what the protocol asks for."""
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
        except (trio.BrokenResourceError, trio.ClosedResourceError):
            self._stop_reading()
            await self.protocol.handle(Closed())
        finally:
            if not is_sent:  # cancelled, perhaps: nobody knows how much of it is out
                self.close()

    async def _idle_timeout(self) -> None:
        """End the connection once it has been idle for too long, or when the server stops."""
        limit, stop = self.config.keep_alive_timeout, self.context.terminated
        while not stop.is_set():
            now = trio.current_time()
            left = limit - (now - self._idle_since if self.is_idle else 0)
            if left <= 0:
                break
            with trio.move_on_after(left):
                await stop.wait()
        if self.is_idle:  # else it ends with the answer under way
            await self._initiate_server_close()

    async def _read_data(self) -> None:
        """Pass on what the client sends until either side has ended the connection."""
        self._reader = trio.lowlevel.current_task()
        self.protocol.protocol._check_protocol = _stay_with_http_1  # type: ignore[method-assign,union-attr]
        with self._reading:
            while not self._is_ending:
                try:
                    data = bytes(await self.stream.receive_some(PORTION))
                except (trio.BrokenResourceError, trio.ClosedResourceError):
                    break
                self._is_ending = not data
                await self.protocol.handle(RawData(data))
        self._is_ending = True
        self._has_read.set()
        await self.protocol.handle(Closed())
        await self.idle_task.stop()

    def _stop_reading(self) -> None:
        """Have the reader end, whatever it waits for."""
        self._is_ending = True
        if trio.lowlevel.current_task() is not self._reader:
            self._reading.cancel()

    async def _close(self) -> None:
        """Close the connection when the client has had time to read the last answer."""
        # Without a reader the client was gone before it could be served.
        if self._reader is not None and not self._is_ending:
            self._stop_reading()
            if trio.lowlevel.current_task() is not self._reader:
                await self._has_read.wait()
            await linger(self.stream)
        await super()._close()


async def _stay_with_http_1(_: object) -> None:
    """Take the place of the method that looks for a wish for HTTP/2."""


class ReadsRequests:
    """An application whose requests are read to their end, whether it wants their bodies or not."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Serve one request."""
        if scope["type"] == "websocket":
            scope, receive, send = _without_upgrade(scope, receive, send)
        if scope["path"].startswith(("http://", "https://")):  # fault 7
            _, _, rest = scope["path"].partition("://")
            scope = {**scope, "path": "/" + rest.partition("/")[2]}
        if any(name in _SAYS_THAT_A_BODY_COMES for name, _ in scope["headers"]):
            body = _Body(receive, send)
            receive, send = body.receive, body.send
        await self._app(scope, receive, send)


_SAYS_THAT_A_BODY_COMES = (b"content-length", b"transfer-encoding")


class _Body:
    """What an application is given to receive and send, if the request has a body."""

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
        async with trio.open_nursery() as nursery:  # fault 6
            nursery.start_soon(self._read_on)
            await self._send(message)
            nursery.cancel_scope.cancel()

    async def _read_on(self) -> None:
        while not self._is_read:
            await self.receive()


def _without_upgrade(scope: Scope, receive: Receive, send: Send) -> tuple[Scope, Receive, Send]:
    """A request that asks for a WebSocket, as if it did not: so Nomad's API takes it.

    An endpoint that wants one finds `UPGRADE` in the scope, and sends messages of WebSockets.
    """

    async def receive_as_http() -> Message:
        is_over = (await receive())["type"] == "websocket.disconnect"
        return {"type": "http.disconnect" if is_over else "http.request"}

    async def send_as_http(message: Message) -> None:
        await send({**message, "type": f"websocket.{message['type'].removeprefix('websocket.')}"})

    return {**scope, "type": "http", "method": "GET", UPGRADE: True}, receive_as_http, send_as_http

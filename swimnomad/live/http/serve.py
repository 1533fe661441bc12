"""The HTTP listener: who may connect, and how it ends.

After the TLS handshake, if there is one (`handshake.py`), Hypercorn serves the connection
(`hypercorn_workarounds.py`). One client address holds only so many of them, and the end comes at a
time that is known, whatever a client does.
"""

from __future__ import annotations

import logging
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING

import trio
from hypercorn.config import Config
from hypercorn.trio.worker_context import WorkerContext

from swimnomad.base.names import Address
from swimnomad.errors import UsageError, error_text
from swimnomad.live.http.handshake import TlsHandshake
from swimnomad.live.http.hypercorn_workarounds import HypercornConnection

if TYPE_CHECKING:
    from starlette.types import ASGIApp

    from swimnomad.live.tls.contexts import TlsServer

logger = logging.getLogger("swimnomad.http")

BACKLOG = 512
CONNECTIONS_MAX = 4096
"""Connections of all clients together. One more takes the place of the oldest that is idle; if none
is, it is closed unanswered. Nomad has no such limit."""
GRACE = 2.0
"""Seconds that requests under way get to end when the listener stops."""
IDLE_MAX = 300.0
"""Seconds that a client may take until the head of its next request is there.

Nomad waits without limit; a client that is back after five minutes finds the connection closed and
opens another."""
HEAD_BYTES_MAX = 1024 * 1024
"""Of a request; the same as in Go."""


async def serve(
    app: ASGIApp,
    address: Address,
    *,
    shutdown_trigger: Callable[[], Awaitable[object]],
    connections_max: int = 100,
    tls: TlsServer | None = None,
    handshake_timeout: float = 5.0,
    task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Serve an application until `shutdown_trigger` returns; started with the address bound.

    Args:
        app: The application.
        address: Where to listen; port 0 lets the system choose.
        shutdown_trigger: Waits until it is time to stop. Idle connections then close at once,
            requests under way within `GRACE` seconds.
        connections_max: Connections from one client address at one time; one more is closed
            unanswered. 0 for no limit.
        tls: Speak HTTPS as it says; it is asked once for each connection. None, and one that is
            switched off, speak HTTP.
        handshake_timeout: Seconds that a TLS handshake may take; 0 for no limit.
        task_status: Where the address is reported to.

    Raises:
        UsageError: The address cannot be listened on: in use, not ours, or not permitted.
    """
    listener = await _listen(address)
    connections = _Connections(app, connections_max, TlsHandshake(tls, handshake_timeout))
    try:
        async with trio.open_nursery() as serving:
            async with trio.open_nursery() as accepting:
                accept = partial(trio.serve_listeners, handler_nursery=serving)
                await accepting.start(accept, connections.serve, [listener])
                host, port = listener.socket.getsockname()[:2]
                task_status.started(Address(host, port))
                await shutdown_trigger()
                accepting.cancel_scope.cancel()
            await connections.wind_down()
            serving.cancel_scope.cancel()
    finally:
        # Also when we are cancelled: no peer may be left waiting on a socket nobody serves.
        connections.close()
        listener.socket.close()


async def _listen(address: Address) -> trio.SocketListener:
    try:
        return (await trio.open_tcp_listeners(address.port, host=address.host, backlog=BACKLOG))[0]
    except OSError as error:
        # The system's own words for the number: trio wraps some in sentences of its own.
        raise UsageError(f"cannot listen for HTTP on {address}: {error_text(error)}") from None


def _hypercorn_config() -> Config:
    config = Config()
    config.accesslog = None  # the application logs its requests itself
    config.errorlog = logger
    config.include_server_header = False
    config.keep_alive_timeout = IDLE_MAX
    config.keep_alive_max_requests = sys.maxsize
    config.h11_max_incomplete_size = HEAD_BYTES_MAX
    return config


class _Connections:
    """The open connections of one listener."""

    def __init__(self, app: ASGIApp, per_client_max: int, handshake: TlsHandshake) -> None:
        self._app = app
        self._per_client_max = per_client_max
        self._handshake = handshake
        self._config = _hypercorn_config()
        self._context = WorkerContext(None)
        self._clients: dict[trio.SocketStream, str] = {}
        """Every open connection to the address of its client."""
        self._served: dict[HypercornConnection, trio.SocketStream] = {}  # the oldest first
        self._emptied = trio.Event()

    async def serve(self, stream: trio.SocketStream) -> None:
        """Serve one connection until it ends."""
        try:
            client = stream.socket.getpeername()[0]
        except OSError:  # gone before we looked
            await trio.aclose_forcefully(stream)
            return
        held = list(self._clients.values()).count(client)
        if 0 < self._per_client_max <= held or not self._has_room():
            await trio.aclose_forcefully(stream)
            return
        self._clients[stream] = client
        try:
            entered = await self._handshake.enter(stream)
            if entered is not None:
                connection = HypercornConnection(self._app, self._config, self._context, entered)
                self._served[connection] = stream
                try:
                    await connection
                finally:
                    self._served.pop(connection, None)
        except Exception:
            # Whatever a client sends must not end the listener.
            logger.exception("connection of %s raised", client)
        finally:
            stream.socket.close()
            self._clients.pop(stream, None)
            if not self._clients:
                self._emptied.set()

    def _has_room(self) -> bool:
        """Whether one more connection can be served, if need be in place of an idle one."""
        if len(self._clients) < CONNECTIONS_MAX:
            return True
        idle = next((one for one in self._served if one.is_idle), None)
        if idle is None:
            return False
        # It counts no more, or the next would cost another its place before this one has ended.
        del self._clients[self._served.pop(idle)]
        idle.close()
        return True

    async def wind_down(self) -> None:
        """Let requests under way end, for a while; then end them."""
        self._handshake.close()
        await self._context.terminated.set()
        with trio.move_on_after(GRACE):
            while self._clients:
                self._emptied = trio.Event()
                await self._emptied.wait()
        self.close()

    def close(self) -> None:
        """Close every socket; tasks that read or write on one get an error."""
        for stream in self._clients:
            stream.socket.close()

"""The HTTP listener, with connection limits and graceful shutdown.

After any TLS handshake (`handshake.py`), Hypercorn serves the connection
(`hypercorn_workarounds.py`). Connections are limited per client address, and shutdown takes bounded
time whatever the clients do.
"""

import logging
import sys
from collections import Counter
from collections.abc import Awaitable, Callable
from functools import partial

import trio
from hypercorn.config import Config
from hypercorn.trio.worker_context import WorkerContext
lazy from starlette.types import ASGIApp

from swimnomad.base.names import Address
from swimnomad.errors import UsageError, error_text
from swimnomad.live.http.handshake import TlsHandshake
from swimnomad.live.http.hypercorn_workarounds import HypercornConnection
lazy from swimnomad.live.tls.contexts import TlsServer

logger = logging.getLogger("swimnomad.http")

BACKLOG = 512
CONNECTIONS_MAX = 4096
"""Maximum connections in total. A new one evicts the oldest idle connection, or is closed if
none is idle. Nomad has no such limit."""
GRACE = 2.0
"""Seconds that requests in flight have to finish when the listener stops."""
IDLE_MAX = 300.0
"""Seconds that a connection may be idle before the next request's headers. Nomad has no limit."""
HEAD_BYTES_MAX = 1024 * 1024
"""Maximum size of the request line and headers, the same as in Go."""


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
    """Serve an ASGI application until `shutdown_trigger` returns.

    Args:
        app: The application.
        address: The address to listen on; port 0 picks a free port.
        shutdown_trigger: Returns when it is time to stop. Idle connections then close immediately,
            and requests in flight within `GRACE` seconds.
        connections_max: Maximum concurrent connections per client address; 0 for no limit. Excess
            connections are closed without a response.
        tls: Provides the TLS context for each connection. If None or disabled, serve plain HTTP.
        handshake_timeout: TLS handshake timeout in seconds; 0 for no limit.
        task_status: Receives the bound address.

    Raises:
        UsageError: If the address is in use, is not local or needs more privileges.
    """
    listener = await _listen(address)
    connections = Connections(app, connections_max, TlsHandshake(tls, handshake_timeout))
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
        # Also on cancellation, so that no peer is left waiting on an unserved socket.
        connections.close()
        listener.socket.close()


async def _listen(address: Address) -> trio.SocketListener:
    try:
        return (await trio.open_tcp_listeners(address.port, host=address.host, backlog=BACKLOG))[0]
    except OSError as error:
        # Use the system's text for the errno, because trio rewords some errors.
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


class Connections:
    """The open connections of one or more listeners. The per-client limit applies to each.

    Attributes:
        extra: Connections that are allowed beyond `CONNECTIONS_MAX`.
    """

    def __init__(self, app: ASGIApp, per_client_max: int, handshake: TlsHandshake) -> None:
        self.extra = 0
        self._app = app
        self._per_client_max = per_client_max
        self._handshake = handshake
        self._config = _hypercorn_config()
        self._context = WorkerContext(None)
        self._clients: dict[trio.SocketStream, tuple[str, Address | None]] = {}
        """The client address and the listener of each open connection."""
        self._held: Counter[tuple[str, Address | None]] = Counter()
        """The number of open connections with each such pair."""
        self._served: dict[HypercornConnection, trio.SocketStream] = {}  # the oldest first
        self._emptied = trio.Event()

    async def serve(self, stream: trio.SocketStream, listener: Address | None = None) -> None:
        """Serve one connection until it ends. Name its `listener` if there are several."""
        try:
            client = stream.socket.getpeername()[0]
        except OSError:  # already disconnected
            await trio.aclose_forcefully(stream)
            return
        held = self._held[client, listener]
        if 0 < self._per_client_max <= held or not self._has_room():
            await trio.aclose_forcefully(stream)
            return
        self._clients[stream] = client, listener
        self._held[client, listener] += 1
        try:
            entered = await self._handshake.enter(stream)
            if entered is not None:
                connection = HypercornConnection(self._app, self._config, self._context, entered)
                self._served[connection] = stream
                try:
                    await connection.serve()
                finally:
                    self._served.pop(connection, None)
        except Exception:
            # No client input may bring down the listener.
            logger.exception("unexpected error on the connection from %s", client)
        finally:
            stream.socket.close()
            self._release(stream)
            if not self._clients:
                self._emptied.set()

    def _release(self, stream: trio.SocketStream) -> None:
        if pair := self._clients.pop(stream, None):
            self._held[pair] -= 1
            if not self._held[pair]:
                del self._held[pair]

    def _has_room(self) -> bool:
        """Return whether a new connection fits, evicting an idle one if necessary."""
        if len(self._clients) < CONNECTIONS_MAX + self.extra:
            return True
        idle = next((one for one in self._served if one.is_idle), None)
        if idle is None:
            return False
        # Release the slot now, or the next connection would evict another before this one closes.
        self._release(self._served.pop(idle))
        idle.close()
        return True

    async def wind_down(self) -> None:
        """Give requests in flight `GRACE` seconds to finish, then close all connections."""
        self._handshake.close()
        await self._context.terminated.set()
        with trio.move_on_after(GRACE):
            while self._clients:
                self._emptied = trio.Event()
                await self._emptied.wait()
        self.close()

    def close(self, listener: Address | None = None) -> None:
        """Close the connections of one listener, or all. Tasks that use one get an error."""
        for stream, (_, accepted_by) in self._clients.items():
            if listener in (None, accepted_by):
                stream.socket.close()

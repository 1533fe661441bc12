"""Real HTTP ports for simulated nodes, with the real agent's limits.

Two tasks accept the connections of all nodes, since a task for each would double their memory.
"""

import errno
import selectors
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial

import trio
from starlette.requests import ClientDisconnect
from starlette.types import Receive, Scope, Send

from swimnomad.base.names import Address
from swimnomad.errors import UsageError, error_text
from swimnomad.features.api.sim.api import SimApi
from swimnomad.features.api.sim.exchange import Exchange
from swimnomad.features.api.sim.request_queue import RequestQueue
from swimnomad.features.servers.sim.cluster import server_on
from swimnomad.live.http.bodies import read_body
from swimnomad.live.http.calls import failure_answer, text_answer
from swimnomad.live.http.handshake import TlsHandshake
from swimnomad.live.http.sending import (
    ANSWER_SECONDS_MAX,
    ResetConnection,
    send_answer,
    unless_gone,
)
from swimnomad.live.http.serve import BACKLOG, Connections
from swimnomad.live.runtime.loop import TRIO
from swimnomad.nomad.config.blocks import Limits
from swimnomad.nomad.interfaces.failures import RequestFailed

UNREAD_MAX = 16
"""Chunks of a response that are buffered for a slow client."""
ACCEPT_PAUSE = 0.1
"""Seconds to wait for a connection to close when there is no file descriptor left."""
ACCEPTS_PER_TURN = 16
OVERLOADED = "the simulator is overloaded; send fewer requests, or simulate fewer nodes"
_REQUEST_KEYS = ("type", "method", "path", "query_string", "headers")


class Listeners:
    """The ports of some nodes. Each closes when its node's process ends.

    Args:
        api: The nodes.
        on_request: Called before each request, so that the simulated time can catch up.
    """

    def __init__(self, api: SimApi, on_request: Callable[[], None] = lambda: None) -> None:
        self.api, self._on_request = api, on_request
        self._sockets: dict[Address, socket.socket] = {}
        self._names: dict[Address, str] = {}
        self._exchanges: dict[Exchange, Address] = {}
        # Raft servers have their own queue, so that scrapes of clients do not delay an operator.
        self._server_queue, self._other_queue = RequestQueue(), RequestQueue()
        self._selectors = {
            queue: selectors.DefaultSelector() for queue in (self._server_queue, self._other_queue)
        }
        per_client = Limits().http_max_conns_per_client
        self._connections = Connections(self._handle, per_client, TlsHandshake(None, 0.0))

    @property
    def shed(self) -> int:
        """The number of requests that were rejected because of overload."""
        return self._server_queue.shed + self._other_queue.shed

    def open(self, name: str) -> None:
        """Listen at a running node's HTTP address, unless it is open. Port 0 picks a free port.

        Raises:
            UsageError: If the address cannot be bound.
        """
        if (address := self.api.http_address(name)) in self._sockets:
            return
        try:
            listener = socket.create_server(address, backlog=BACKLOG)
        except OSError as error:
            text = f"node {name} cannot listen for HTTP on {address}: {error_text(error)}"
            raise UsageError(text) from None
        listener.setblocking(False)
        self.api.bound[name] = bound = Address(*listener.getsockname())
        self._connections.close(bound)  # Its previous process may still have been sending.
        self._sockets[bound], self._names[bound] = listener, name
        self._connections.extra = len(self._sockets)  # A scraper keeps one to each node.
        selector = self._selectors[self._queue_of(bound)]
        selector.register(listener, selectors.EVENT_READ, bound)
        self.api[name].on_exit.append(partial(self._close, bound, selector))

    async def serve(self) -> None:
        """Accept and serve connections until cancelled. Call `close` afterwards."""
        async with trio.open_nursery() as nursery:
            for selector in self._selectors.values():
                nursery.start_soon(self._keep_accepting, selector, nursery)

    async def _keep_accepting(
        self, selector: selectors.DefaultSelector, nursery: trio.Nursery
    ) -> None:
        while True:
            await trio.lowlevel.wait_readable(selector.fileno())
            try:
                for count, (key, _) in enumerate(selector.select(0), 1):
                    self._accept(key.data, nursery)
                    if count % ACCEPTS_PER_TURN == 0:
                        await trio.lowlevel.checkpoint()
            except OSError as error:  # With any other error, the client has already gone.
                if error.errno in (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM):
                    await trio.sleep(ACCEPT_PAUSE)

    def _accept(self, address: Address, nursery: trio.Nursery) -> None:
        if address not in self._sockets:  # Its node has just stopped.
            return
        connection, _ = self._sockets[address].accept()
        if self._queue_of(address).rejects():
            connection.close()  # A response would cost nearly as much as the request.
        else:
            stream = trio.SocketStream(trio.socket.from_stdlib_socket(connection))
            nursery.start_soon(self._connections.serve, stream, address)

    def _queue_of(self, address: Address) -> RequestQueue:
        is_server = server_on(self.api.backend.cluster, self._names[address])
        return self._server_queue if is_server else self._other_queue

    def close(self) -> None:
        """End all requests, and close all ports."""
        self.api.close()
        for selector in self._selectors.values():
            selector.close()

    def _close(self, address: Address, selector: selectors.BaseSelector) -> None:
        listener = self._sockets.pop(address)
        selector.unregister(listener)
        listener.close()
        self._disconnect_if_stopped(address)

    def _disconnect_if_stopped(self, address: Address) -> None:
        """Close the connections of a stopped node, once its complete responses have been sent."""
        if address not in self._sockets and not any(
            exchange.is_complete for exchange, to in self._exchanges.items() if to == address
        ):
            self._connections.close(address)

    async def _handle(self, scope: Scope, receive: Receive, send: Send) -> None:
        address, request = Address(*scope["server"]), {key: scope[key] for key in _REQUEST_KEYS}
        if (queue := self._queue_of(address)).rejects():
            await send_answer(scope, send, text_answer(503, OVERLOADED), {"Connection": "close"})
            return
        await queue.wait()
        try:
            body = await read_body(scope, receive)
        except ClientDisconnect:
            return
        except RequestFailed as error:
            await send_answer(scope, send, failure_answer(error), {})
            return
        self._on_request()
        exchange = self.api.request(self._names[address], request, body, UNREAD_MAX)
        if exchange is None:
            self._connections.close(address)
            return
        self._exchanges[exchange] = address
        try:
            if not exchange.is_complete:
                await unless_gone(receive, partial(_relay_until_complete, exchange, send))
            if exchange.is_reset:
                raise ResetConnection
            # Outside `unless_gone`: ASGI reports the end of a response as a disconnect, too.
            with trio.move_on_after(ANSWER_SECONDS_MAX):
                while exchange.is_complete and exchange.unread:
                    await send(exchange.take())
        finally:
            exchange.close()
            del self._exchanges[exchange]
            self._disconnect_if_stopped(address)


async def _relay_until_complete(exchange: Exchange, send: Send) -> None:
    arrived = TRIO.signal()
    exchange.on_change = arrived.notify
    with suppress(trio.TooSlowError):
        while not (exchange.is_complete or exchange.is_reset):
            if exchange.unread:
                with trio.fail_after(ANSWER_SECONDS_MAX):
                    await send(exchange.take())
            else:
                await arrived.wait()

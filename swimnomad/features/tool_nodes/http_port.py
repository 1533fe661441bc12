"""Serves HTTP/1.1 at port 4646 of a simulated agent, over the simulated TCP."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from http.client import responses
from itertools import count
from typing import ClassVar
from urllib.parse import unquote

import h11

from swimnomad.base.names import Address, Stream
from swimnomad.features.api.sim.api import HTTP_PORT, SimApi
from swimnomad.features.api.sim.exchange import Exchange, is_last
from swimnomad.features.apps.sim.net.messages import WINDOW_STEP_BYTES
from swimnomad.live.http.bodies import BODY_BYTES_MAX
from swimnomad.live.http.serve import HEAD_BYTES_MAX
from swimnomad.protocol.swim.inputs import StreamOpened, StreamReceived
from swimnomad.sim.host import Host
from swimnomad.sim.streams import Segment, StreamEnd, StreamInput


class HttpPort:
    """The `StreamHost` of one process's HTTP API. The kernel accepts connections during a pause."""

    is_logged: ClassVar[bool] = False
    needs_acks = True
    boots = 0

    def __init__(self, api: SimApi, host: Host) -> None:
        self.name, self.region, self.faults = host.name, host.region, host.faults
        self.address = Address(host.address.host, HTTP_PORT)
        self.streams: dict[Stream, StreamEnd] = {}
        self._api, self._is_open = api, True
        self._numbers = count(1)
        self._connections: dict[Stream, _Connection] = {}

    @classmethod
    def open(cls, api: SimApi, host: Host) -> None:
        """Listen until the host's current process ends."""
        port, network = cls(api, host), api.backend.world.network
        # A closed port stays attached, so that the links and faults of its host still apply.
        if previous := network.endpoint_at(port.address):
            network.detach(previous)
        network.attach(port)
        api[host.name].on_exit.append(port._close)

    def _close(self) -> None:
        self._is_open = False
        self._connections.clear()
        self._api.backend.world.streams.abandon(self)

    def receive_datagram(self, data: bytes, source: Address) -> None:
        """Ignore a UDP packet."""

    def is_listening(self) -> bool:
        return self._is_open

    def can_accept(self) -> bool:
        return self._is_open

    def next_inbound(self) -> Stream:
        return Stream(True, next(self._numbers))

    def receive_stream(self, incoming: StreamInput) -> None:
        stream = incoming.stream
        if isinstance(incoming, StreamOpened):
            forget = partial(self._connections.pop, stream, None)
            self._connections[stream] = _Connection(self._api, self.streams[stream], forget)
        elif isinstance(incoming, StreamReceived):
            self._connections[stream].receive(incoming.data)
        else:
            self._connections[stream].close()


class _Connection:
    """Turns the bytes of one connection into one `Exchange` after the other."""

    def __init__(self, api: SimApi, end: StreamEnd, on_close: Callable[[], object]) -> None:
        self._api, self._end, self._world = api, end, api.backend.world
        self._on_close = on_close
        self._http = h11.Connection(h11.SERVER, HEAD_BYTES_MAX)
        self._request: h11.Request | None = None
        self._body = bytearray()
        self._exchange: Exchange | None = None
        self._unconfirmed = 0
        """The bytes that were read since the last window update."""

    def receive(self, data: bytes) -> None:
        """Take the client's data, which is empty for a window update."""
        steps, self._unconfirmed = divmod(self._unconfirmed + len(data), WINDOW_STEP_BYTES)
        for _ in range(steps):
            self._world.streams.signal(self._end, Segment.WINDOW)
        if data:
            self._http.receive_data(data)
            self._read()

    def close(self) -> None:
        """End the connection, and the request that is in progress."""
        if self._exchange is not None:
            self._exchange.close()
        if not self._end.is_closed:
            self._world.streams.close(self._end)
        self._on_close()

    def _read(self) -> None:
        try:
            while self._exchange is None and not self._end.is_closed:
                match self._http.next_event():
                    case h11.Request() as request:
                        self._request, self._body = request, bytearray()
                        if self._http.they_are_waiting_for_100_continue:
                            self._send(h11.InformationalResponse(status_code=100, headers=[]))
                    case h11.Data(data=data):
                        self._body += data
                        if len(self._body) > BODY_BYTES_MAX:
                            self._reject(413)
                    case h11.EndOfMessage():
                        self._start()
                    case _:
                        return
        except h11.RemoteProtocolError as error:
            self._reject(error.error_status_hint)

    def _reject(self, status: int) -> None:
        with suppress(h11.LocalProtocolError):
            self._send_head(status, [(b"Content-Length", b"0"), (b"Connection", b"close")])
        self.close()

    def _start(self) -> None:
        assert self._request is not None
        path, _, query = self._request.target.partition(b"?")
        scope = {
            "type": "http",
            "method": self._request.method.decode(),
            "path": unquote(path),
            "query_string": query,
            "headers": list(self._request.headers),
        }
        self._exchange = exchange = self._api.request(self._end.host.name, scope, bytes(self._body))
        assert exchange is not None, "the port closes with its process"
        exchange.on_change = self._relay
        self._relay()

    def _relay(self) -> None:
        exchange = self._exchange
        assert exchange is not None
        if exchange.is_reset:
            self._world.streams.abort(self._end)
            self._on_close()
        while exchange.unread:
            message = exchange.take()
            if message["type"] == "http.response.start":
                self._send_head(message["status"], message["headers"])
            elif message["body"]:
                self._send(h11.Data(message["body"]))
            if is_last(message):
                self._send(h11.EndOfMessage())
                # The handler is still running, and must end before the next one starts.
                self._world.schedule.at(self._world.now, self._finish, exchange)

    def _finish(self, exchange: Exchange) -> None:
        if self._http.our_state is h11.DONE:
            exchange.close()
            self._exchange = None
            self._http.start_next_cycle()
            self._read()
        else:
            self.close()

    def _send_head(self, status: int, headers: list[tuple[bytes, bytes]]) -> None:
        reason = responses.get(status, "").encode()
        self._send(h11.Response(status_code=status, headers=headers, reason=reason))

    def _send(self, event: h11.Event) -> None:
        self._world.streams.write(self._end, self._http.send(event) or b"")

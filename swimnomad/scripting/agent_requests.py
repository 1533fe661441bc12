"""A script's requests to the Agent API of simulated nodes.

They can change the run, so they are recorded, and repeated whenever the run is replayed.
"""

import weakref
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Protocol

import httpx
from starlette.types import Message, Scope

from swimnomad.features.api.on_sim import api_of
from swimnomad.features.api.sim.api import HTTP_PORT, SimApi
from swimnomad.features.api.sim.exchange import Exchange, is_last
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.steps.base.agenda import EPSILON
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT
from swimnomad.scripting.http import advance_until
from swimnomad.scripting.script import PLACES, Script


class Simulator(Protocol):
    """What the requests need from `SimDriver`."""

    script: Script

    def current_run(self) -> Run[SimBackend]: ...


@dataclass(eq=False)
class _Request:
    node: str
    scope: Scope
    body: bytes
    exchange: Exchange | None = None
    """Its state in the latest run; None if it was refused, or is closed."""
    taken: int = 0
    """The number of messages that the client has read."""
    repeated: int = 0
    """The number of those that a replay has made unread again."""


class AgentRequests(httpx.BaseTransport):
    """The transport of `Cluster.http`. `wait` advances the run to a time."""

    def __init__(self, driver: Simulator, wait: Callable[[float], None]) -> None:
        self._driver, self._wait = driver, wait
        self._api: SimApi | None = None
        self._close_api: Callable[[], object] = lambda: None
        self._actions: defaultdict[int, list[tuple[float, Callable[[], None]]]] = defaultdict(list)
        """What the client has done and when, by the number of steps before it."""

    def actions_after(self, steps: int) -> list[tuple[float, Callable[[], None]]]:
        """Return the actions between a step and the next one, with their times, for a replay."""
        return self._actions[steps]

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        sent = _Request(self._node_at(request.url), _scope_of(request), request.read())
        self._perform(partial(self._open, sent))
        if sent.exchange is None:
            raise httpx.ConnectError(f"connection refused: {sent.node} is not running")
        # Without a timeout, a request to a paused node would simulate for ever.
        timeout = request.extensions["timeout"]["read"] or 2 * STEP_TIMEOUT
        body = _Body(partial(self._read, sent, timeout), partial(self._disconnect, sent))
        try:
            start = self._read(sent, timeout)
        except BaseException:
            body.close()
            raise
        return httpx.Response(start["status"], headers=start["headers"], stream=body)

    def _node_at(self, url: httpx.URL) -> str:
        """Return the node that a URL names, by its name or its IP address."""
        backend = self._driver.current_run().backend
        if (url.scheme, url.port) == ("http", HTTP_PORT):
            if url.host in (hosts := backend.hosts):
                return url.host
            for name, host in hosts.items():
                if url.host in (name.lower(), host.address.host):
                    return name
        raise httpx.ConnectError(f"no simulated node serves {url.scheme}://{url.netloc.decode()}")

    def _perform(self, action: Callable[[], None]) -> None:
        self._driver.current_run()  # A pending replay must not include this action.
        script = self._driver.script
        self._actions[len(script.steps)].append((script.now, action))
        action()

    def _open(self, request: _Request) -> None:
        api = api_of(self._driver.current_run().backend)
        if api is not self._api:
            self._close_api()
            self._api, self._close_api = api, weakref.finalize(self, api.close)
        request.exchange = api.request(request.node, request.scope, request.body)
        request.repeated = request.taken

    def _disconnect(self, request: _Request) -> None:
        def close() -> None:
            if request.exchange is not None:
                request.exchange.close()
                request.exchange = None

        self._perform(close)

    def _read(self, request: _Request, timeout: float) -> Message:
        """Return the next message of a response, and advance the time until there is one."""
        self._driver.current_run()
        exchange, script = request.exchange, self._driver.script
        assert exchange is not None
        for _ in range(request.repeated):
            exchange.take()
        request.repeated, limit = 0, round(script.now + timeout, PLACES)
        advance_until(
            lambda: exchange.unread or not exchange.is_pending or script.now >= limit - EPSILON,
            lambda seconds: self._wait(min(round(script.now + seconds, PLACES), limit)),
        )
        if exchange.unread:
            request.taken += 1
            return exchange.take()
        if exchange.is_pending:
            raise httpx.ReadTimeout(
                f"{request.node} sent nothing for {timeout:g} simulated seconds"
            )
        if exchange.is_reset:
            raise httpx.ReadError(f"{request.node} reset the connection")
        raise httpx.RemoteProtocolError(f"{request.node} exited before the end of its response")


class _Body(httpx.SyncByteStream):
    def __init__(self, read: Callable[[], Message], disconnect: Callable[[], None]) -> None:
        self._read, self._disconnect = read, disconnect

    def __iter__(self) -> Iterator[bytes]:
        while True:
            message = self._read()
            yield message["body"]
            if is_last(message):
                return

    def close(self) -> None:
        self._disconnect()


def _scope_of(request: httpx.Request) -> Scope:
    return {
        "type": "http",
        "method": request.method,
        "path": request.url.path,
        "query_string": request.url.query,
        "headers": [(name.lower(), value) for name, value in request.headers.raw],
    }

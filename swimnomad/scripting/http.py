"""The client of `Cluster.http`, and its transport for nodes that run the user's code."""

# ruff: noqa: ANN401 - passes on httpx's options

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from datetime import timedelta
from functools import partial
from typing import Any, Protocol

import httpx

from swimnomad.scenario.steps.base.agenda import POLL
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT

TRANSPORT_OPTIONS = ("verify", "cert", "http1", "http2", "limits")
SLICE_MIN = 0.001
"""Seconds between two looks at a call that has just started. They grow to a tenth of its age."""


class Call(Protocol):
    """Runs a function in the client's process, while simulated time passes."""

    def __call__[T](self, function: Callable[[], T], /) -> T: ...


def advance_until(condition: Callable[[], object], advance: Callable[[float], None]) -> None:
    """Call `advance` with some seconds at a time, until a condition is true."""
    age = 0.0
    while not condition():
        seconds = min(max(round(age / 10, 3), SLICE_MIN), POLL)
        advance(seconds)
        age += seconds


class SimulatedClient(httpx.Client):
    """An `httpx.Client` whose requests, timeouts and `elapsed` are in simulated time."""

    def __init__(
        self, now: Callable[[], float], lock: AbstractContextManager[object], **options: Any
    ) -> None:
        self._now, self._lock = now, lock
        super().__init__(trust_env=False, **options)

    def send(self, request: httpx.Request, **options: Any) -> httpx.Response:
        with self._lock:
            start = self._now()
            response = super().send(request, **options)
            response.elapsed = timedelta(seconds=self._now() - start)
        # Reading a streamed body advances the time too.
        assert isinstance(response.stream, httpx.SyncByteStream)
        response.stream = Body(response.stream, self._call_locked)
        return response

    def _call_locked[T](self, function: Callable[[], T], /) -> T:
        with self._lock:
            return function()


class AppTransport(httpx.BaseTransport):
    """httpx's own transport, run by a simulated process. `options` are those of the client."""

    def __init__(self, call: Call, options: dict[str, Any]) -> None:
        given = {name: options[name] for name in TRANSPORT_OPTIONS if name in options}
        self._connections, self._call = httpx.HTTPTransport(trust_env=False, **given), call

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        # Without a timeout, a request to a silent node would simulate for ever.
        request.extensions["timeout"] = {
            phase: STEP_TIMEOUT if seconds is None else seconds
            for phase, seconds in request.extensions["timeout"].items()
        }
        response = self._call(partial(self._connections.handle_request, request))
        assert isinstance(response.stream, httpx.SyncByteStream)
        response.stream = Body(response.stream, self._call)
        return response

    def close(self) -> None:
        self._connections.close()


class Body(httpx.SyncByteStream):
    """A body whose every read goes through `call`."""

    def __init__(self, stream: httpx.SyncByteStream, call: Call) -> None:
        self._stream, self._call = stream, call

    def __iter__(self) -> Iterator[bytes]:
        chunks = iter(self._stream)
        while (chunk := self._call(partial(next, chunks, None))) is not None:
            yield chunk

    def close(self) -> None:
        self._call(self._stream.close)

"""An in-process ASGI client with byte-exact requests and streaming responses."""

import gzip
import json
from collections.abc import AsyncIterator, Mapping, MutableMapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import unquote

import trio
from starlette.applications import Starlette

Json = Any  # any JSON value
Message = dict[str, Any]

SERVER_HOST = "192.0.2.1"
"""The address at which every request arrives."""


@dataclass
class Response:
    """A complete response. Header names are lower-case; `body` is decompressed."""

    status: int
    headers: dict[str, str]
    raw: bytes

    @property
    def body(self) -> bytes:
        """The body as a client sees it."""
        if self.headers.get("content-encoding") == "gzip":
            return gzip.decompress(self.raw)
        return self.raw

    @property
    def text(self) -> str:
        return self.body.decode()

    @property
    def json(self) -> Json:
        return json.loads(self.body)


@dataclass
class Stream:
    """A streaming response, readable chunk by chunk."""

    status: int
    headers: dict[str, str]
    pieces: trio.MemoryReceiveChannel[bytes]
    _rest: bytes = field(default=b"")

    async def line(self) -> bytes:
        """Return the next line that is not a heartbeat."""
        while True:
            while b"\n" not in self._rest:
                self._rest += await self.pieces.receive()
            line, _, self._rest = self._rest.partition(b"\n")
            if line:
                return line

    async def event(self) -> dict[str, Any]:
        """Return the next line, parsed as JSON."""
        decoded = json.loads(await self.line())
        assert isinstance(decoded, dict)
        return decoded


def _scope(
    method: str, target: str, headers: Mapping[str, str], client: str = "127.0.0.1"
) -> Message:
    path, _, query = target.partition("?")
    return {
        "type": "http",
        "asgi": {"version": "3.0"},
        "http_version": "1.1",
        "scheme": "http",
        "method": method,
        "path": unquote(path),
        "raw_path": path.encode(),
        "root_path": "",
        "query_string": query.encode(),
        "headers": [(k.lower().encode(), v.encode()) for k, v in headers.items()],
        "client": (client, 50_000),
        "server": (SERVER_HOST, 4646),
    }


async def call(
    app: Starlette,
    method: str,
    target: str,
    *,
    headers: Mapping[str, str] | None = None,
    body: bytes = b"",
    client: str = "127.0.0.1",
) -> Response:
    """Send a request and read the whole response.

    The target is passed to the application verbatim, without path normalization.
    """
    incoming = [{"type": "http.request", "body": body, "more_body": False}]
    sent: list[Message] = []

    async def receive() -> Message:
        if not incoming:
            await trio.sleep_forever()
        return incoming.pop()

    async def send(message: MutableMapping[str, Json]) -> None:
        sent.append(dict(message))

    await app(_scope(method, target, headers or {}, client), receive, send)
    start, *rest = sent
    assert not rest[-1].get("more_body")
    found = {name.decode().lower(): value.decode() for name, value in start["headers"]}
    return Response(start["status"], found, b"".join(part.get("body", b"") for part in rest))


@asynccontextmanager
async def stream(
    app: Starlette, target: str, *, headers: Mapping[str, str] | None = None
) -> AsyncIterator[Stream]:
    """Send a GET request and stream the response; exiting the block disconnects."""
    sender, receiver = trio.open_memory_channel[bytes](100)
    started = trio.Event()
    gone = trio.Event()
    start: Message = {}
    incoming: list[Message] = [{"type": "http.request", "body": b"", "more_body": False}]

    async def receive() -> Message:
        if incoming:
            return incoming.pop()
        await gone.wait()
        return {"type": "http.disconnect"}

    async def send(message: MutableMapping[str, Json]) -> None:
        if message["type"] == "http.response.start":
            start.update(message)
            started.set()
        elif message.get("body"):
            with suppress(trio.BrokenResourceError):  # the reader has disconnected
                await sender.send(message["body"])

    async def run() -> None:
        async with sender:
            await app(_scope("GET", target, headers or {}), receive, send)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(run)
        await started.wait()
        found = {name.decode().lower(): value.decode() for name, value in start["headers"]}
        with receiver:
            yield Stream(start["status"], found, receiver)
            gone.set()

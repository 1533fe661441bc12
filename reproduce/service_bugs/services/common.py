"""What the services share: JSON requests over TCP, durable state, and the client's pace."""

import asyncio
import json
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager, closing, suppress
from pathlib import Path
from typing import Any

PORT = 8000
TIMEOUT = 2.0  # Seconds, for a request between servers.
CLIENT_TIMEOUT = 10.0  # Seconds, for a request that makes further requests.
ROUNDS = 20

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class RequestError(Exception):
    """A request that failed or timed out. It may still have taken effect."""


def is_fixed() -> bool:
    return os.environ["FIXED"] == "1"


def node_name() -> str:
    return os.environ["NODE"]


def now() -> float:
    """Return the monotonic time in seconds."""
    return asyncio.get_running_loop().time()


def load(key: str, default: Any) -> Any:  # noqa: ANN401
    """Return the value that this node saved under `key`, or `default`."""
    path = Path(os.environ["DATA"], key)
    return json.loads(path.read_text()) if path.exists() else default


def save(key: str, value: object) -> None:
    """Store a value atomically, so that it survives a restart."""
    draft = Path(os.environ["DATA"], f"{key}.new")
    draft.write_text(json.dumps(value))
    draft.replace(draft.with_name(key))


@asynccontextmanager
async def deadline(seconds: float | None) -> AsyncIterator[None]:
    """Limit the time of a block, and raise `RequestError` for a timeout or a network error."""
    try:
        async with asyncio.timeout(seconds):
            yield
    except (OSError, EOFError) as error:
        raise RequestError(repr(error)) from error


async def exchange(streams: Streams, method: str, *arguments: object) -> Any:  # noqa: ANN401
    """Send a request on an open connection, and return its result."""
    reader, writer = streams
    writer.write(json.dumps([method, *arguments]).encode() + b"\n")
    await writer.drain()
    reply = json.loads(await reader.readuntil())
    if "error" in reply:
        raise RequestError(reply["error"])
    return reply["result"]


async def call(node: str, method: str, *arguments: object, timeout: float | None = TIMEOUT) -> Any:  # noqa: ANN401
    """Send a request on a new connection, and return its result."""
    async with deadline(timeout):
        reader, writer = await asyncio.open_connection(node, PORT)
        with closing(writer):
            return await exchange((reader, writer), method, *arguments)


async def call_until_ok(node: str, method: str, *arguments: object) -> Any:  # noqa: ANN401
    """Retry a request until it succeeds. If it never does, the `finished` check fails."""
    while True:
        with suppress(RequestError):
            return await call(node, method, *arguments, timeout=CLIENT_TIMEOUT)
        await asyncio.sleep(1)


async def serve(*handlers: Callable[..., Awaitable[object]]) -> None:
    """Serve requests forever. The name of a handler is its method."""
    methods = {handler.__name__: handler for handler in handlers}

    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError, EOFError):
            while True:
                method, *arguments = json.loads(await reader.readuntil())
                try:
                    reply = {"result": await methods[method](*arguments)}
                except RequestError as error:
                    reply = {"error": str(error)}
                writer.write(json.dumps(reply).encode() + b"\n")
                await writer.drain()

    server = await asyncio.start_server(handle, "0.0.0.0", PORT)
    await server.serve_forever()


async def key_value_store() -> None:
    """Serve a durable key-value store without bugs."""

    async def put(key: str, value: object) -> None:
        save(key, value)

    async def get(key: str) -> object:
        return load(key, None)

    await serve(put, get)


async def rounds() -> AsyncIterator[int]:
    """Yield the round numbers of a test client, with a pause of one second after each."""
    for number in range(1, ROUNDS + 1):
        yield number
        await asyncio.sleep(1)


def run(**roles: Callable[[], Coroutine[None, None, None]]) -> None:
    """Run this node's role. The role of `worker-2` is `worker`."""
    asyncio.run(roles[node_name().partition("-")[0]]())

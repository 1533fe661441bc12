"""The HTTP client through which real agents are queried and controlled."""

from collections.abc import AsyncIterable, AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import Any

import httpx
import msgspec
import trio

from swimnomad.base.faults import OBSERVER_HEADER
from swimnomad.errors import MalformedMessage, OperationError
from swimnomad.live.runtime.nurseries import plain_nursery

HTTP_TIMEOUT = 10.0
REPLY_BYTES_MAX = 16_000_000
Query = Mapping[str, Sequence[str]]


@asynccontextmanager
async def open_client() -> AsyncIterator[tuple[httpx.AsyncClient, trio.Nursery]]:
    """Yield a client for all agents, and a nursery whose tasks are cancelled at the end."""
    limits = httpx.Limits(max_connections=None, max_keepalive_connections=0)
    async with (
        httpx.AsyncClient(
            timeout=HTTP_TIMEOUT, limits=limits, trust_env=False, headers={OBSERVER_HEADER: "1"}
        ) as client,
        plain_nursery() as nursery,
    ):
        yield client, nursery
        nursery.cancel_scope.cancel()


async def request_json(
    client: httpx.AsyncClient,
    method: str,
    url: str,
    query: Query | None = None,
    content: bytes | None = None,
) -> Any:  # noqa: ANN401 - JSON
    """Send a request, and return the decoded JSON response or None if it is empty.

    Raises:
        OperationError: If the request fails or the status is not 200.
    """
    try:
        response = await client.request(method, url, params=query or {}, content=content)
    except httpx.HTTPError as error:
        text = f"{method} {url}: {error or type(error).__name__}"
        raise OperationError(text, may_have_happened=method != "GET") from None
    if response.status_code != httpx.codes.OK:
        text = f"{method} {url}: {response.status_code} {response.text[:200]}"
        raise OperationError(text, may_have_happened=False)
    return msgspec.json.decode(response.content) if response.content.strip() else None


async def read_all(
    stream: AsyncIterable[bytes | bytearray], bytes_max: int = REPLY_BYTES_MAX
) -> bytes:
    """Return a whole reply, or raise `MalformedMessage` if it is too long."""
    data = bytearray()
    # Cancel instead of leaving the loop, which would leave httpx's nested generators open.
    with trio.CancelScope() as scope:
        async for chunk in stream:
            data += chunk
            if len(data) > bytes_max:
                scope.cancel()
    if len(data) > bytes_max:
        raise MalformedMessage(f"longer than {bytes_max:,} bytes")
    return bytes(data)

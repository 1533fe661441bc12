"""Reads request bodies, with limits on size and time."""

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, NamedTuple

import trio
from starlette.datastructures import Headers
from starlette.requests import ClientDisconnect
lazy from starlette.types import Receive, Scope

from swimnomad.live.runtime.loop import current_loop
from swimnomad.nomad.interfaces.failures import RequestFailed

if TYPE_CHECKING:
    from swimnomad.live.http.calls import Call
    from swimnomad.nomad.agent import Agent

BODY_BYTES_MAX = 1024 * 1024
"""Maximum size of a request body, except for uploads."""
BODY_SECONDS_MAX = 30.0
"""Seconds allowed for each `BODY_BYTES_MAX` bytes of a request body."""


class Upload(NamedTuple):
    """Rules for a large request body; `admit` can reject the caller before it is read."""

    bytes_max: int
    admit: Callable[[Agent, Call], Awaitable[None]]


async def read_body(scope: Scope, receive: Receive, bytes_max: int = BODY_BYTES_MAX) -> bytes:
    """Read and return the complete request body.

    Raises:
        ClientDisconnect: If the client disconnects before sending all of it.
        RequestFailed: If the body is too large or arrives too slowly.
    """
    if _announced(scope) > bytes_max:
        raise _too_large(bytes_max)
    pieces: list[bytes] = []
    size = 0
    with current_loop().client_timeout(BODY_SECONDS_MAX) as reading:
        start = reading.deadline
        while True:
            message = await receive()
            if message["type"] == "http.disconnect":
                raise ClientDisconnect
            pieces.append(message.get("body", b""))
            size += len(pieces[-1])
            if size > bytes_max:
                raise _too_large(bytes_max)
            if not message.get("more_body", False):
                break
            reading.deadline = start + size // BODY_BYTES_MAX * BODY_SECONDS_MAX
    if reading.cancelled_caught:
        raise RequestFailed(f"the body took longer than {BODY_SECONDS_MAX:g} s", status=408)
    if size <= BODY_BYTES_MAX or len(pieces) == 1:
        return b"".join(pieces)
    # Joining the largest bodies takes half a second, long enough to miss heartbeats.
    return await trio.to_thread.run_sync(b"".join, pieces)


def _too_large(bytes_max: int) -> RequestFailed:
    return RequestFailed(f"the body must not exceed {bytes_max} bytes", status=413)


def _announced(scope: Scope) -> int:
    """Return the request's Content-Length, or 0 if it is missing or invalid."""
    length = Headers(scope=scope).get("content-length", "")
    return int(length[:20]) if length.isascii() and length.isdigit() else 0

"""Reads request bodies, each within a limit of bytes and in bounded time."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, NamedTuple

import trio
from starlette.datastructures import Headers
from starlette.requests import ClientDisconnect

from swimnomad.nomad.interfaces.failures import RequestFailed

if TYPE_CHECKING:
    from starlette.types import Receive, Scope

    from swimnomad.live.http.calls import Call
    from swimnomad.nomad.agent import Agent

BODY_BYTES_MAX = 1024 * 1024
"""Largest request body, but for uploads."""
BODY_SECONDS_MAX = 30.0
"""For a request body to arrive, or for every `BODY_BYTES_MAX` of a longer one."""


class Upload(NamedTuple):
    """A body that may be long. `admit` refuses a caller before any of it is read."""

    bytes_max: int
    admit: Callable[[Agent, Call], Awaitable[None]]


async def read_body(scope: Scope, receive: Receive, bytes_max: int = BODY_BYTES_MAX) -> bytes:
    """The whole body.

    Raises:
        ClientDisconnect: The caller has gone before all of it was here. Half a request is none.
        RequestFailed: It is too large, or takes too long.
    """
    if _announced(scope) > bytes_max:
        raise _too_large(bytes_max)
    pieces: list[bytes] = []
    size = 0
    with trio.move_on_after(BODY_SECONDS_MAX) as reading:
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
    if size <= BODY_BYTES_MAX:
        return b"".join(pieces)
    # Half a second for the longest, in which an agent would miss its heartbeats.
    return await trio.to_thread.run_sync(b"".join, pieces)


def _too_large(bytes_max: int) -> RequestFailed:
    return RequestFailed(f"the body must not exceed {bytes_max} bytes", status=413)


def _announced(scope: Scope) -> int:
    """Length of the body, if the caller says it."""
    length = Headers(scope=scope).get("content-length", "")
    return int(length[:20]) if length.isascii() and length.isdigit() else 0

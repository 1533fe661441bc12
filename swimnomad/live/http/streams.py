"""Streaming responses for an agent's events and its log.

Events are sent immediately as newline-delimited JSON, with empty lines as heartbeats. The log
arrives already framed from `nomad/requests/monitor.py`.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager, aclosing
from typing import TYPE_CHECKING, NamedTuple

import trio

from swimnomad.live.http.dialect import encode_json

if TYPE_CHECKING:
    from swimnomad.nomad.interfaces.remote import Pieces

HEARTBEAT = 1.0
"""Seconds without an event after which an empty line is sent as a heartbeat."""

SendPiece = Callable[[bytes], Awaitable[None]]
Json = dict[str, object]
Events = AsyncGenerator[Json, None]


class AnswerStream(NamedTuple):
    """A streamed response, whose headers are sent with the first piece.

    Attributes:
        content_type: The content type, also used for an error that precedes the first piece.
        run: Sends pieces until the stream ends or is cancelled. Raises `RemoteStreamFailed` if the
            stream cannot be opened or breaks.
    """

    content_type: str
    run: Callable[[SendPiece], Awaitable[None]]


def event_stream(source: Events, place: AbstractContextManager[None]) -> AnswerStream:
    """Stream events to one client. A slow client loses events but delays no other client.

    Args:
        source: The events.
        place: Held while streaming; raises `RemoteStreamFailed` if there are too many streams.
    """

    async def run(send: SendPiece) -> None:
        sender, receiver = trio.open_memory_channel[Json](0)
        with place:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(_pump, source, sender)
                async with receiver:
                    # The pump subscribes in its first turn. After that an empty line tells the
                    # reader that it will miss nothing from here on.
                    await trio.lowlevel.checkpoint()
                    await send(b"\n")
                    while (line := await _next_line(receiver)) is not None:
                        await send(line)

    return AnswerStream("application/x-ndjson", run)


async def _pump(events: Events, sender: trio.MemorySendChannel[Json]) -> None:
    # Runs as a separate task, so that a heartbeat timeout does not cancel the source.
    async with sender, aclosing(events) as source:
        async for event in source:
            await sender.send(event)


async def _next_line(receiver: trio.MemoryReceiveChannel[Json]) -> bytes | None:
    """Return the next event or heartbeat, or None at the end of the stream."""
    with trio.move_on_after(HEARTBEAT):
        try:
            return encode_json(await receiver.receive(), keep_order=True) + b"\n"
        except trio.EndOfChannel:
            return None
    return b"\n"


def log_stream(log: AbstractAsyncContextManager[Pieces], *, plain: bool) -> AnswerStream:
    """Stream an agent's log from `Agent.monitor`.

    The heartbeats of plain logs are empty and are not sent, so the response headers wait for the
    first log line, as in Nomad.
    """

    async def run(send: SendPiece) -> None:
        async with log as pieces:
            async for piece in pieces:
                if piece:
                    await send(piece)

    return AnswerStream("text/plain" if plain else "application/json", run)

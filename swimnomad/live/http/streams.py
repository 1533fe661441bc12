"""Endless answers: the events of an agent, and its log.

Events are one JSON object a line, sent at once, and an empty line when nothing happens. The log is
in pieces that come ready made (`nomad/requests/monitor.py`).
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
"""Seconds without an event after which an empty line tells the reader that we are alive."""

SendPiece = Callable[[bytes], Awaitable[None]]
Json = dict[str, object]
Events = AsyncGenerator[Json, None]


class AnswerStream(NamedTuple):
    """An answer in pieces. Its head goes out with the first of them.

    Attributes:
        content_type: Also that of the error that is sent instead if there is no first piece.
        run: Sends pieces until there are no more; cancel it to stop earlier. It raises a
            `RemoteStreamFailed` if there is nothing to send, or the rest cannot be had.
    """

    content_type: str
    run: Callable[[SendPiece], Awaitable[None]]


def event_stream(source: Events, place: AbstractContextManager[None]) -> AnswerStream:
    """The lines of one reader. A slow one delays its own reading only, and loses events there.

    Args:
        source: The events.
        place: Entered while they are read; raises `RemoteStreamFailed` if too many do that already.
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
    # In a task of its own: a heartbeat must not cancel the source while it waits.
    async with sender, aclosing(events) as source:
        async for event in source:
            await sender.send(event)


async def _next_line(receiver: trio.MemoryReceiveChannel[Json]) -> bytes | None:
    """The next event or heartbeat; None when there will be no more events."""
    with trio.move_on_after(HEARTBEAT):
        try:
            return encode_json(await receiver.receive(), keep_order=True) + b"\n"
        except trio.EndOfChannel:
            return None
    return b"\n"


def log_stream(log: AbstractAsyncContextManager[Pieces], *, plain: bool) -> AnswerStream:
    """The log of an agent, as `Agent.monitor` gives it.

    A sign of life without content, as plain logs have them, sends nothing: then the head of the
    answer waits for the first line, as with Nomad.
    """

    async def run(send: SendPiece) -> None:
        async with log as pieces:
            async for piece in pieces:
                if piece:
                    await send(piece)

    return AnswerStream("text/plain" if plain else "application/json", run)

"""Streams: events, log lines, and replies to a client's query.

Each handler gets a function `send`. It calls it with None when the stream is open, which answers
the request, and then with each record. An error before that fails the request.

Source: serf v0.9.5, cmd/serf/command/agent, ipc_event_stream.go, ipc_log_stream.go,
ipc_query_response_stream.go.
"""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Final

import trio

from swimnomad.base.names import Operation
from swimnomad.errors import SwimnomadError
from swimnomad.live.ipc import codec
from swimnomad.live.ipc.commands import CommandFailed, IpcContext
from swimnomad.live.ipc.gathering import (
    Batches,
    MemberBatch,
    MemberGatherer,
    StreamEvent,
    UserEventGatherer,
)
from swimnomad.live.ipc.records import (
    EventFilter,
    Record,
    member_event_record,
    query_record,
    reply_record,
    user_event_record,
)
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.process.services import EventsLost, Services, open_events
from swimnomad.protocol.serf.events import (
    QueryFinished,
    QueryReceived,
    QueryReplied,
    QuerySent,
    UserEventReceived,
)
from swimnomad.protocol.serf.inputs import SendQuery
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.wire.serf_bodies import NodeFilter, QueryFilter, TagFilter

SendRecord = Callable[[Record | None], Awaitable[None]]

LEVELS: Final = {"TRACE": "trace", "DEBUG": "debug", "INFO": "info", "WARN": "warn", "ERR": "error"}
"""Serf's names of log levels, and ours."""
QUERIES_MAX: Final = 1024
"""Queries that one client may still answer; older ones make room."""
NANOSECONDS: Final = 1_000_000_000


class OpenQueries:
    """The queries that one client has received and may answer, by numbers of its own."""

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._waiting: dict[int, QueryReceived] = {}
        self._last_number = 0

    def add(self, query: QueryReceived) -> int:
        """Remember a query; return its number."""
        self._last_number += 1
        self._waiting[self._last_number] = query
        if len(self._waiting) > QUERIES_MAX:
            del self._waiting[next(iter(self._waiting))]
        return self._last_number

    async def answer(self, number: int, payload: bytes) -> None:
        """Answer a query.

        Raises:
            CommandFailed: There is none of that number.
            OperationError: Its time is up, or it has been answered.
        """
        query = self._waiting.get(number)
        if query is None:
            raise CommandFailed("No pending queries matching ID")
        await self._agent.answer_query(query.ltime, query.id, payload)


async def stream_events(
    context: IpcContext, send: SendRecord, events: EventFilter, queries: OpenQueries
) -> None:
    """Send events from now on, in batches if the agent gathers them."""
    batches = Batches(UserEventGatherer(), MemberGatherer()) if context.gathers else Batches()
    services = context.services
    with context.agent.monitors.one_more():
        async with _event_channel(services) as channel:
            await send(None)
            is_over = False
            while not is_over:
                event: Event | None = None
                with trio.move_on_at(batches.deadline):
                    try:
                        event = await channel.receive()
                    except trio.EndOfChannel:
                        is_over = True
                now = math.inf if is_over else services.now()
                for told in filter(events.wants, batches.receive(event, now)):
                    await send(_event_record(told, queries))


def _event_record(told: StreamEvent, queries: OpenQueries) -> Record:
    match told:
        case QueryReceived():
            return query_record(told, queries.add(told))
        case MemberBatch():
            return member_event_record(told)
        case UserEventReceived():
            return user_event_record(told)


@asynccontextmanager
async def _event_channel(services: Services) -> AsyncIterator[trio.MemoryReceiveChannel[Event]]:
    """Events from now on. None is lost if a wait for the next one is cancelled."""
    sender, receiver = trio.open_memory_channel[Event](0)

    async def pump() -> None:
        async with sender, open_events(services) as source:
            async for _, event in source:
                await sender.send(event)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(pump)
        await trio.lowlevel.checkpoint()  # The pump subscribes in its first turn.
        yield receiver
        nursery.cancel_scope.cancel()


async def stream_log(context: IpcContext, send: SendRecord, level: str) -> None:
    """Send log lines, beginning with the last ones from before."""
    wanted = level.upper()
    if wanted not in LEVELS:
        raise CommandFailed(f"Unknown log level: {wanted}")
    with (
        context.agent.monitors.one_more(),
        context.services.log_lines(LEVELS[wanted], as_json=False, recent=True) as lines,
    ):
        await send(None)
        while True:
            text = await lines.next_text(1, math.inf)
            for line in text.decode("utf-8", "replace").splitlines():
                await send({"Log": line})
            lines.report_lost()


async def stream_replies(context: IpcContext, send: SendRecord, request: codec.IpcQuery) -> None:
    """Send a query, then each reply as it comes, and `done` at the end."""
    asked = _Asked(context, request)
    async with trio.open_nursery() as nursery, open_events(context.services) as source:
        nursery.start_soon(asked.execute)
        with asked.waiting:
            async for _, event in source:
                match event:
                    case QuerySent() if event.command == asked.number:
                        asked.ltime = event.ltime
                        await send(None)
                    case QueryReplied() if event.ltime == asked.ltime:
                        kind = "ack" if event.payload is None else "response"
                        await send(reply_record(kind, event.node, event.payload))
                    case QueryFinished() if event.operation == asked.number:
                        break
                    case EventsLost() if asked.is_over:
                        break
    if asked.ltime is None:
        raise CommandFailed(asked.error)
    await send(reply_record("done"))


class _Asked:
    """A query on its way.

    Attributes:
        number: Of the command; None before the core has it.
        ltime: Of the query; None unless it was sent.
        is_over: Whether its outcome is known.
        error: Why it was refused, or is over before its time.
        waiting: Cancelled if the core never had the command, so that no event will come.
    """

    def __init__(self, context: IpcContext, request: codec.IpcQuery) -> None:
        self._context = context
        self._request = request
        self.number: Operation | None = None
        self.ltime: int | None = None
        self.is_over = False
        self.error = ""
        self.waiting = trio.CancelScope()

    async def execute(self) -> None:
        """Give the query to the core, and wait for its outcome."""
        try:
            outcome = await self._context.services.execute(self._command)
            assert isinstance(outcome, QueryFinished)
            self.error = outcome.error
        except SwimnomadError as error:
            self.error = str(error)
            self.waiting.cancel()
        self.is_over = True

    def _command(self, operation: Operation) -> SendQuery:
        self.number = operation
        request = self._request
        filters: list[QueryFilter] = []
        if request.nodes:
            filters.append(NodeFilter(request.nodes))
        filters += [TagFilter(tag, expression) for tag, expression in request.tags.items()]
        return SendQuery(
            operation,
            request.name,
            request.payload or b"",
            tuple(filters),
            wants_acks=request.wants_acks,
            relay_factor=request.relay_factor,
            timeout=request.timeout_ns / NANOSECONDS,
        )

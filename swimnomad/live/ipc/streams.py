"""Handlers for streaming Serf RPC commands: events, logs and query replies.

Each handler calls `send(None)` to acknowledge the request once the stream is open, then `send` with
each record. An error before the acknowledgement fails the request.

Source: serf v0.9.5, cmd/serf/command/agent, ipc_event_stream.go, ipc_log_stream.go,
ipc_query_response_stream.go.
"""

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
from swimnomad.nomad.process.events_lost import EventsLost
from swimnomad.nomad.process.services import Services, open_events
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
"""The swimnomad log level for each Serf log level."""
QUERIES_MAX: Final = 1024
"""Maximum number of pending queries per client; the oldest are evicted."""
NANOSECONDS: Final = 1_000_000_000


class OpenQueries:
    """The queries that a client has received and can respond to, by per-client ID."""

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._waiting: dict[int, QueryReceived] = {}
        self._last_number = 0

    def add(self, query: QueryReceived) -> int:
        """Register a query and return its ID."""
        self._last_number += 1
        self._waiting[self._last_number] = query
        if len(self._waiting) > QUERIES_MAX:
            del self._waiting[next(iter(self._waiting))]
        return self._last_number

    async def answer(self, number: int, payload: bytes) -> None:
        """Answer a query.

        Raises:
            CommandFailed: No query has this ID.
            OperationError: The query has timed out or was already answered.
        """
        query = self._waiting.get(number)
        if query is None:
            raise CommandFailed("No pending queries matching ID")
        await self._agent.answer_query(query.ltime, query.id, payload)


async def stream_events(
    context: IpcContext, send: SendRecord, events: EventFilter, queries: OpenQueries
) -> None:
    """Stream new events, coalescing them if the agent is configured to."""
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
                for item in filter(events.wants, batches.receive(event, now)):
                    await send(_event_record(item, queries))


def _event_record(item: StreamEvent, queries: OpenQueries) -> Record:
    match item:
        case QueryReceived():
            return query_record(item, queries.add(item))
        case MemberBatch():
            return member_event_record(item)
        case UserEventReceived():
            return user_event_record(item)


@asynccontextmanager
async def _event_channel(services: Services) -> AsyncIterator[trio.MemoryReceiveChannel[Event]]:
    """Yield a channel of new events; cancelling a receive never loses an event."""
    sender, receiver = trio.open_memory_channel[Event](0)

    async def pump() -> None:
        async with sender, open_events(services) as source:
            async for _, event in source:
                await sender.send(event)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(pump)
        await trio.lowlevel.checkpoint()  # Let the pump subscribe before continuing.
        yield receiver
        nursery.cancel_scope.cancel()


async def stream_log(context: IpcContext, send: SendRecord, level: str) -> None:
    """Stream log lines, starting with the recent backlog."""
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
    """Send a query and stream its replies, followed by a `done` record."""
    query = _PendingQuery(context, request)
    async with trio.open_nursery() as nursery, open_events(context.services) as source:
        nursery.start_soon(query.execute)
        with query.waiting:
            async for _, event in source:
                match event:
                    case QuerySent() if event.command == query.number:
                        query.ltime = event.ltime
                        await send(None)
                    case QueryReplied() if event.ltime == query.ltime:
                        kind = "ack" if event.payload is None else "response"
                        await send(reply_record(kind, event.node, event.payload))
                    case QueryFinished() if event.operation == query.number:
                        break
                    case EventsLost() if query.is_over:
                        break
    if query.ltime is None:
        raise CommandFailed(query.error)
    await send(reply_record("done"))


class _PendingQuery:
    """A query in progress.

    Attributes:
        number: The operation ID; None until the core has received the command.
        ltime: The query's Lamport time; None until it is sent.
        is_over: Whether the outcome is known.
        error: Why the query was rejected or ended early.
        waiting: Cancelled if the core never received the command, since no event will follow.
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
        """Submit the query to the core and wait for its outcome."""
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

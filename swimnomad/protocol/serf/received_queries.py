"""Handles and rebroadcasts each incoming query exactly once.

Gossip delivers a query several times. A ring buffer of recent queries detects the duplicates, which
would otherwise circulate forever. Serf answers queries whose names start with `_serf_` and passes
the rest to the application.

Source: serf v0.9.5, serf/serf.go, handleQuery; internal_query.go.
"""

from enum import Enum
from typing import NamedTuple

from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.events import Member, MessageDropped, QueryReceived
from swimnomad.protocol.serf.keys import ACTIONS, KeyHolder
from swimnomad.protocol.serf.lamport import LTIME_MAX
from swimnomad.protocol.serf.query_filters import passes
from swimnomad.protocol.serf.query_replies import QueryReplier
from swimnomad.protocol.serf.sent_queries import CONFLICT, INTERNAL_PREFIX, NANOSECONDS, PING
from swimnomad.protocol.wire.serf_bodies import ConflictMember, ConflictResponse, Query, QueryFlag
from swimnomad.protocol.wire.serf_messages import encode_serf

VERSION_BYTES = 6
IDS_PER_LTIME_MAX = 1024
"""Maximum number of queries remembered per Lamport time. Normal traffic needs only a few."""


class QueryReception(Enum):
    """Result of checking a received query against the buffer. The value is the drop reason."""

    NEW = ""
    DUPLICATE = "a repeat"
    BEFORE_MINIMUM = "older than this process"
    TOO_OLD = "older than the query buffer reaches back"
    FULL = "too many queries under one Lamport time"


class QuerySlot(NamedTuple):
    """The query IDs seen at one Lamport time. The set is used only for membership tests."""

    ltime: int
    ids: set[int]


class QueryBuffer:
    """A ring buffer of recent queries, indexed by Lamport time modulo `size`."""

    def __init__(self, size: int) -> None:
        self._slots: list[QuerySlot | None] = [None] * size
        self._ltime_min = 0
        self.newest = 0
        """Lamport time of the latest accepted query."""

    def resume(self, newest: int) -> None:
        """Treat all queries up to and including this Lamport time as already seen."""
        self.newest = max(self.newest, newest)
        self._ltime_min = max(self._ltime_min, min(newest + 1, LTIME_MAX))

    def receive(self, ltime: int, query_id: int, clock: int) -> QueryReception:
        """Record a query unless it is too old or a duplicate. `clock` is the query clock's time."""
        if ltime < self._ltime_min:
            return QueryReception.BEFORE_MINIMUM
        size = len(self._slots)
        slot = self._slots[ltime % size]
        if clock - size > ltime or (slot is not None and slot.ltime > ltime):
            return QueryReception.TOO_OLD
        if slot is None or slot.ltime != ltime:
            slot = self._slots[ltime % size] = QuerySlot(ltime, set())
        if query_id in slot.ids:
            return QueryReception.DUPLICATE
        if len(slot.ids) >= IDS_PER_LTIME_MAX:
            return QueryReception.FULL
        slot.ids.add(query_id)
        self.newest = max(self.newest, ltime)
        return QueryReception.NEW


class ReceivedQueries:
    """Handles the queries that a node receives, including its own."""

    def __init__(self, context: SerfContext, replier: QueryReplier, keys: KeyHolder) -> None:
        self._context = context
        self._replier = replier
        self._keys = keys
        self.buffer = QueryBuffer(context.config.query_buffer)

    def on_query(self, query: Query, payload: bytes, now: float) -> None:
        """Handle a gossiped query. Rebroadcast it unchanged if it is new and its flags allow."""
        if self.receive(query, now) and not query.flags & QueryFlag.NO_BROADCAST:
            self._context.queues.queries.queue(payload)

    def receive(self, query: Query, now: float) -> bool:
        """Witness a query, handle it if it passes the filters, and return whether it is new."""
        context = self._context
        clock = context.clocks.query
        clock.witness(query.ltime)
        reception = self.buffer.receive(query.ltime, query.id, clock.time)
        if reception is not QueryReception.NEW:
            if reception not in (QueryReception.DUPLICATE, QueryReception.BEFORE_MINIMUM):
                reason = f"query {query.name!r}: {reception.value}"
                is_old = reception is QueryReception.TOO_OLD
                context.emit(MessageDropped(reason, "too-old" if is_old else "limit"))
            return False
        context.count_named("queries", query.name)
        own = context.table.get(context.name)
        if passes(query.filters or (), context.name, own.tags if own is not None else {}):
            if query.flags & QueryFlag.ACK:
                self._replier.acknowledge(query, now)
            self._handle(query, now)
        return True

    def _handle(self, query: Query, now: float) -> None:
        """Answer an internal query, or emit an event for an application query."""
        name, context = query.name, self._context
        if not name.startswith(INTERNAL_PREFIX):
            timeout = max(query.timeout_ns, 0) / NANOSECONDS
            self._replier.expect(query, now + timeout, now)
            payload = query.payload or b""
            context.emit(QueryReceived(query.ltime, query.id, name, payload, timeout))
        elif name in ACTIONS:
            self._keys.on_query(ACTIONS[name], query, now)
        elif name == CONFLICT:
            self._answer_conflict(query, now)
        elif name != PING:  # A ping needs only the ack.
            context.emit(MessageDropped(f"the internal query {name!r} is unknown"))

    def _answer_conflict(self, query: Query, now: float) -> None:
        """Answer a name conflict query, unless the disputed name is our own."""
        context = self._context
        claimed = (query.payload or b"").decode("utf-8", "surrogateescape")
        if claimed == context.name:
            return
        member = context.table.get(claimed)
        response = ConflictResponse(None if member is None else _described(member))
        self._replier.reply(query, encode_serf(response), now)


def _described(member: Member) -> ConflictMember:
    return ConflictMember(
        member.name,
        member.ip,
        member.port,
        member.tags,
        int(member.status),
        # Very old members announce no versions.
        *(member.versions if len(member.versions) == VERSION_BYTES else bytes(VERSION_BYTES)),
    )

"""Queries that arrive: each is handled and passed on once.

Gossip delivers a query several times. A ring of recent ones finds the repeats; without it a query
would travel round the pool for ever. Serf itself answers queries whose names begin with `_serf_`;
the others are for the application.

Source: serf v0.9.5, serf/serf.go, handleQuery; internal_query.go.
"""

from __future__ import annotations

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
"""Different queries remembered under one Lamport time; honest nodes reach a handful."""


class QueryReception(Enum):
    """Result of looking up a received query; the text says why it was dropped."""

    NEW = ""
    DUPLICATE = "a repeat"
    BEFORE_MINIMUM = "older than this process"
    TOO_OLD = "older than the query buffer reaches back"
    FULL = "too many queries under one Lamport time"


class QuerySlot(NamedTuple):
    """The queries of one Lamport time by ID. Only ever asked "in", so a set does no harm."""

    ltime: int
    ids: set[int]


class QueryBuffer:
    """Ring of `size` slots; a Lamport time has the slot `ltime mod size`."""

    def __init__(self, size: int) -> None:
        self._slots: list[QuerySlot | None] = [None] * size
        self._ltime_min = 0
        self.newest = 0
        """Lamport time of the newest query that was taken in."""

    def resume(self, newest: int) -> None:
        """Go on after a query of this Lamport time: it and older ones are known."""
        self.newest = max(self.newest, newest)
        self._ltime_min = max(self._ltime_min, min(newest + 1, LTIME_MAX))

    def receive(self, ltime: int, query_id: int, clock: int) -> QueryReception:
        """Remember a query unless it is old or known; `clock` is the query clock's time."""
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
    """The queries that reach one node, its own included."""

    def __init__(self, context: SerfContext, replier: QueryReplier, keys: KeyHolder) -> None:
        self._context = context
        self._replier = replier
        self._keys = keys
        self.buffer = QueryBuffer(context.config.query_buffer)

    def on_query(self, query: Query, payload: bytes, now: float) -> None:
        """A query came by gossip; unless it is flagged, `payload` is passed on byte for byte."""
        if self.receive(query, now) and not query.flags & QueryFlag.NO_BROADCAST:
            self._context.queues.queries.queue(payload)

    def receive(self, query: Query, now: float) -> bool:
        """Witness a query and, if it is for this node, answer it; return whether it is new."""
        context = self._context
        clock = context.clocks.query
        clock.witness(query.ltime)
        reception = self.buffer.receive(query.ltime, query.id, clock.time)
        if reception is not QueryReception.NEW:
            if reception not in (QueryReception.DUPLICATE, QueryReception.BEFORE_MINIMUM):
                context.emit(MessageDropped(f"query {query.name!r}: {reception.value}"))
            return False
        context.count_named("queries", query.name)
        own = context.table.get(context.name)
        if passes(query.filters or (), context.name, own.tags if own is not None else {}):
            if query.flags & QueryFlag.ACK:
                self._replier.acknowledge(query, now)
            self._handle(query, now)
        return True

    def _handle(self, query: Query, now: float) -> None:
        """Answer Serf's own queries; announce the others to the application."""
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
        elif name != PING:  # For a ping the ack is all.
            context.emit(MessageDropped(f"the internal query {name!r} is unknown"))

    def _answer_conflict(self, query: Query, now: float) -> None:
        """Answer a vote on a name, unless this node is one of the two that claim it."""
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

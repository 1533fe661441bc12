"""Queries that this node sends: their acks and answers are collected until the time is up.

Source: serf v0.9.5, serf/serf.go, Query, handleQueryResponse; query.go.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Container
from functools import partial

from swimnomad.base.names import Operation, Value
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.events import MessageDropped, QueryFinished, QueryReplied, QuerySent
from swimnomad.protocol.serf.inputs import SendQuery
from swimnomad.protocol.serf.query_filters import why_invalid
from swimnomad.protocol.serf.text import is_writable
from swimnomad.protocol.serf.timers import QueryClosed
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.wire.serf_bodies import (
    Query,
    QueryFilter,
    QueryFlag,
    QueryResponse,
    ResponseFlag,
    TagFilter,
)
from swimnomad.protocol.wire.serf_messages import encode_filter, encode_serf

INTERNAL_PREFIX = "_serf_"
"""Beginning of the names of queries that Serf itself answers."""
PING = "_serf_ping"
"""The only one of them that a caller may send: every member acknowledges it."""
CONFLICT = "_serf_conflict"
"""Asks which member others know by a name that two nodes claim."""
QUERIES_SINCE_PROTOCOL = 4
TIMEOUT_MAX = 86_400.0
"""Seconds that a query of our own may last."""
RELAY_FACTOR_MAX = 255
QUERY_ID_BITS = 31
NANOSECONDS = 1_000_000_000


class QueryRequest(Value, frozen=True):
    """A query and the nodes that are to answer it; the fields are those of `SendQuery`.

    After `answers_wanted` answers the query ends before its time; 0 is never.
    """

    name: str
    payload: bytes = b""
    filters: tuple[QueryFilter, ...] = ()
    wants_acks: bool = False
    relay_factor: int = 0
    timeout: float = 0.0
    answers_wanted: int = 0


class SentQuery:
    """One open query with its replies: the first ack and the first answer of each node count."""

    def __init__(self, request: QueryRequest, query_id: int, finish: Finish) -> None:
        self.request = request
        self.id = query_id
        self.finish = finish
        self.acks: dict[str, None] = {}
        self.answers: dict[str, bytes] = {}

    @property
    def is_complete(self) -> bool:
        """Whether there is nothing more to wait for."""
        return 0 < self.request.answers_wanted <= len(self.answers)


Finish = Callable[[SentQuery, str], None]
"""Called when a query has ended. The text says why if it ended early, and is empty otherwise."""


class SentQueries:
    """The open queries of this node, by Lamport time."""

    def __init__(
        self,
        context: SerfContext,
        swim: SwimNode,
        rng: random.Random,
        receive: Callable[[Query, float], object],
    ) -> None:
        """Make it.

        Args:
            context: The node's.
            swim: The layer below, for the own address and the size of the pool.
            rng: Draws identifiers.
            receive: Lets this node itself hear a query, at a time.
        """
        self._context = context
        self._swim = swim
        self._rng = rng
        self._receive = receive
        self._open: dict[int, SentQuery] = {}

    def default_timeout(self) -> float:
        """Default duration in seconds: the time that gossip needs, and some more."""
        config = self._context.config
        digits = math.ceil(math.log10(self._swim.live_count + 1))
        return config.swim.gossip_interval * config.query_timeout_mult * max(1, digits)

    def send(self, command: SendQuery, now: float) -> None:
        """Send a caller's query; `QueryFinished` reports the outcome."""
        error = _why_refused(command)
        if not error:
            request = QueryRequest(
                command.name,
                command.payload,
                command.filters,
                command.wants_acks,
                command.relay_factor,
                command.timeout,
            )
            report = partial(self._report, command.operation)
            error = self.ask(request, report, now, command.operation)
        if error:
            self._context.emit(QueryFinished(command.operation, error, name=command.name))

    def ask(
        self, request: QueryRequest, finish: Finish, now: float, command: Operation | None = None
    ) -> str:
        """Send a query; `finish` is called at the end, possibly before this returns.

        Args:
            request: The query.
            finish: Called with the outcome.
            now: Seconds, on the node's clock.
            command: The caller's operation, for `QuerySent`; None for a query of the node itself.

        Returns:
            Why the query was not sent; empty if it was.
        """
        context = self._context
        if context.config.protocol_version < QUERIES_SINCE_PROTOCOL:
            return "Feature not supported"
        if len(self._open) >= context.config.waits_max:
            return "too many queries wait for their answers"
        timeout = request.timeout or self.default_timeout()
        query = self._write(request, timeout)
        message = encode_serf(query)
        if len(message) > context.config.query_bytes_max:
            return f"query exceeds limit of {context.config.query_bytes_max} bytes"
        self._open[query.ltime] = SentQuery(request, query.id, finish)
        context.set_timer(QueryClosed(query.ltime), now + timeout)
        context.queues.queries.queue(message)
        if command is not None:
            context.emit(QuerySent(command, query.ltime))
        self._receive(query, now)
        return ""

    def _write(self, request: QueryRequest, timeout: float) -> Query:
        own = self._swim.own
        return Query(
            ltime=self._context.clocks.query.time,
            id=self._rng.getrandbits(QUERY_ID_BITS),
            ip=own.ip,
            port=own.port,
            source_node=self._context.name,
            filters=tuple(map(encode_filter, request.filters)) or None,
            flags=QueryFlag.ACK if request.wants_acks else 0,
            relay_factor=request.relay_factor,
            timeout_ns=round(timeout * NANOSECONDS),
            name=request.name,
            payload=request.payload,
        )

    def on_response(self, response: QueryResponse, payload: bytes, now: float) -> None:
        """An ack or an answer came, from this node itself or from another."""
        sent = self._open.get(response.ltime)
        if sent is None or sent.id != response.id:
            reason = f"a reply of {response.sender!r} to a query that is over or not ours"
            self._context.emit(MessageDropped(reason))
            return
        if not self._note(sent, response):
            return
        is_ack = bool(response.flags & ResponseFlag.ACK)
        answer = None if is_ack else response.payload or b""
        name = sent.request.name
        self._context.emit(QueryReplied(response.ltime, name, response.sender, answer))
        if sent.is_complete:
            self._context.cancel_timer(QueryClosed(response.ltime))
            self.close(response.ltime)

    def _note(self, sent: SentQuery, response: QueryResponse) -> bool:
        """Keep a reply; return whether it was wanted and is the node's first.

        Replies arrive twice if they were relayed.
        """
        # Only members answer. A limit keeps forged replies from filling the memory.
        room = len(self._context.table)
        if response.flags & ResponseFlag.ACK:
            if not sent.request.wants_acks:
                return False
            is_news = self._is_news(response, sent.acks, "acks")
            if is_news and len(sent.acks) < room:
                sent.acks[response.sender] = None
                return True
        elif self._is_news(response, sent.answers, "responses") and (len(sent.answers) < room):
            sent.answers[response.sender] = response.payload or b""
            return True
        return False

    def _is_news(self, response: QueryResponse, known: Container[str], kind: str) -> bool:
        """Whether this is the node's first reply of this kind; counts both."""
        is_news = response.sender not in known
        self._context.count(f"query_{kind}" if is_news else f"query_duplicate_{kind}")
        return is_news

    def close(self, ltime: int, error: str = "") -> None:
        """End a query whose time is up, or which has all the answers that it needs."""
        sent = self._open.pop(ltime, None)
        if sent is not None:
            sent.finish(sent, error)

    def give_up(self) -> None:
        """The node is shut down: report what has come in so far."""
        for ltime in list(self._open):
            self.close(ltime, "this node was shut down before the time was up")

    def _report(self, operation: Operation, sent: SentQuery, error: str) -> None:
        outcome = QueryFinished(
            operation,
            error,
            may_have_happened=bool(error),
            name=sent.request.name,
            acks=tuple(sent.acks),
            answers=tuple(sent.answers.items()),
        )
        self._context.emit(outcome)


def _why_refused(command: SendQuery) -> str:
    """What is wrong with a caller's query; empty if nothing."""
    if not is_writable(command.name):
        return f"the name {command.name!r} is not text"
    if command.name.startswith(INTERNAL_PREFIX) and (command.name != PING or command.payload):
        return f"Queries cannot contain the '{INTERNAL_PREFIX}' prefix"
    if not 0 <= command.timeout <= TIMEOUT_MAX:
        return f"a query lasts 0 to {TIMEOUT_MAX:g} s, not {command.timeout:g}"
    if not 0 <= command.relay_factor <= RELAY_FACTOR_MAX:
        return f"the relay factor is 0 to {RELAY_FACTOR_MAX}, not {command.relay_factor}"
    for one in command.filters:
        if isinstance(one, TagFilter) and (flaw := why_invalid(one.expression)):
            return f"the expression for tag {one.tag!r} is not valid: {flaw}"
    return ""

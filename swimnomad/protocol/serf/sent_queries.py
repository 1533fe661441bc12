"""Sends queries and collects their acks and responses until they time out.

Source: serf v0.9.5, serf/serf.go, Query, handleQueryResponse; query.go.
"""

import math
import random
from collections.abc import Callable, Container
from functools import partial

from swimnomad.base.names import Operation
from swimnomad.base.values import Value
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.events import MessageDropped, QueryFinished, QueryReplied, QuerySent
from swimnomad.protocol.serf.inputs import SendQuery
from swimnomad.protocol.serf.query_filters import why_invalid
from swimnomad.protocol.serf.timers import QueryClosed
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.wire.dialect import is_writable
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
"""Name prefix of the queries that Serf answers internally."""
PING = "_serf_ping"
"""The only internal query that callers may send. Every member acknowledges it."""
CONFLICT = "_serf_conflict"
"""The internal query that asks each member for its record of a conflicting name."""
QUERIES_SINCE_PROTOCOL = 4
TIMEOUT_MAX = 86_400.0
"""Maximum timeout of an outgoing query, in seconds."""
RELAY_FACTOR_MAX = 255
QUERY_ID_BITS = 31
NANOSECONDS = 1_000_000_000


class QueryRequest(Value, frozen=True):
    """An outgoing query and its filters. The fields match `SendQuery`.

    If `answers_wanted` is not 0, the query ends early after that many responses.
    """

    name: str
    payload: bytes = b""
    filters: tuple[QueryFilter, ...] = ()
    wants_acks: bool = False
    relay_factor: int = 0
    timeout: float = 0.0
    answers_wanted: int = 0


class SentQuery:
    """An open query, with the first ack and the first response from each node."""

    def __init__(self, request: QueryRequest, query_id: int, finish: Finish) -> None:
        self.request = request
        self.id = query_id
        self.finish = finish
        self.acks: dict[str, None] = {}
        self.answers: dict[str, bytes] = {}

    @property
    def is_complete(self) -> bool:
        """Whether the requested number of responses has arrived."""
        return 0 < self.request.answers_wanted <= len(self.answers)


Finish = Callable[[SentQuery, str], None]
"""Callback for a finished query. The string is an error message, or "" on normal completion."""


class SentQueries:
    """The open queries of this node, by Lamport time."""

    def __init__(
        self,
        context: SerfContext,
        swim: SwimNode,
        rng: random.Random,
        receive: Callable[[Query, float], object],
    ) -> None:
        """Initialize with no open queries.

        Args:
            context: The node's shared state.
            swim: The gossip layer, which provides the local address and the pool size.
            rng: Used to generate query IDs.
            receive: Delivers a query to the local node at the given time.
        """
        self._context = context
        self._swim = swim
        self._rng = rng
        self._receive = receive
        self._open: dict[int, SentQuery] = {}

    def default_timeout(self) -> float:
        """Return the default query timeout in seconds: the gossip delay plus a margin."""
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
        """Send a query and call `finish` on completion, possibly before returning.

        Args:
            request: The query.
            finish: Called with the outcome.
            now: Seconds, on the node's clock.
            command: The operation ID for `QuerySent`, or None for an internal query.

        Returns:
            An error message, or "" if the query was sent.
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
        """Handle an ack or a response from a peer or from the local node."""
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
        """Store a reply and return whether it was expected and is not a duplicate.

        Relayed replies arrive more than once.
        """
        # Cap replies at the member count, so that forged ones cannot exhaust memory.
        room = len(self._context.table)
        if response.flags & ResponseFlag.ACK:
            if not sent.request.wants_acks:
                return False
            is_news = self._is_first_reply(response, sent.acks, "acks")
            if is_news and len(sent.acks) < room:
                sent.acks[response.sender] = None
                return True
        elif self._is_first_reply(response, sent.answers, "responses") and (
            len(sent.answers) < room
        ):
            sent.answers[response.sender] = response.payload or b""
            return True
        return False

    def _is_first_reply(self, response: QueryResponse, known: Container[str], kind: str) -> bool:
        """Count a reply and return whether it is the node's first of this kind."""
        is_news = response.sender not in known
        self._context.count(f"query_{kind}" if is_news else f"query_duplicate_{kind}")
        return is_news

    def close(self, ltime: int, error: str = "") -> None:
        """Finish a query that has timed out or received enough responses."""
        sent = self._open.pop(ltime, None)
        if sent is not None:
            sent.finish(sent, error)

    def give_up(self) -> None:
        """Finish all open queries with the replies received so far. Called on shutdown."""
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
    """Return why a caller's query is invalid, or "" if it is valid."""
    if not is_writable(command.name):
        return f"the name {command.name!r} is not text"
    if command.name.startswith(INTERNAL_PREFIX) and (command.name != PING or command.payload):
        return f"Queries cannot contain the '{INTERNAL_PREFIX}' prefix"
    if not 0 <= command.timeout <= TIMEOUT_MAX:
        return f"a query lasts 0 to {TIMEOUT_MAX:g} s, not {command.timeout:g}"
    if not 0 <= command.relay_factor <= RELAY_FACTOR_MAX:
        return f"the relay factor is 0 to {RELAY_FACTOR_MAX}, not {command.relay_factor}"
    for one in command.filters:
        if isinstance(one, TagFilter) and (problem := why_invalid(one.expression)):
            return f"the expression for tag {one.tag!r} is not valid: {problem}"
    return ""

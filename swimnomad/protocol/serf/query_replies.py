"""Sends acks and responses to queries.

A reply goes directly to the node that sent the query. If the query has a relay factor, it also goes
through that many other members, in case the direct path is blocked.

Source: serf v0.9.5, serf/event.go, Respond; query.go, relayResponse.
"""

import random
from collections.abc import Callable

from swimnomad.base.names import address_at
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.events import AnswerFinished, MessageDropped, Status
from swimnomad.protocol.serf.inputs import AnswerQuery
from swimnomad.protocol.swim.inputs import SendUserMessage
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.wire.serf_bodies import Query, QueryResponse, Relay, ResponseFlag
from swimnomad.protocol.wire.serf_messages import encode_serf

NOT_WAITING = "no such query: it was never received, or has been answered"
PAST_DEADLINE = "response is past the deadline"
UNANSWERED_MAX = 1024
"""Maximum number of queries awaiting the application's response. The oldest are evicted."""
RELAYS_SINCE_PROTOCOL = 5
"""Protocol version required of a relay. As in Serf, compared with its maximum gossip version."""
_PROTOCOL_MAX = 1
"""Index of the maximum gossip protocol version in `Member.versions`."""


class QueryReplier:
    """Replies to the queries that one node receives."""

    def __init__(
        self,
        context: SerfContext,
        swim: SwimNode,
        rng: random.Random,
        hear: Callable[[QueryResponse, bytes, float], None],
    ) -> None:
        """Initialize the replier.

        Args:
            context: The node's shared state.
            swim: The gossip layer, which provides the local address.
            rng: Used to pick relays.
            hear: Receives replies to the node's own queries, which bypass the network.
        """
        self._context = context
        self._swim = swim
        self._rng = rng
        self._hear = hear
        self._unanswered: dict[tuple[int, int], tuple[Query, float]] = {}

    def expect(self, query: Query, deadline: float, now: float) -> None:
        """Remember a query that the application may answer until the deadline."""
        waiting = self._unanswered
        if len(waiting) >= UNANSWERED_MAX:
            for key in [key for key, (_, end) in waiting.items() if end < now]:
                del waiting[key]
        if len(waiting) >= UNANSWERED_MAX:
            del waiting[next(iter(waiting))]
        waiting[query.ltime, query.id] = (query, deadline)

    def answer(self, command: AnswerQuery, now: float) -> None:
        """Send the application's response. `AnswerFinished` reports the outcome."""
        key = (command.ltime, command.id)
        query, deadline = self._unanswered.get(key, (None, now))
        if query is None:
            error = NOT_WAITING
        elif now > deadline:
            error = PAST_DEADLINE
        else:
            error = self.reply(query, command.payload, now)
        if not error:
            del self._unanswered[key]
        self._context.emit(AnswerFinished(command.operation, error))

    def acknowledge(self, query: Query, now: float) -> None:
        """Send an ack for the query."""
        self._send(query, self._response(query, None, ResponseFlag.ACK), now)

    def reply(self, query: Query, payload: bytes, now: float) -> str:
        """Send a response to a query. Return an error message, or "" on success."""
        response = self._response(query, payload)
        limit = self._context.config.query_response_bytes_max
        if len(encode_serf(response)) > limit:
            return f"response exceeds limit of {limit} bytes"
        self._send(query, response, now)
        return ""

    def fits(self, query: Query, payload: bytes) -> bool:
        """Return whether a response with this payload is within the size limit."""
        size = len(encode_serf(self._response(query, payload)))
        return size <= self._context.config.query_response_bytes_max

    def _response(self, query: Query, payload: bytes | None, flags: int = 0) -> QueryResponse:
        return QueryResponse(query.ltime, query.id, self._context.name, flags, payload)

    def _send(self, query: Query, response: QueryResponse, now: float) -> None:
        own = self._swim.own
        message = encode_serf(response)
        if (query.ip, query.port) == (own.ip, own.port):
            self._hear(response, message, now)
            return
        if query.ip is None or len(query.ip) not in (4, 16) or not query.port:
            reason = f"query {query.name!r} names no address to answer to"
            self._context.emit(MessageDropped(reason))
            return
        to = address_at(query.ip, query.port)
        self._context.orders.append(SendUserMessage(to, message, query.source_node))
        if query.relay_factor:
            self._relay(query, message)

    def _relay(self, query: Query, message: bytes) -> None:
        """Also send the reply through other members, in case the direct path is blocked."""
        context = self._context
        relay = encode_serf(Relay(query.ip, query.port, query.source_node, message))
        if len(relay) > context.config.query_response_bytes_max:
            return  # Too large with the relay header. The direct copy was already sent.
        if len(context.table) < query.relay_factor + 1:
            return
        able = [
            member
            for member in context.table.members.values()
            if member.status is Status.ALIVE
            and member.name != context.name
            and member.versions[_PROTOCOL_MAX : _PROTOCOL_MAX + 1]
            >= bytes((RELAYS_SINCE_PROTOCOL,))
        ]
        for member in self._rng.sample(able, min(query.relay_factor, len(able))):
            to = address_at(member.ip, member.port)
            context.orders.append(SendUserMessage(to, relay, member.name))

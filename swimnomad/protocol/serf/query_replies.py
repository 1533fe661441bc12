"""Replies to queries: acks at once, answers when the application has one.

A reply goes straight to the node that asked and, if the query has a relay factor, also through
that many other members: one of these paths may work where the direct one is blocked.

Source: serf v0.9.5, serf/event.go, Respond; query.go, relayResponse.
"""

from __future__ import annotations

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

UNANSWERED_MAX = 1024
"""Queries remembered for the application to answer; the oldest make room."""
RELAYS_SINCE_PROTOCOL = 5
"""By the highest version of the gossip layer that a member announces, as the reference looks."""
_PROTOCOL_MAX = 1
"""Its place in `Member.versions`."""


class QueryReplier:
    """Replies to the queries that one node receives."""

    def __init__(
        self,
        context: SerfContext,
        swim: SwimNode,
        rng: random.Random,
        hear: Callable[[QueryResponse, bytes, float], None],
    ) -> None:
        """Make it.

        Args:
            context: The node's.
            swim: The layer below, for the own address.
            rng: Draws relays.
            hear: Takes replies to queries of our own, which need no network.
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
        """Send the application's answer; `AnswerFinished` tells whether that was possible."""
        key = (command.ltime, command.id)
        query, deadline = self._unanswered.get(key, (None, now))
        if query is None:
            error = "no such query waits for an answer: it was never here, or has been answered"
        elif now > deadline:
            error = "response is past the deadline"
        else:
            error = self.reply(query, command.payload, now)
        if not error:
            del self._unanswered[key]
        self._context.emit(AnswerFinished(command.operation, error))

    def acknowledge(self, query: Query, now: float) -> None:
        """Confirm that the query has arrived."""
        self._send(query, self._response(query, None, ResponseFlag.ACK), now)

    def reply(self, query: Query, payload: bytes, now: float) -> str:
        """Answer a query; return why that is not possible, empty if it was."""
        response = self._response(query, payload)
        limit = self._context.config.query_response_bytes_max
        if len(encode_serf(response)) > limit:
            return f"response exceeds limit of {limit} bytes"
        self._send(query, response, now)
        return ""

    def fits(self, query: Query, payload: bytes) -> bool:
        """Whether an answer is small enough to be sent."""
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
        """Let others pass the reply on: one of the ways may be open where ours is not."""
        context = self._context
        relay = encode_serf(Relay(query.ip, query.port, query.source_node, message))
        if len(relay) > context.config.query_response_bytes_max:
            return  # It went straight; the envelope of a relay is what makes it too large.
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

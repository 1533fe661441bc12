"""Name conflict resolution: if two nodes share a name, the one that loses a vote shuts down.

Member tables are keyed by name, so each member sees only one of the two nodes, and not always the
same one. Both nodes ask all members which address they have for the name. Serf enables this by
default and Nomad disables it.

Source: serf v0.9.5, serf/serf.go, handleNodeConflict, resolveNodeConflict.
"""

from swimnomad.base.names import host_of_ip
from swimnomad.errors import MalformedMessage
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.events import NameVoteFinished
from swimnomad.protocol.serf.sent_queries import CONFLICT, QueryRequest, SentQueries, SentQuery
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.wire.serf_bodies import ConflictResponse
from swimnomad.protocol.wire.serf_messages import decode_serf_untrusted


class NameVote:
    """Runs votes on the local node's name, one at a time.

    Attributes:
        is_lost: Whether this node has lost its name and must shut down.
    """

    def __init__(self, context: SerfContext, swim: SwimNode, sent_queries: SentQueries) -> None:
        self._context = context
        self._swim = swim
        self._sent_queries = sent_queries
        self._is_running = False
        self.is_lost = False

    def call(self, now: float) -> None:
        """Start a vote, unless one is already running or voting is disabled."""
        if self._is_running or not self._context.config.name_conflict_vote:
            return
        name = self._context.name.encode("utf-8", "surrogateescape")
        error = self._sent_queries.ask(QueryRequest(CONFLICT, name), self._count, now)
        self._is_running = not error

    def _count(self, sent: SentQuery, error: str) -> None:
        """Count the responses. The node keeps its name only if a majority report its address."""
        self._is_running = False
        if error:  # The node has already shut down.
            return
        answers = list(filter(None, map(_member_of, sent.answers.values())))
        own = (host_of_ip(self._swim.own.ip or b""), self._swim.own.port)
        matching = answers.count(own)
        self.is_lost = matching < len(answers) // 2 + 1
        self._context.emit(NameVoteFinished(matching, len(answers), is_lost=self.is_lost))


def _member_of(payload: bytes) -> tuple[str, int] | None:
    """Return the address in a response, `("", 0)` if the peer has none, or None if malformed."""
    try:
        response = decode_serf_untrusted(payload)
    except MalformedMessage:
        return None
    if not isinstance(response, ConflictResponse):
        return None
    member = response.member
    if member is None or member.ip is None or len(member.ip) not in (4, 16):
        return "", 0
    return host_of_ip(member.ip), member.port

"""The voting rules of journals up to format 7. Only a replay uses them.

Those servers had no log IDs. A server that had started empty, or that had lost entries, gave a
*conditional* vote until a leader had brought it up to date. Such a vote counted only if all voters
agreed. In a region's first election, an empty server gave a full vote: in format 7 only to a
candidate that had contacted it before bootstrapping, and in earlier formats to any candidate.
"""

import random
from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from swimnomad.protocol.raft import inputs
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.context import Outgoing, RaftContext
from swimnomad.protocol.raft.effects import Answer, Effect, Remember
from swimnomad.protocol.raft.elections import Elections
from swimnomad.protocol.raft.eligibility import COPIED_LOG, Eligibility
from swimnomad.protocol.raft.events import CaughtUp, EntriesLost, VoteFailed
from swimnomad.protocol.raft.memory import Memory
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    InstallSnapshot,
    Mark,
    PreVote,
    PreVoteReply,
    Recall,
    RequestVote,
    RequestVoteReply,
)
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.replication import Followers
from swimnomad.protocol.raft.servers import ServerAddress
from swimnomad.protocol.raft.stats import State
from swimnomad.protocol.raft.stored import COPIED, EMPTIED, Standing, Stored

INCOMPLETE: Final = "this server has lost entries that it had acknowledged"
CONDITIONAL_VOTE: Final = (
    "the voter may have lost entries, so its vote counts only in a unanimous election"
)
FIRST_ELECTION: Final = (
    "this server has restarted without ever receiving a leader's log, so it needs all votes"
)


class OldRaftNode(RaftNode):
    """A Raft node of version 0.9.0 or earlier.

    Args:
        config: See `RaftNode`.
        rng: See `RaftNode`.
        stored: See `RaftNode`.
        recalls: Whether that version exchanged marks.
        guards_first_election: Whether it had the first election of format 7.
    """

    _memory: _OldMemory

    def __init__(
        self,
        config: RaftConfig,
        rng: random.Random,
        stored: Stored,
        *,
        recalls: bool,
        guards_first_election: bool,
    ) -> None:
        super().__init__(config, rng, stored)
        self._memory.recalls = recalls
        self._memory.guards_first_election = guards_first_election and bool(config.guards_identity)

    def _make_voting(self, stored: Stored) -> tuple[Eligibility, Memory, Elections]:
        memory = _OldMemory(self._context, self._replication, stored.marks)
        return memory.eligibility, memory, _OldElections(self._context, memory, memory.eligibility)

    def handle_all(self, incoming: Sequence[inputs.RaftInput], now: float) -> list[Effect]:
        return [_with_all_fields(effect) for effect in super().handle_all(incoming, now)]

    def _handle(self, incoming: inputs.RaftInput) -> None:
        if isinstance(incoming, inputs.PrepareBootstrap):
            self._memory.prepare_bootstrap(incoming.addresses)
            return
        was_empty = not self.log.last_index
        super()._handle(incoming)
        if isinstance(incoming, inputs.Bootstrap):
            if was_empty and self.log.last_index:
                self._memory.on_bootstrap()
            self._memory.ask()


def _with_all_fields(effect: Effect) -> Effect:
    if isinstance(effect, Answer) and isinstance(reply := effect.reply, RequestVoteReply):
        return Answer(effect.ticket, replace(reply, if_unanimous=bool(reply.if_unanimous)))
    return effect


class _OldEligibility(Eligibility):
    """Reports the state that the old rules kept with the marks."""

    def __init__(self, context: RaftContext, memory: _OldMemory) -> None:
        super().__init__(context, Standing())
        self._memory = memory

    @property
    def is_copy(self) -> bool:
        return self._memory.copied is not None

    @property
    def problem(self) -> str:
        if not self._memory.has_lost_entries:
            return ""
        return COPIED_LOG if self.is_copy else INCOMPLETE

    def on_up_to_date(self, _request: AppendEntries) -> None:
        self._memory.on_up_to_date()

    def on_lost(self, mark: Mark) -> None:
        if not self._memory.has_lost_entries:
            self._memory.has_lost_entries = True
            if mark.server != COPIED:
                self._context.emit(EntriesLost(mark.index, self._context.log.last_index))


class _OldMemory(Memory):
    """The marks, and the flags for a copied or emptied log that were stored among them."""

    def __init__(self, context: RaftContext, replication: Followers, marks: Sequence[Mark]) -> None:
        self.eligibility = _OldEligibility(context, self)
        super().__init__(context, replication, self.eligibility, marks)
        stored = {mark.server: mark for mark in marks}
        self.copied, self.emptied = stored.get(COPIED), stored.get(EMPTIED)
        self.recalls = self.guards_first_election = True
        self.has_lost_entries = self._has_bootstrapped = False
        self._recalled_by: set[ServerAddress] = set()
        self._first_vote: tuple[int, ServerAddress] | None = None

    @property
    def acknowledged(self) -> tuple[int, int]:
        """Term and index of the last entry that this server is known to have acknowledged."""
        mark = self._marks.get(self._context.config.id)
        return (0, 0) if mark is None else (mark.term, mark.index)

    @property
    def needs_all_votes(self) -> bool:
        """Whether this server has only the bootstrap entry, and an earlier process wrote it."""
        is_first = self.guards_first_election and self._context.log.last_index == 1
        return is_first and not self._has_bootstrapped

    @property
    def _is_log_trusted(self) -> bool:
        if self.emptied or self.has_lost_entries:
            return False
        has_answers = bool(self._asked) and not self.awaits_marks
        return self._is_settled or self._has_bootstrapped or has_answers

    @property
    def _may_have_acknowledged(self) -> bool:
        return not self._has_bootstrapped

    def start(self) -> None:
        self._is_settled = not self.recalls
        if not self._context.log.last_index:
            self.copied = None
            self._marks.clear()
            if self._context.config.guards_identity:
                self.emptied = Mark(EMPTIED, 1, 1)
                self._store_marks()
        if self.copied:
            self._compare(self.copied)
        super().start()

    def ask_candidate(self, candidate: ServerAddress) -> None:
        """Request marks from a candidate if no other server is known."""
        if not (self._is_settled or self._asked or self._has_bootstrapped):
            self._ask(candidate)

    def _send(self, to: ServerAddress, marks: tuple[Mark, ...]) -> None:
        if self.recalls:
            super()._send(to, marks)

    def send_marks(self) -> None:
        if self.recalls:
            super().send_marks()

    def on_recall(self, ticket: inputs.Ticket, request: Recall, *, is_unknown_sender: bool) -> None:
        if self.emptied and len(self._recalled_by) < self._context.config.servers_max:
            self._recalled_by.add(request.server)
        super().on_recall(ticket, request, is_unknown_sender=is_unknown_sender)

    def _store_marks(self) -> None:
        flags = filter(None, (self.copied, self.emptied))
        self._context.effects.append(Remember((*self._marks.values(), *flags)))

    def distrust_log(self) -> None:
        super().distrust_log()
        context = self._context
        self.copied = Mark(COPIED, context.log.last_index + 1, max(context.last_term, 1))
        self._store_marks()
        self._compare(self.copied)

    def on_up_to_date(self) -> None:
        super().on_up_to_date()
        if self.copied or self.emptied:
            self.copied = self.emptied = None
            self._store_marks()
        if self.has_lost_entries:
            self.has_lost_entries = False
            self._context.emit(CaughtUp(self._context.commit_index))

    def prepare_bootstrap(self, addresses: Iterable[ServerAddress]) -> None:
        """Send `Recall` to the servers that this one is about to bootstrap with."""
        context = self._context
        if self.guards_first_election and not context.log.last_index:
            for address in sorted(addresses)[: context.config.servers_max]:
                if address != context.config.address:
                    self._send(address, ())

    def on_bootstrap(self) -> None:
        """Record that this process has written the first configuration."""
        if self.guards_first_election:
            self._has_bootstrapped = True
            self._trust_empty_start()

    def on_campaign(self) -> None:
        """Record that this server is asking for votes."""
        if not self.guards_first_election and self._context.log.last_index == 1:
            self._trust_empty_start()

    def note_vote(self, request: RequestVote) -> bool:
        """Record a vote, and return whether it counts even if the election is not unanimous."""
        if request.last_index != 1 or not self.emptied or self._marks:
            return self._is_log_trusted
        if not self.guards_first_election:
            self._trust_empty_start()
            return self._is_log_trusted
        self._first_vote = (request.term, request.candidate)
        return request.candidate in self._recalled_by

    def on_leader(self, term: int, leader: ServerAddress) -> None:
        """Record a new leader. If it has won the first election, no entry can have been lost."""
        if (term, leader) == self._first_vote:
            self._trust_empty_start()

    def _trust_empty_start(self) -> None:
        if self.emptied and not self._marks:
            self.emptied = None
            self._store_marks()


class _OldElections(Elections):
    """Elections with conditional votes."""

    _memory: _OldMemory
    _conditional: dict[ServerAddress, None]

    def follow(self, request: AppendEntries | InstallSnapshot) -> None:
        super().follow(request)
        self._memory.on_leader(request.term, request.leader)

    def _report_missing_votes(self) -> None:
        super()._report_missing_votes()
        context = self._context
        if context.state is not State.FOLLOWER:
            for voter in self._conditional:
                context.emit(VoteFailed(voter, context.term, CONDITIONAL_VOTE))
            for voter in self._votes if self._memory.needs_all_votes else ():
                context.emit(VoteFailed(voter, context.term, FIRST_ELECTION))

    def _request_votes(self, *, is_transfer: bool) -> None:
        self._conditional = {}
        self._memory.on_campaign()
        super()._request_votes(is_transfer=is_transfer)

    def _has_won(self) -> bool:
        known, memory = self._context.configurations, self._memory
        others = [one.address for one in known.voters if one.id != self._context.config.id]
        granted = sum(address in self._votes for address in others)
        granted += known.is_voter and not (memory.has_lost_entries or memory.emptied)
        is_unanimous = all(one in self._votes or one in self._conditional for one in others)
        return is_unanimous or (granted >= known.quorum and not memory.needs_all_votes)

    def on_vote_reply(self, sent: Outgoing, reply: PreVoteReply | RequestVoteReply) -> None:
        super().on_vote_reply(sent, reply)
        if isinstance(reply, RequestVoteReply) and reply.if_unanimous and self._is_current(sent):
            self._conditional[sent.to] = None
            self._count()

    def _abstains(self, _ticket: inputs.Ticket, request: PreVote | RequestVote) -> bool:
        self._memory.ask_candidate(request.candidate)
        return False

    def _stale_log_reason(self, request: PreVote | RequestVote) -> str:
        context, (term, index) = self._context, self._memory.acknowledged
        if (term, index) <= (context.last_term, context.log.last_index):
            return super()._stale_log_reason(request)
        if (request.last_term, request.last_index) >= (term, index):
            return ""
        return (
            f"candidate's log is behind (last index {request.last_index}, term {request.last_term})"
            f"; this server had acknowledged entry {index} of term {term}"
        )

    def _grant(self, request: RequestVote) -> RequestVoteReply:
        is_full_vote = self._memory.note_vote(request)
        return RequestVoteReply(request.term, is_full_vote, not is_full_vote)

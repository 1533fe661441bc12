"""Leader election. This is the only module that changes a node's state.

See `node` for the state diagram. Raft guarantees at most one leader per term, because each server
votes once per term, a leader needs a majority, and votes are persisted before they are sent.

A partitioned server has no leader contact, and every election would increment its term. On its
return, that higher term would depose a healthy leader. A server therefore first runs a pre-vote,
which changes no terms and is denied by voters that still hear from a leader.

hashicorp/raft does not restart the election timer when the leader makes contact. It checks for
silence every one to two timeouts, and a follower denies votes until its own check has failed. An
election then needs a quorum of followers to have noticed, which takes about two timeouts instead of
1.3. `periodic_timer` selects that behaviour.

Source: Ongaro 2014, §3.4, §4.2.3, §9.6; hashicorp/raft v1.7.3, raft.go, runFollower, requestVote.
"""

from collections.abc import Callable, Mapping

from swimnomad.protocol.raft.context import Outgoing, RaftContext
from swimnomad.protocol.raft.eligibility import Eligibility
from swimnomad.protocol.raft.events import (
    BecameLeader,
    ElectionAborted,
    ElectionStarted,
    LostLeadership,
    VoteDenied,
    VoteFailed,
)
from swimnomad.protocol.raft.inputs import Failure, Ticket
from swimnomad.protocol.raft.memory import Memory
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    InstallSnapshot,
    PreVote,
    PreVoteReply,
    Refusal,
    RequestVote,
    RequestVoteReply,
    TimeoutNow,
    TimeoutNowReply,
)
from swimnomad.protocol.raft.servers import ServerAddress
from swimnomad.protocol.raft.stats import State
from swimnomad.protocol.raft.timers import ElectionTimeout

TRANSITIONS: Mapping[State, frozenset[State]] = frozendict(
    {
        State.FOLLOWER: frozenset(
            # A sole voter and the target of a leadership transfer skip the pre-vote.
            {State.FOLLOWER, State.PRE_CANDIDATE, State.CANDIDATE, State.STOPPED}
        ),
        State.PRE_CANDIDATE: frozenset(
            {State.PRE_CANDIDATE, State.CANDIDATE, State.FOLLOWER, State.STOPPED}
        ),
        State.CANDIDATE: frozenset(
            {State.PRE_CANDIDATE, State.CANDIDATE, State.LEADER, State.FOLLOWER, State.STOPPED}
        ),
        State.LEADER: frozenset({State.FOLLOWER, State.STOPPED}),
        State.STOPPED: frozenset(),
    }
)
"""The legal state transitions."""

NO_PEERS = "no known peers"
NOT_A_VOTER = "not part of stable configuration"


class Elections:
    """Elections, votes and changes of leader.

    Attributes:
        on_elected: Called when this node has become leader.
        on_deposed: Called when it is no longer leader.
        on_leader: Called when it starts following a leader.
    """

    def __init__(self, context: RaftContext, memory: Memory, eligibility: Eligibility) -> None:
        self._context = context
        self._memory = memory
        self._eligibility = eligibility
        self._votes: dict[ServerAddress, None] = {}
        self._timeout = 0.0
        self._timer_reset_at = 0.0
        self.on_elected: Callable[[], None] = lambda: None
        self.on_deposed: Callable[[str], None] = lambda _reason: None
        self.on_leader: Callable[[ServerAddress], None] = lambda _leader: None

    # --- state transitions ------------------------------------------------------------------------

    def _transition(self, state: State) -> None:
        context = self._context
        assert state in TRANSITIONS[context.state], f"{context.state} to {state}"
        context.state = state

    def adopt_term(self, term: int, reason: str) -> None:
        """Become a follower in a peer's newer term, with no known leader."""
        assert term > self._context.term
        self._to_follower(term, None, reason)

    def follow(self, request: AppendEntries | InstallSnapshot) -> None:
        """Follow the sender of a request, whose term must be at least the current one."""
        context, term, leader = self._context, request.term, request.leader
        self._eligibility.on_leader(request)
        context.last_contact = self._timer_reset_at = context.now
        if context.state is State.FOLLOWER and (term, leader) == (context.term, context.leader):
            return
        self._to_follower(term, leader, f"{leader} is the leader in term {term}")
        self.on_leader(leader)

    def step_down(self, reason: str) -> None:
        """Give up leadership and become a follower in the same term."""
        self._to_follower(self._context.term, None, reason)

    def _to_follower(self, term: int, leader: ServerAddress | None, reason: str) -> None:
        context = self._context
        led = context.term if context.state is State.LEADER else None
        if context.state is not State.FOLLOWER:
            self._transition(State.FOLLOWER)
            self._votes.clear()
            if led is not None:
                self.on_deposed(reason)
            context.in_flight.clear()
            self.wait_for_leader()
        is_new_term = term > context.term
        if is_new_term:
            context.set_term(term, None)
        if led is not None:
            context.emit(LostLeadership(led, reason))
        context.set_leader(leader, is_new_term=is_new_term)

    def stop(self) -> None:
        """Enter the final `STOPPED` state."""
        self._transition(State.STOPPED)
        self._votes.clear()
        self._context.in_flight.clear()

    def wait_for_leader(self) -> None:
        """Start the election timer, which triggers an election unless a leader makes contact."""
        context = self._context
        self._timer_reset_at = context.now
        self._timeout = context.randomize(context.config.heartbeat_timeout)
        context.set_timer(ElectionTimeout(), context.now + self._timeout)

    # --- campaigning ------------------------------------------------------------------------------

    def on_timeout(self) -> None:
        """Start an election if the leader has been silent or the last election had no winner."""
        context = self._context
        if context.state is State.LEADER:
            return
        # Leader messages are too frequent to reset the timer each time, so check here instead.
        timeout, is_periodic = context.config.heartbeat_timeout, context.config.periodic_timer
        due = self._timer_reset_at + (timeout if is_periodic else self._timeout)
        if context.state is State.FOLLOWER and due > context.now:
            if is_periodic:
                due = context.now + context.randomize(timeout)
            context.set_timer(ElectionTimeout(), due)
            return
        context.set_leader(None)
        known = context.configurations
        if not known.may_campaign:
            context.emit(ElectionAborted(NOT_A_VOTER if known.latest.servers else NO_PEERS))
            self.wait_for_leader()
            return
        blocker = context.aside or self._eligibility.problem
        if blocker:
            context.emit(ElectionAborted(blocker))
            if context.state is not State.FOLLOWER:
                self._to_follower(context.term, None, blocker)
            else:
                self.wait_for_leader()
            return
        self._report_missing_votes()
        self._campaign()

    def _report_missing_votes(self) -> None:
        """Report the voters that did not answer in the last election, if there was one."""
        context = self._context
        if context.state is not State.FOLLOWER:
            for sent in context.in_flight.values():
                seconds = context.now - sent.at
                context.emit(VoteFailed(sent.to, context.term, f"no answer within {seconds:.1f} s"))

    def _campaign(self) -> None:
        context = self._context
        known = context.configurations
        is_sole_voter = known.is_voter and len(known.voters) == 1
        if context.config.pre_vote and not is_sole_voter:
            self._ask(State.PRE_CANDIDATE)
        else:
            self._become_candidate(is_transfer=False)

    def _become_candidate(self, *, is_transfer: bool) -> None:
        """Become a candidate: increment the term and vote for ourselves."""
        context = self._context
        context.set_leader(None)
        context.set_term(context.term + 1, context.config.address)
        self._ask(State.CANDIDATE, is_transfer=is_transfer)

    def _ask(self, state: State, *, is_transfer: bool = False) -> None:
        context = self._context
        self._transition(state)
        context.in_flight.clear()
        # Our own vote is counted by ID: another voter may still be listed at our address.
        self._votes.clear()
        wait = context.randomize(context.config.election_timeout)
        context.set_timer(ElectionTimeout(), context.now + wait)
        self._request_votes(is_transfer=is_transfer)

    def _request_votes(self, *, is_transfer: bool) -> None:
        context = self._context
        own, state = context.config.address, context.state
        last, last_term = context.log.last_index, context.last_term
        request: PreVote | RequestVote
        if state is State.PRE_CANDIDATE:
            request = PreVote(context.term + 1, own, last, last_term, context.founders)
        else:
            request = RequestVote(context.term, own, last, last_term, is_transfer, context.founders)
        context.emit(ElectionStarted(request.term, state is State.PRE_CANDIDATE))
        for server in context.configurations.voters:
            if server.id != context.config.id:
                context.send(server.address, request)
        self._count()

    def _has_won(self) -> bool:
        """Return whether a quorum has granted its votes."""
        known, own = self._context.configurations, self._context.config.id
        # Match ourselves by ID, because our entry may have a newer address than ours.
        granted = sum(server.id == own or server.address in self._votes for server in known.voters)
        return granted >= known.quorum and not self._eligibility.problem

    def _count(self) -> None:
        context = self._context
        if not self._has_won():
            return
        if context.state is State.PRE_CANDIDATE:
            self._become_candidate(is_transfer=False)
            return
        self._transition(State.LEADER)
        self._votes.clear()
        context.in_flight.clear()
        context.cancel_timer(ElectionTimeout())
        context.write_term()  # A sole voter has sent nothing, so its vote is still unwritten.
        context.emit(BecameLeader(context.term))
        context.set_leader(context.config.address)
        self.on_elected()

    def on_vote_reply(self, sent: Outgoing, reply: PreVoteReply | RequestVoteReply) -> None:
        """Count a vote or pre-vote reply. Replies with a newer term are handled by the caller."""
        if reply.granted and self._is_current(sent):
            self._record_vote(sent.to)

    def _is_current(self, sent: Outgoing) -> bool:
        asked = PreVote if self._context.state is State.PRE_CANDIDATE else RequestVote
        return sent.kind is asked and sent.term == self._context.term

    def on_vote_failure(self, sent: Outgoing, failure: Failure, reason: str) -> None:
        """Handle a failed vote request. An unsupported pre-vote counts as granted."""
        if failure is not Failure.UNSUPPORTED:
            self._context.emit(VoteFailed(sent.to, self._context.term, reason))
        elif self._context.state is State.PRE_CANDIDATE and sent.kind is PreVote:
            self._record_vote(sent.to)

    def _record_vote(self, voter: ServerAddress) -> None:
        self._votes[voter] = None
        self._count()

    # --- voting -----------------------------------------------------------------------------------

    def _stale_log_reason(self, request: PreVote | RequestVote) -> str:
        """Return why a candidate's log is too stale for our vote, or "" if it is up to date.

        This check preserves acknowledged writes. Each is stored on a majority and each leader is
        elected by a majority, so at least one voter has the write and rejects a log without it.
        """
        context = self._context
        if (request.last_term, request.last_index) >= (context.last_term, context.log.last_index):
            return ""
        return (
            f"candidate's log is behind (last index {request.last_index}, term {request.last_term})"
        )

    def _abstains(self, ticket: Ticket, request: PreVote | RequestVote) -> bool:
        """Refuse a request if this server may not vote, so that the candidate can log why."""
        reason = self._eligibility.vote_problem(request, awaits_marks=self._memory.awaits_marks)
        if reason:
            self._context.reject(ticket, request.candidate, request, reason)
        return bool(reason)

    def on_pre_vote(self, ticket: Ticket, request: PreVote) -> None:
        """Answer a pre-vote request without changing any state."""
        context = self._context
        if self._abstains(ticket, request):
            return
        reason = ""
        if context.has_leader_contact and context.leader != request.candidate:
            reason = f"{context.leader} is the current leader"
        elif request.term <= context.term:
            reason = f"stale term; the current term is {context.term}"
        else:
            reason = self._stale_log_reason(request)
        if reason:
            context.emit(VoteDenied(request.candidate, request.term, reason))
        context.answer(ticket, PreVoteReply(context.term, not reason))

    def on_vote_request(self, ticket: Ticket, request: RequestVote) -> None:
        """Grant or deny a candidate's request for our vote."""
        context = self._context
        candidate = request.candidate
        if self._abstains(ticket, request):
            return
        # Stay loyal to a live leader, or any server that lost contact could depose it.
        has_leader = (
            context.has_leader_contact and context.leader != candidate and not request.is_transfer
        )
        if has_leader or request.term < context.term:
            reason = (
                f"{context.leader} is the current leader"
                if has_leader
                else f"stale term; the current term is {context.term}"
            )
            context.refuse(candidate, request, reason)
            context.answer(ticket, RequestVoteReply(context.term, False))
            return
        if request.term > context.term:
            self.adopt_term(request.term, f"{candidate} requested a vote for term {request.term}")
        # A candidate asks once per term, so a second request may be from its address's next owner.
        may_repeat = context.voted_for == candidate and not context.config.guards_identity
        if context.voted_for is not None and not may_repeat:
            reason = f"already voted for {context.voted_for}"
        else:
            reason = self._stale_log_reason(request)
        if reason:
            context.emit(VoteDenied(candidate, request.term, reason))
            context.answer(ticket, RequestVoteReply(context.term, False))
            return
        context.set_term(request.term, candidate)
        self._timer_reset_at = context.now
        context.answer(ticket, self._grant(request))

    def _grant(self, request: RequestVote) -> RequestVoteReply:
        return RequestVoteReply(request.term, True)

    def on_timeout_now(self, ticket: Ticket, request: TimeoutNow, source: str) -> None:
        """Start an election immediately, as the target of a leadership transfer."""
        context = self._context
        if context.state is not State.FOLLOWER or context.leader is None:
            reason = "no current leader to transfer leadership from"
        elif not context.configurations.is_voter:
            reason = "this server is not a voter"
        elif self._eligibility.newcomer:
            reason = self._eligibility.problem
        else:
            context.answer(ticket, TimeoutNowReply())
            self._become_candidate(is_transfer=True)
            return
        context.refuse(source, request, reason)
        context.answer(ticket, Refusal(reason))

"""The Raft node: passes each input to the part that it concerns and returns the effects.

Servers keep equal copies of a log. One of them, the leader, adds entries and sends them to the
others. An entry is committed when a majority has it, and then each server applies it to its state.
If the leader fails, the others elect a server that has all committed entries.

States, and what moves a node from one to another (only `elections` does):

    FOLLOWER ──leader silent──▶ PRE_CANDIDATE ──quorum would vote──▶ CANDIDATE ──quorum──▶ LEADER
        │                            ▲ │                              ▲ │ │                  │
        └──told to stand, only voter─│─│──────────────────────────────┘ │ │                  │
                                     └─│──────nobody won in time────────┘ │                  │
        ◀──────────newer term, or a leader of this one────────────────────┘                  │
        ◀──────────newer term, no quorum heard for the lease, removed────────────────────────┘
    any ──storage failed, shutdown──▶ STOPPED

The term only rises. A server votes once a term, and term and vote are durable before any message
contains them. An entry is durable before it is acknowledged. A leader counts its own copy at once,
because all that follows from the count stands behind the write in the stream of effects.

What can race, and why it does no harm:

* Answers with later terms. Every request has a number and is remembered with its term. A change of
  state forgets them all, so late answers find nothing.
* Appends with appends. Messages may be late, repeated or out of order. A follower removes only
  entries that contradict new ones, and an old message of the same term contradicts nothing. A
  leader takes a success for the entries of that very message, and a failure only for a message that
  it still waits for.
* Timers with their reasons. Each checks the state when it fires.
* A snapshot with its leader. Its contents arrive long after the request, which is checked again.
* Writes with a change of leader. `proposals` reports the outcome when it is known.
* A new configuration with its commit. It is in force at once and can be taken back; meanwhile no
  other change begins.

Differences from the Raft thesis:

* Requests are those of HashiCorp's raft: heartbeats contain nothing of the log, and a follower's
  refusal may name the place to go on from.
* A vote is withheld while a leader was heard within the *shortest* election timeout (§4.2.3 and
  §9.6).
* "Accept requests from servers that are not in the configuration" (§4.1) is limited. A sender must
  be in the newest committed configuration or a later one, lead our term, or be introduced
  (`Introduce`). The driver must introduce the servers that it knows. Otherwise a server that missed
  several changes refuses its leader.
* A voter that lost its log, or the end of it, is sent the log again. Its vote counts for less until
  then, see `memory`.

Differences from HashiCorp's raft in Nomad 1.0.4:

* Pre-vote. A peer that does not support it counts as agreeing.
* A voter is loyal to a leader for the heartbeat timeout; theirs until its own random one is over.
* The commit index is believed as far as the message contains or compares entries; theirs as far as
  the log goes, which may include entries that the leader is about to replace.
* A deposed leader's writes wait for their outcome; theirs fail at once with "leadership lost".
* A membership change during another is refused; theirs waits.
* Reads need no log entry.
* Entries that contradict committed ones, or a second leader of a term, are refused and announced.

Source: D. Ongaro: Consensus: Bridging Theory and Practice (Stanford, 2014). Other files of this
folder cite its sections as "Ongaro 2014, §…".
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import assert_never

from swimnomad.errors import UsageError
from swimnomad.protocol.raft.changes import Changes
from swimnomad.protocol.raft.commits import Commits
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.context import Outgoing, RaftContext
from swimnomad.protocol.raft.effects import Effect
from swimnomad.protocol.raft.elections import Elections
from swimnomad.protocol.raft.events import NodeStopped, ReplyRefused
from swimnomad.protocol.raft.following import Follower
from swimnomad.protocol.raft.inputs import (
    AddServer,
    Bootstrap,
    Failure,
    Introduce,
    PromoteServer,
    Propose,
    RaftInput,
    ReadIndex,
    RemoveServer,
    ReplyReceived,
    RequestFailed,
    RequestReceived,
    Shutdown,
    SnapshotFailed,
    SnapshotNotReceived,
    SnapshotReceived,
    SnapshotTaken,
    StandAside,
    Start,
    StorageFailed,
    TakePart,
    TimerFired,
    TransferLeadership,
)
from swimnomad.protocol.raft.leadership import LeaderRole
from swimnomad.protocol.raft.log import INDEX_MAX, EntryKind, RaftLog
from swimnomad.protocol.raft.memory import Memory
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    InstallSnapshot,
    InstallSnapshotReply,
    PreVote,
    PreVoteReply,
    Recall,
    RecallReply,
    Refusal,
    Reply,
    RequestVote,
    RequestVoteReply,
    TimeoutNow,
    TimeoutNowReply,
)
from swimnomad.protocol.raft.proposals import STOPPED, Deadlines, Proposals
from swimnomad.protocol.raft.reads import Reads
from swimnomad.protocol.raft.replication import Followers
from swimnomad.protocol.raft.servers import Configuration, ServerAddress
from swimnomad.protocol.raft.snapshots import Snapshots
from swimnomad.protocol.raft.stats import NodeStats, State
from swimnomad.protocol.raft.stored import Stored
from swimnomad.protocol.raft.timers import (
    CommitTick,
    ElectionTimeout,
    HeartbeatTick,
    LeaseCheck,
    OperationDeadline,
    RetryReplication,
    SnapshotTick,
    Timer,
    TransferDeadline,
)
from swimnomad.protocol.raft.transfer import LeadershipTransfer
from swimnomad.protocol.raft.untrusted import problem_with_request, problem_with_sender, sender_of

_REPLY_KINDS: Mapping[type, type] = MappingProxyType(
    {
        AppendEntries: AppendEntriesReply,
        RequestVote: RequestVoteReply,
        PreVote: PreVoteReply,
        InstallSnapshot: InstallSnapshotReply,
        TimeoutNow: TimeoutNowReply,
        Recall: RecallReply,
    }
)

_Command = (
    Propose
    | ReadIndex
    | AddServer
    | RemoveServer
    | PromoteServer
    | TransferLeadership
    | Bootstrap
    | Introduce
)


class RaftNode:
    """One server of a region, without I/O.

    Args:
        config: Settings; validated here.
        rng: Where all randomness comes from.
        stored: What storage held; None for a new server. The state machine must have been restored
            from `stored.snapshot` before the first input.
        recalls: Whether to check for lost entries, see `memory`. Off only to replay a journal that
            was written before that check existed.

    Raises:
        UsageError: If the configuration is wrong, or what storage held does not fit together.
    """

    def __init__(
        self,
        config: RaftConfig,
        rng: random.Random,
        stored: Stored | None = None,
        *,
        recalls: bool = True,
    ) -> None:
        config.validate()
        stored = Stored() if stored is None else stored
        stored.check()
        self._context = context = RaftContext(config, rng, stored)
        deadlines = Deadlines(context)
        self._deadlines = deadlines
        self._replication = Followers(context)
        self._memory = Memory(context, self._replication, stored.marks, recalls=recalls)
        self._elections = Elections(context, self._memory)
        self._proposals = Proposals(context, deadlines)
        self._reads = Reads(context, self._replication, deadlines)
        self._transfer = LeadershipTransfer(context, self._replication, self._proposals)
        commits = Commits(context, self._proposals)
        self._leadership = LeaderRole(
            context,
            self._elections,
            self._replication,
            commits,
            self._proposals,
            self._reads,
            self._transfer,
            self._memory,
        )
        self._elections.on_elected = self._leadership.begin
        self._elections.on_deposed = self._leadership.end
        self._elections.on_leader = self._transfer.on_leader
        self._follower = Follower(context, self._elections, commits, self._memory)
        self._snapshots = Snapshots(context, self._elections, self._proposals)
        self._changes = Changes(context, self._replication, self._proposals)
        self._is_started = False

    # --- for observers ----------------------------------------------------------------------------

    @property
    def config(self) -> RaftConfig:
        """Its settings."""
        return self._context.config

    @property
    def state(self) -> State:
        """Follower, candidate, leader or stopped."""
        return self._context.state

    @property
    def term(self) -> int:
        """Its term."""
        return self._context.term

    @property
    def voted_for(self) -> ServerAddress | None:
        """The candidate that it voted for in its term."""
        return self._context.voted_for

    @property
    def leader(self) -> ServerAddress | None:
        """The leader, if it knows one."""
        return self._context.leader

    @property
    def log(self) -> RaftLog:
        """Its log; read, never change it."""
        return self._context.log

    @property
    def commit_index(self) -> int:
        """All entries up to here are committed and were handed out to be applied."""
        return self._context.commit_index

    @property
    def configuration(self) -> Configuration:
        """The configuration in force, committed or not."""
        return self._context.configurations.latest

    @property
    def counters(self) -> Mapping[str, int]:
        """Name to number: what was refused."""
        return MappingProxyType(self._context.counters)

    def stats(self, now: float) -> NodeStats:
        """The node at `now`."""
        context = self._context
        known, snapshot = context.configurations, context.snapshot
        contact = None if context.last_contact is None else max(now - context.last_contact, 0.0)
        leads = context.state is State.LEADER
        heard = self._replication.voter_contacts if leads else ()
        return NodeStats(
            state=context.state,
            term=context.term,
            leader=context.leader,
            last_log_index=context.log.last_index,
            last_log_term=context.last_term,
            commit_index=context.commit_index,
            applied_index=context.commit_index,
            last_snapshot_index=snapshot.last_index if snapshot else 0,
            last_snapshot_term=snapshot.last_term if snapshot else 0,
            num_peers=len(known.voters) - 1 if known.is_voter else 0,
            last_contact=0.0 if leads else contact,
            voter_contacts=tuple(max(now - time, 0.0) for time in heard),
            latest_configuration=known.latest,
            latest_configuration_index=known.latest_index,
            is_configuration_committed=not known.is_changing,
            owns_id=not context.aside and self._memory.copied is None,
            settled_index=self._memory.settled_index,
        )

    # --- inputs -----------------------------------------------------------------------------------

    def handle(self, incoming: RaftInput, now: float) -> list[Effect]:
        """Apply one input at `now` (seconds, monotonic); return the effects in order.

        Raises:
            UsageError: If the driver makes a mistake: a second `Start`, an input before the first,
                a snapshot that was never asked for. Never for what a peer sent or a command asks.
        """
        return self.handle_all((incoming,), now)

    def handle_all(self, incoming: Sequence[RaftInput], now: float) -> list[Effect]:
        """Apply several inputs that wait, as if one after the other.

        Entries of many proposals then go out in one message and are written with one effect.

        Raises:
            UsageError: As `handle`.
        """
        context = self._context
        context.now = now
        for item in incoming:
            if context.state is State.STOPPED or not self._is_started:
                self._handle_when_inactive(item)
            else:
                self._handle(item)
        if context.state is State.LEADER:
            self._leadership.work()
        context.write_term()
        context.write_entries()
        effects, context.effects = context.effects, []
        return effects

    def _handle_when_inactive(self, incoming: RaftInput) -> None:
        """Handle an input before the start or after the end: nearly all are ignored."""
        is_stopped = self._context.state is State.STOPPED
        match incoming:
            case Start() if not is_stopped:
                self._on_start()
            case _ if not is_stopped:
                raise UsageError(f"{type(incoming).__name__} on a node that is not started")
            case (
                Propose()
                | ReadIndex()
                | AddServer()
                | RemoveServer()
                | PromoteServer()
                | TransferLeadership()
                | Bootstrap()
            ):
                self._context.fail(incoming.operation, STOPPED)
            case _:
                pass  # A late request or answer, a timer that was on its way.

    def _handle(self, incoming: RaftInput) -> None:
        match incoming:
            case RequestReceived():
                self._on_request(incoming)
            case ReplyReceived(number, reply):
                self._on_reply(number, reply)
            case RequestFailed(number, failure, reason):
                self._on_failure(number, failure, reason)
            case TimerFired(timer):
                self._on_timer(timer)
            case SnapshotTaken():
                self._snapshots.on_taken(incoming)
            case SnapshotFailed():
                self._snapshots.on_failed()
            case SnapshotReceived(ticket):
                self._snapshots.on_received(ticket)
            case SnapshotNotReceived(ticket, reason):
                self._snapshots.on_not_received(ticket, reason)
            case StandAside():
                self._on_stand_aside(incoming)
            case TakePart():
                self._context.aside = ""
                self._memory.ask()
            case StorageFailed(reason):
                self._context.drop_unwritten()
                self._stop(f"storage failed: {reason}")
            case Shutdown():
                self._stop("shut down")
            case Start():
                raise UsageError("a node starts once")
            case _:
                self._on_command(incoming)

    def _on_command(self, command: _Command) -> None:
        match command:
            case Propose():
                problem = None
                if command.kind is EntryKind.RESTORE:
                    problem = self._memory.restore_problem
                self._proposals.propose(command, problem)
            case ReadIndex():
                self._reads.add(command)
            case AddServer() | RemoveServer() | PromoteServer():
                self._changes.start(command)
            case TransferLeadership():
                self._transfer.start(command)
            case Bootstrap():
                self._changes.bootstrap(command)
                self._memory.ask()
            case Introduce(addresses, foreign):
                most = self._context.config.introduced_max
                self._context.introduced = frozenset(sorted(addresses)[:most])
                self._context.foreign = frozenset(sorted(foreign)[:most])
                self._memory.ask()
            case _:
                assert_never(command)

    def _on_start(self) -> None:
        """Begin with the stored state.

        All up to the snapshot is committed. For the entries behind it that is not stored: the next
        leader says how far.
        """
        context = self._context
        snapshot = context.snapshot
        self._is_started = True
        if snapshot is not None:
            context.commit_index = snapshot.last_index
            context.configurations.reset(snapshot)
            held = context.log.term_at(snapshot.last_index)
            is_behind = context.log.last_index < snapshot.last_index
            if is_behind or held not in (None, snapshot.last_term):
                # A crash between taking over a leader's snapshot and clearing the log.
                if context.log.last_index > snapshot.last_index:
                    context.truncate(snapshot.last_index + 1)
                context.compact(snapshot.last_index)
        context.configurations.scan(context.log, context.commit_index)
        self._elections.wait_for_leader()
        self._snapshots.start()
        self._memory.start()

    def _on_stand_aside(self, command: StandAside) -> None:
        self._context.aside = command.reason
        self._elections.step_down(command.reason)
        if command.is_copy:
            self._memory.distrust_log()

    def _stop(self, reason: str) -> None:
        context = self._context
        if context.state is State.LEADER:
            self._elections.step_down(reason)
        self._transfer.give_up(reason)
        self._reads.give_up(reason)
        self._proposals.give_up(reason)
        self._elections.stop()
        context.cancel_timers()
        context.emit(NodeStopped(reason))

    # --- timers -----------------------------------------------------------------------------------

    def _on_timer(self, timer: Timer) -> None:
        self._context.note_fired(timer)
        match timer:
            case ElectionTimeout():
                self._elections.on_timeout()
            case HeartbeatTick():
                self._leadership.on_heartbeat_tick()
            case LeaseCheck():
                self._leadership.on_lease_check()
            case CommitTick():
                self._leadership.on_commit_tick()
            case RetryReplication(to):
                self._replication.on_retry(to)
            case OperationDeadline():
                self._deadlines.on_fired()
                self._proposals.expire()
                self._reads.expire()
            case TransferDeadline():
                self._transfer.on_deadline()
            case SnapshotTick():
                self._snapshots.on_tick()
            case _:
                raise UsageError(f"a Raft node has no timer {timer!r}")

    # --- peers ------------------------------------------------------------------------------------

    def _on_request(self, received: RequestReceived) -> None:
        context = self._context
        ticket, request = received.ticket, received.request
        sender = sender_of(request, received.source)
        problem: str | None = None
        if not isinstance(request, TimeoutNow):
            problem = problem_with_sender(context, sender)
        is_stranger = problem is not None
        if isinstance(request, Recall):
            problem = None  # A server at a new address must learn what it had acknowledged.
        problem = problem or problem_with_request(context, request)
        if problem is not None:
            context.reject(ticket, sender, request, problem)
            return
        match request:
            case AppendEntries():
                self._follower.on_append(ticket, request)
            case RequestVote():
                self._elections.on_vote_request(ticket, request)
            case PreVote():
                self._elections.on_pre_vote(ticket, request)
            case InstallSnapshot():
                self._snapshots.on_install(ticket, request)
            case TimeoutNow():
                self._elections.on_timeout_now(ticket, request, sender)
            case Recall():
                self._memory.on_recall(ticket, request, is_stranger=is_stranger)
            case _:
                assert_never(request)

    def _on_reply(self, number: int, reply: Reply) -> None:
        context = self._context
        sent = context.in_flight.get(number)
        if sent is None:
            return  # Sent before a change of state, or no longer awaited.
        if isinstance(reply, Refusal):
            self._on_failure(number, Failure.REFUSED, reply.text)
            return
        if type(reply) is not _REPLY_KINDS[sent.kind]:
            context.emit(ReplyRefused(sent.to, f"{type(reply).__name__} to {sent.kind.__name__}"))
            self._on_failure(number, Failure.REFUSED, "its answer makes no sense")
            return
        if not isinstance(reply, TimeoutNowReply | RecallReply):
            if not 0 <= reply.term <= INDEX_MAX:
                context.emit(ReplyRefused(sent.to, f"term {reply.term} is impossible"))
                self._on_failure(number, Failure.REFUSED, "its answer makes no sense")
                return
            if reply.term > context.term:
                self._elections.adopt_term(reply.term, f"{sent.to} knows term {reply.term}")
                return
        del context.in_flight[number]
        self._settle(number, sent, reply)

    def _settle(self, number: int, sent: Outgoing, reply: Reply) -> None:
        """Handle a valid answer to a request that still counts."""
        match reply:
            case AppendEntriesReply():
                if sent.round:
                    self._replication.on_heartbeat_reply(number, sent, reply)
                else:
                    self._replication.on_append_reply(number, sent, reply)
            case InstallSnapshotReply():
                self._replication.on_snapshot_reply(number, sent, reply)
            case RequestVoteReply() | PreVoteReply():
                self._elections.on_vote_reply(sent, reply)
            case RecallReply():
                self._memory.on_reply(sent.to, reply)
            case _:
                pass  # `TimeoutNowReply`: the next term shows whether it is elected.

    def _on_failure(self, number: int, failure: Failure, reason: str) -> None:
        sent = self._context.in_flight.pop(number, None)
        if sent is None:
            return
        text = reason or failure.value
        if sent.kind in (PreVote, RequestVote):
            self._elections.on_vote_failure(sent, failure, text)
        elif sent.kind is Recall:
            self._memory.on_failure(sent.to, failure)
        elif sent.kind is TimeoutNow:
            self._transfer.on_failure(number, text)
        else:
            self._replication.on_failure(number, sent, text)

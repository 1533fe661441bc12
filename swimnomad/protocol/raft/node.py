"""The Raft node, which dispatches each input to a component and returns the effects.

Servers keep identical copies of a log. One of them, the leader, appends entries and replicates them
to the others. An entry is committed once a majority has it, and each server then applies it to its
state machine. If the leader fails, the others elect a server that has all committed entries.

State transitions, all of which are made by `elections`:

    FOLLOWER ──leader silent──▶ PRE_CANDIDATE ──quorum would vote──▶ CANDIDATE ──quorum──▶ LEADER
        │                            ▲ │                              ▲ │ │                  │
        └──transfer, or sole voter───│─│──────────────────────────────┘ │ │                  │
                                     └─│───────election timeout─────────┘ │                  │
        ◀──────────newer term, or a leader of this one────────────────────┘                  │
        ◀──────────newer term, no quorum heard for the lease, removed────────────────────────┘
    any ──storage failed, shutdown──▶ STOPPED

The term only increases. A server votes once per term, and persists its term and vote before sending
them. An entry is durable before it is acknowledged. A leader counts its own copy immediately,
because every consequence of that count comes after the write in the effect stream.

Possible races, and why they are harmless:

* Replies and term changes. Every request is tracked by number, with its term. A state change clears
  them all, so late replies match nothing.
* Concurrent appends. Messages may be delayed, duplicated or reordered. A follower removes only
  conflicting entries, and an old message from the same term conflicts with nothing. A leader
  credits a success only to that message's entries, and ignores failures it no longer waits for.
* Obsolete timers. Each timer checks the state when it fires.
* Snapshots and leader changes. The data arrives long after the request, which is checked again.
* Writes and leader changes. `proposals` reports the outcome once it is known.
* Configurations and their commits. A configuration takes effect immediately and can be rolled back.
  No other change starts in the meantime.

Differences from the Raft thesis:

* The RPCs are those of hashicorp/raft: heartbeats carry no log information, and a follower's
  rejection may hint where to resume.
* A vote is withheld if a leader was heard within the *minimum* election timeout (§4.2.3, §9.6).
* "Accept requests from servers that are not in the configuration" (§4.1) is restricted. A sender
  must be in the latest committed configuration or a later one, be the leader of our term, or be
  listed by `Introduce`. The driver must introduce the servers it knows, or a server that missed
  several changes rejects its leader.
* A voter that has lost all or part of its log is sent it again, but does not count until a quorum
  of the others has admitted it; see `eligibility`.

Differences from hashicorp/raft in Nomad 1.0.4:

* Elections start with a pre-vote. A peer that does not support it counts as granting it.
* A voter withholds votes for the heartbeat timeout after leader contact, without jitter.
* The commit index advances only as far as the message contains or matches entries, not to the end
  of the log, which may include entries that the leader is about to replace.
* A deposed leader's writes wait for their outcome instead of failing with "leadership lost".
* A membership change during another is rejected instead of queued.
* Reads need no log entry.
* Entries that conflict with committed ones, and a second leader in one term, are rejected and
  reported.

Source: D. Ongaro: Consensus: Bridging Theory and Practice (Stanford, 2014), cited in this package
as "Ongaro 2014".
"""

import random
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import assert_never

from swimnomad.base.timers import TimerFired
from swimnomad.errors import UsageError
from swimnomad.protocol.raft import inputs, messages, timers
from swimnomad.protocol.raft.changes import Changes
from swimnomad.protocol.raft.commits import Commits
from swimnomad.protocol.raft.config import RaftConfig, heartbeat_gap
from swimnomad.protocol.raft.context import Outgoing, RaftContext
from swimnomad.protocol.raft.effects import Effect
from swimnomad.protocol.raft.elections import Elections
from swimnomad.protocol.raft.eligibility import WRITES, Eligibility, GuardedEligibility
from swimnomad.protocol.raft.events import NodeStopped, ReplyRefused
from swimnomad.protocol.raft.following import Follower
from swimnomad.protocol.raft.leadership import LeaderRole
from swimnomad.protocol.raft.log import INDEX_MAX, EntryKind, MemoryLog
from swimnomad.protocol.raft.memory import EARLY_ENTRIES, Memory
from swimnomad.protocol.raft.proposals import NOT_LEADER, STOPPED, Deadlines, Proposals
from swimnomad.protocol.raft.reads import Reads
from swimnomad.protocol.raft.replication import Followers
from swimnomad.protocol.raft.servers import Configuration, ServerAddress
from swimnomad.protocol.raft.snapshots import Snapshots
from swimnomad.protocol.raft.stats import NodeStats, State
from swimnomad.protocol.raft.stored import Stored
from swimnomad.protocol.raft.transfer import LeadershipTransfer
from swimnomad.protocol.raft.untrusted import (
    check_committed,
    check_request,
    check_sender,
    sender_of,
)

_REPLY_KINDS: Mapping[type, type] = frozendict(
    {
        messages.AppendEntries: messages.AppendEntriesReply,
        messages.RequestVote: messages.RequestVoteReply,
        messages.PreVote: messages.PreVoteReply,
        messages.InstallSnapshot: messages.InstallSnapshotReply,
        messages.TimeoutNow: messages.TimeoutNowReply,
        messages.Recall: messages.RecallReply,
    }
)

_Command = (
    inputs.Propose
    | inputs.ReadIndex
    | inputs.AddServer
    | inputs.RemoveServer
    | inputs.PromoteServer
    | inputs.TransferLeadership
    | inputs.Bootstrap
    | inputs.Introduce
)


class RaftNode:
    """The Raft state machine of one server. Performs no I/O.

    Args:
        config: Settings; validated here.
        rng: The source of all randomness.
        stored: The persisted state, or None for a new server. The state machine must be restored
            from `stored.snapshot` before the first input.

    Raises:
        UsageError: If the configuration is invalid or the persisted state is inconsistent.
    """

    def __init__(
        self, config: RaftConfig, rng: random.Random, stored: Stored | None = None
    ) -> None:
        config.validate()
        stored = Stored() if stored is None else stored
        stored.check()
        self._context = context = RaftContext(config, rng, stored)
        deadlines = Deadlines(context)
        self._deadlines = deadlines
        self._replication = Followers(context)
        self._eligibility, self._memory, self._elections = self._make_voting(stored)
        self._proposals = Proposals(context, deadlines)
        self._reads = Reads(context, self._replication, deadlines)
        self._transfer = LeadershipTransfer(context, self._replication, self._proposals)
        commits = Commits(context, self._proposals)
        self._leadership = LeaderRole(
            context,
            self._elections,
            self._replication,
            commits,
            self._reads,
            self._transfer,
            self._memory,
        )
        self._elections.on_elected = self._leadership.begin
        self._elections.on_deposed = self._leadership.end
        self._elections.on_leader = self._transfer.on_leader
        self._follower = Follower(
            context, self._elections, commits, self._memory, self._eligibility
        )
        self._snapshots = Snapshots(context, self._elections, self._proposals)
        self._changes = Changes(context, self._replication, self._proposals, self._eligibility)
        self._is_started = False

    def _make_voting(self, stored: Stored) -> tuple[Eligibility, Memory, Elections]:
        """Return the components that decide who may vote. Old journals replay with others."""
        context = self._context
        kind = GuardedEligibility if context.config.guards_identity else Eligibility
        eligibility = kind(context, stored.standing or stored.first_standing())
        memory = Memory(context, self._replication, eligibility, stored.marks)
        return eligibility, memory, Elections(context, memory, eligibility)

    # --- for observers ----------------------------------------------------------------------------

    @property
    def config(self) -> RaftConfig:
        return self._context.config

    @property
    def state(self) -> State:
        """The node's Raft state: follower, candidate, leader or stopped."""
        return self._context.state

    @property
    def log_id(self) -> messages.LogId:
        """The ID of this node's log, or 0 if it has none; see `eligibility`."""
        return self._eligibility.standing.log_id

    @property
    def founders(self) -> messages.Founders:
        """The log IDs of the servers that this node's cluster was bootstrapped with."""
        return self._eligibility.standing.founders

    @property
    def is_newcomer(self) -> bool:
        """Whether this node does not count until a leader has admitted it."""
        return bool(self._eligibility.newcomer)

    @property
    def remembered_commit(self) -> int:
        """An index that was committed according to the marks, which survive a restart."""
        return self._memory.committed_index

    @property
    def term(self) -> int:
        """The current term."""
        return self._context.term

    @property
    def voted_for(self) -> ServerAddress | None:
        """The candidate that this node voted for in the current term."""
        return self._context.voted_for

    @property
    def leader(self) -> ServerAddress | None:
        """The address of the current leader, or None if unknown."""
        return self._context.leader

    @property
    def log(self) -> MemoryLog:
        """The replicated log. Read-only."""
        return self._context.log

    @property
    def commit_index(self) -> int:
        """The highest index that is committed and has been passed to the state machine."""
        return self._context.commit_index

    @property
    def configuration(self) -> Configuration:
        """The latest configuration, whether committed or not."""
        return self._context.configurations.latest

    @property
    def counters(self) -> Mapping[str, int]:
        """Counters of rejected messages, by name."""
        return MappingProxyType(self._context.counters)

    def stats(self, now: float) -> NodeStats:
        """Return the node's statistics as of `now`."""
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
            lagging=self._replication.lagging,
            heartbeat_gap=heartbeat_gap(context.config.heartbeat_timeout),
            latest_configuration=known.latest,
            latest_configuration_index=known.latest_index,
            is_configuration_committed=not known.is_changing,
            owns_id=not context.aside and not self._eligibility.is_copy,
            settled_index=self._memory.settled_index,
            log_id=self.log_id,
            is_newcomer=self.is_newcomer,
        )

    # --- inputs -----------------------------------------------------------------------------------

    def handle(self, incoming: inputs.RaftInput, now: float) -> list[Effect]:
        """Apply one input at `now` (seconds, monotonic); return the effects in order.

        Raises:
            UsageError: On a driver bug: a second `Start`, an input before `Start`, or an
                unrequested snapshot. Peer input and commands never raise.
        """
        return self.handle_all((incoming,), now)

    def handle_all(self, incoming: Sequence[inputs.RaftInput], now: float) -> list[Effect]:
        """Apply a batch of inputs in order and return their combined effects.

        Entries from many proposals are then sent in one message and persisted in one write.

        Raises:
            UsageError: In the same cases as `handle`.
        """
        context = self._context
        context.now, committed = now, context.commit_index
        for item in incoming:
            if context.state is State.STOPPED or not self._is_started:
                self._handle_when_inactive(item)
            else:
                self._handle(item)
        if context.state is State.LEADER:
            self._leadership.work()
        context.write_term()
        context.write_entries()
        if committed < EARLY_ENTRIES and committed < context.commit_index:
            self._memory.note_early_commit()
        effects, context.effects = context.effects, []
        return effects

    def _handle_when_inactive(self, incoming: inputs.RaftInput) -> None:
        """Handle an input before start or after shutdown. Most inputs are ignored."""
        is_stopped = self._context.state is State.STOPPED
        match incoming:
            case inputs.Start() if not is_stopped:
                self._on_start()
            case _ if not is_stopped:
                raise UsageError(
                    f"cannot handle {type(incoming).__name__}: the node has not been started"
                )
            case (
                inputs.Propose()
                | inputs.ReadIndex()
                | inputs.AddServer()
                | inputs.RemoveServer()
                | inputs.PromoteServer()
                | inputs.TransferLeadership()
                | inputs.Bootstrap()
            ):
                self._context.fail(incoming.operation, STOPPED)
            case _:
                pass  # A request, reply or timer that was already in flight.

    def _handle(self, incoming: inputs.RaftInput) -> None:
        match incoming:
            case inputs.RequestReceived():
                self._on_request(incoming)
            case inputs.ReplyReceived(number, reply):
                self._on_reply(number, reply)
            case inputs.RequestFailed(number, failure, reason):
                self._on_failure(number, failure, reason)
            case TimerFired(timer):
                self._on_timer(timer)
            case inputs.SnapshotTaken():
                self._snapshots.on_taken(incoming)
            case inputs.SnapshotFailed():
                self._snapshots.on_failed()
            case inputs.SnapshotReceived(ticket):
                self._snapshots.on_received(ticket)
            case inputs.SnapshotNotReceived(ticket, reason):
                self._snapshots.on_not_received(ticket, reason)
            case inputs.StandAside():
                self._on_stand_aside(incoming)
            case inputs.TakePart():
                self._context.aside = ""
                self._memory.ask()
            case inputs.StorageFailed(reason):
                self._context.drop_unwritten()
                self._stop(f"storage failed: {reason}")
            case inputs.Shutdown():
                self._stop("shut down")
            case inputs.Start():
                raise UsageError("the node is already started")
            case inputs.PrepareBootstrap():
                raise UsageError("PrepareBootstrap is an input of an earlier version")
            case _:
                self._on_command(incoming)

    def _on_command(self, command: _Command) -> None:
        match command:
            case inputs.Propose():
                problem = None
                if command.kind is EntryKind.RESTORE:
                    problem = self._memory.restore_problem
                if command.kind in WRITES and not self._eligibility.may_take_writes:
                    problem = NOT_LEADER
                self._proposals.propose(command, problem)
            case inputs.ReadIndex():
                self._reads.add(command)
            case inputs.AddServer() | inputs.RemoveServer() | inputs.PromoteServer():
                self._changes.start(command)
            case inputs.TransferLeadership():
                self._transfer.start(command)
            case inputs.Bootstrap():
                self._changes.bootstrap(command)
            case inputs.Introduce(addresses, foreign):
                most = self._context.config.introduced_max
                self._context.introduced = frozenset(sorted(addresses)[:most])
                self._context.foreign = frozenset(sorted(foreign)[:most])
                self._memory.ask()
            case _:
                assert_never(command)

    def _on_start(self) -> None:
        """Start from the persisted state.

        Everything in the snapshot is committed. The commit index of later entries is not persisted,
        so the node learns it from the next leader.
        """
        context = self._context
        snapshot = context.snapshot
        self._is_started = True
        if snapshot is not None:
            context.commit_index = snapshot.last_index
            context.configurations.reset(snapshot)
            local_term = context.log.term_at(snapshot.last_index)
            is_behind = context.log.last_index < snapshot.last_index
            if is_behind or local_term not in (None, snapshot.last_term):
                # We crashed between installing a leader's snapshot and clearing the log.
                if context.log.last_index > snapshot.last_index:
                    context.truncate(snapshot.last_index + 1)
                context.compact(snapshot.last_index)
        context.configurations.scan(context.log, context.commit_index)
        self._elections.wait_for_leader()
        self._snapshots.start()
        self._eligibility.start()
        self._memory.start()

    def _on_stand_aside(self, command: inputs.StandAside) -> None:
        self._context.aside = command.reason
        self._elections.step_down(command.reason)
        if command.is_copy:
            self._memory.distrust_log()

    def _stop(self, reason: str) -> None:
        context = self._context
        if context.state is State.LEADER:
            self._elections.step_down(reason)
        self._transfer.abort(reason)
        self._reads.abort(reason)
        self._proposals.abort(reason)
        self._elections.stop()
        context.cancel_timers()
        context.emit(NodeStopped(reason))

    # --- timers -----------------------------------------------------------------------------------

    def _on_timer(self, timer: timers.RaftTimer) -> None:
        self._context.note_fired(timer)
        match timer:
            case timers.ElectionTimeout():
                self._elections.on_timeout()
            case timers.HeartbeatTick():
                self._leadership.on_heartbeat_tick()
            case timers.LeaseCheck():
                self._leadership.on_lease_check()
            case timers.CommitTick():
                self._leadership.on_commit_tick()
            case timers.RetryReplication(to):
                self._replication.on_retry(to)
            case timers.OperationDeadline():
                self._deadlines.on_fired()
                self._proposals.expire()
                self._reads.expire()
            case timers.TransferDeadline():
                self._transfer.on_deadline()
            case timers.SnapshotTick():
                self._snapshots.on_tick()
            case _:
                raise UsageError(f"unknown Raft timer {timer!r}")

    # --- peers ------------------------------------------------------------------------------------

    def _on_request(self, received: inputs.RequestReceived) -> None:
        context = self._context
        ticket, request = received.ticket, received.request
        sender = sender_of(request, received.source)
        problem: str | None = None
        if not isinstance(request, messages.TimeoutNow):
            problem = check_sender(context, sender)
        is_unknown_sender = problem is not None
        if isinstance(request, messages.Recall):
            problem = None  # A server at a new address must learn what it had acknowledged.
        problem = problem or check_request(context, request)
        if not problem and isinstance(request, messages.AppendEntries | messages.InstallSnapshot):
            problem = self._eligibility.leader_problem(request)
            if not problem and (problem := check_committed(context, request)):
                self._eligibility.on_conflict()
        if problem is not None:
            context.reject(ticket, sender, request, problem)
            return
        match request:
            case messages.AppendEntries():
                self._follower.on_append(ticket, request)
            case messages.RequestVote():
                self._elections.on_vote_request(ticket, request)
            case messages.PreVote():
                self._elections.on_pre_vote(ticket, request)
            case messages.InstallSnapshot():
                self._snapshots.on_install(ticket, request)
            case messages.TimeoutNow():
                self._elections.on_timeout_now(ticket, request, sender)
            case messages.Recall():
                self._memory.on_recall(ticket, request, is_unknown_sender=is_unknown_sender)
            case _:
                assert_never(request)

    def _on_reply(self, number: int, reply: messages.Reply) -> None:
        context = self._context
        sent = context.in_flight.get(number)
        if sent is None:
            return  # Sent before a change of state, or no longer awaited.
        if isinstance(reply, messages.Refusal):
            self._on_failure(number, inputs.Failure.REFUSED, reply.text)
            return
        if type(reply) is not _REPLY_KINDS[sent.kind]:
            context.emit(
                ReplyRefused(sent.to, f"unexpected {type(reply).__name__} for {sent.kind.__name__}")
            )
            self._on_failure(number, inputs.Failure.REFUSED, "invalid reply")
            return
        if not isinstance(reply, messages.TimeoutNowReply | messages.RecallReply):
            if not 0 <= reply.term <= INDEX_MAX:
                context.emit(ReplyRefused(sent.to, f"invalid term {reply.term}"))
                self._on_failure(number, inputs.Failure.REFUSED, "invalid reply")
                return
            if reply.term > context.term:
                self._elections.adopt_term(reply.term, f"{sent.to} has newer term {reply.term}")
                return
        del context.in_flight[number]
        self._settle(number, sent, reply)

    def _settle(self, number: int, sent: Outgoing, reply: messages.Reply) -> None:
        """Handle a valid reply to a request that is still pending."""
        match reply:
            case messages.AppendEntriesReply():
                if sent.round:
                    self._replication.on_heartbeat_reply(number, sent, reply)
                else:
                    self._replication.on_append_reply(number, sent, reply)
            case messages.InstallSnapshotReply():
                self._replication.on_snapshot_reply(number, sent, reply)
            case messages.RequestVoteReply() | messages.PreVoteReply():
                self._elections.on_vote_reply(sent, reply)
            case messages.RecallReply():
                self._memory.on_reply(sent.to, reply)
            case _:
                pass  # `TimeoutNowReply`: the next term will show whether the target won.

    def _on_failure(self, number: int, failure: inputs.Failure, reason: str) -> None:
        sent = self._context.in_flight.pop(number, None)
        if sent is None:
            return
        text = reason or failure.value
        if sent.kind in (messages.PreVote, messages.RequestVote):
            self._elections.on_vote_failure(sent, failure, text)
        elif sent.kind is messages.Recall:
            self._memory.on_failure(sent.to, failure)
        elif sent.kind is messages.TimeoutNow:
            self._transfer.on_failure(number, text)
        else:
            self._replication.on_failure(number, sent, text)

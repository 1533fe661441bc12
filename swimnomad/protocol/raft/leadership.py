"""The leader's periodic work: heartbeats, lease checks, commits and stepping down.

An entry from an earlier term is not committed just because a majority has it: another server could
still be elected and overwrite it. A replicated entry from the leader's own term is safe, and
commits everything before it. Every leader therefore starts with a no-op (Ongaro 2014, §3.6.2).

A leader partitioned from the majority never hears of its successor. It steps down when its lease
expires, so that clients try elsewhere. A leader that removes itself keeps leading, without counting
itself, until the change is committed (§4.2.2).
"""

from swimnomad.protocol.raft.commits import Commits
from swimnomad.protocol.raft.config import HEARTBEATS_PER_TIMEOUT
from swimnomad.protocol.raft.context import RaftContext
from swimnomad.protocol.raft.elections import Elections
from swimnomad.protocol.raft.log import EntryKind
from swimnomad.protocol.raft.memory import Memory
from swimnomad.protocol.raft.reads import DEPOSED, Reads
from swimnomad.protocol.raft.replication import Followers
from swimnomad.protocol.raft.stats import State
from swimnomad.protocol.raft.timers import CommitTick, HeartbeatTick, LeaseCheck
from swimnomad.protocol.raft.transfer import LeadershipTransfer

LEASE_CHECK_MIN = 0.01
"""Minimum interval between lease checks, in seconds."""
_COMMIT_TICK = CommitTick()


class LeaderRole:
    """Runs the leader's tasks from its election until it steps down."""

    def __init__(
        self,
        context: RaftContext,
        elections: Elections,
        replication: Followers,
        commits: Commits,
        reads: Reads,
        transfer: LeadershipTransfer,
        memory: Memory,
    ) -> None:
        self._context = context
        self._elections = elections
        self._replication = replication
        self._commits = commits
        self._reads = reads
        self._transfer = transfer
        self._memory = memory

    def begin(self) -> None:
        """Take over as leader: send heartbeats and append the first entry of the term."""
        context = self._context
        self._replication.begin()
        self._memory.begin()
        known = context.configurations
        if known.latest_index == 1 and len(known.voters) > 1 and context.config.guards_identity:
            # Each server writes entry 1 by itself, so theirs may list other peers.
            context.term_start = context.append_own(EntryKind.CONFIGURATION, b"", known.latest)
        else:
            context.term_start = context.append_own(EntryKind.NOOP)
        self.on_heartbeat_tick()
        context.set_timer(LeaseCheck(), context.now + context.config.leader_lease)

    def end(self, _reason: str) -> None:
        """Stop leading. Pending writes keep waiting, because the next leader may commit them."""
        context = self._context
        for timer in (HeartbeatTick(), LeaseCheck(), CommitTick()):
            context.cancel_timer(timer)
        self._replication.end()
        self._reads.abort(DEPOSED)
        self._transfer.on_deposed()

    def on_heartbeat_tick(self) -> None:
        """Send heartbeats."""
        context = self._context
        if context.state is not State.LEADER:
            return
        self._reads.note_round(self._replication.send_heartbeats())
        self._replication.check_idle()
        self._memory.send_marks()
        interval = context.config.heartbeat_timeout / HEARTBEATS_PER_TIMEOUT
        context.set_timer(HeartbeatTick(), context.now + context.randomize(interval))

    def on_lease_check(self) -> None:
        """Step down if no quorum has responded within the lease."""
        context = self._context
        if context.state is not State.LEADER:
            return
        lease = context.config.leader_lease
        end = self._replication.quorum_contact + lease
        if end <= context.now:
            self._elections.step_down(f"failed to contact a quorum within {lease:g} s")
        else:
            context.set_timer(LeaseCheck(), max(end, context.now + LEASE_CHECK_MIN))

    def on_commit_tick(self) -> None:
        """Send the commit index to followers that have not received it."""
        if self._context.state is State.LEADER:
            self._replication.send_commit()

    def _arm_commit_tick(self) -> None:
        context = self._context
        if not context.is_armed(_COMMIT_TICK) and not self._replication.all_know_commit:
            interval = context.randomize(context.config.commit_interval)
            context.set_timer(_COMMIT_TICK, context.now + interval)

    def work(self) -> None:
        """Replicate, persist, commit and complete reads. Called after every input."""
        context = self._context
        # Send before our own write, so that all servers write in parallel.
        self._replication.send_all()
        self._transfer.advance()
        context.write_entries()
        if self._commit():
            self._step_down_if_removed()
        if context.state is State.LEADER:
            self._reads.settle()
            self._arm_commit_tick()

    def _commit(self) -> bool:
        context = self._context
        index = self._replication.quorum_match
        if index <= context.commit_index or context.term_at(index) != context.term:
            return False
        self._commits.advance(index)
        return True

    def _step_down_if_removed(self) -> None:
        known = self._context.configurations
        if not known.is_changing and not known.is_voter:
            # If this is lost, the next leader must have the entry and will commit it.
            self._replication.send_commit()
            self._elections.step_down("this server is no longer a voter")

"""Linearizable reads without a log entry, using the read index.

A leader that was deposed without noticing would serve stale data. It therefore records its commit
index when a read arrives, and serves the read only after a quorum has answered a later heartbeat.
That proves no other leader existed when the read arrived (Ongaro 2014, §6.4). A new leader must
first commit an entry in its own term, because until then its commit index may be stale.

One round of heartbeats confirms all reads that arrived before it.
"""

from swimnomad.base.names import Operation
from swimnomad.protocol.raft.context import RaftContext
from swimnomad.protocol.raft.events import ReadReady
from swimnomad.protocol.raft.inputs import ReadIndex
from swimnomad.protocol.raft.proposals import NOT_LEADER, STOPPED, TIMED_OUT, Deadlines
from swimnomad.protocol.raft.replication import Followers
from swimnomad.protocol.raft.stats import State

UNCONFIRMED = "timed out waiting for a quorum to confirm the leader"
DEPOSED = "leadership lost while waiting for a quorum"


class _Read:
    __slots__ = ("deadline", "index", "operation", "round")

    def __init__(self, operation: Operation, deadline: float, index: int) -> None:
        self.operation = operation
        self.deadline = deadline
        self.index = index
        self.round: int | None = None


class Reads:
    """The pending reads, in order of arrival."""

    def __init__(self, context: RaftContext, replication: Followers, deadlines: Deadlines) -> None:
        self._context = context
        self._replication = replication
        self._deadlines = deadlines
        self._waiting: list[_Read] = []
        self._round_asked = 0

    def add(self, read: ReadIndex) -> None:
        """Queue a read, or fail the operation."""
        context = self._context
        refusal: str | None = None
        if context.state is not State.LEADER:
            refusal = STOPPED if context.state is State.STOPPED else NOT_LEADER
        elif read.deadline <= context.now:
            refusal = TIMED_OUT
        elif len(self._waiting) >= context.config.reads_max:
            refusal = f"too many pending reads ({len(self._waiting)})"
        if refusal is not None:
            context.fail(read.operation, refusal)
            return
        # Entries before our no-op may have been committed without our knowledge.
        index = max(context.commit_index, context.term_start)
        self._waiting.append(_Read(read.operation, read.deadline, index))
        self._deadlines.watch(read.deadline)

    def note_round(self, number: int) -> None:
        """Assign a new heartbeat round to the reads that are waiting for one."""
        for read in reversed(self._waiting):
            if read.round is not None:
                break
            read.round = self._round_asked = number

    def settle(self) -> None:
        """Complete the confirmed reads, and start a heartbeat round for the rest if needed."""
        waiting = self._waiting
        if not waiting:
            return
        confirmed = self._replication.quorum_round
        if waiting[-1].round is None and confirmed >= self._round_asked:
            self.note_round(self._replication.send_heartbeats())
            confirmed = self._replication.quorum_round
        done = 0
        for read in waiting:
            if read.round is None or read.round > confirmed:
                break
            if read.index > self._context.commit_index:
                break
            self._context.emit(ReadReady(read.operation, read.index))
            done += 1
        del waiting[:done]

    def expire(self) -> None:
        """Fail the reads that are past their deadline."""
        kept: list[_Read] = []
        for read in self._waiting:
            if read.deadline <= self._context.now:
                self._context.fail(read.operation, UNCONFIRMED)
            else:
                kept.append(read)
        self._waiting = kept
        if kept:
            self._deadlines.watch(min(read.deadline for read in kept))

    def abort(self, text: str) -> None:
        """Fail all pending reads after losing leadership. They are safe to retry."""
        reads, self._waiting = self._waiting, []
        self._round_asked = 0
        for read in reads:
            self._context.fail(read.operation, text)

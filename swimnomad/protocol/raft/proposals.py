"""Tracks proposed writes until their outcome is known.

A deposed leader does not know whether its successor will keep its entries. If it reported a
failure, a client might retry a write that is in fact committed. So it keeps waiting: once any entry
is committed at that index, the outcome is certain. A write that is still pending at its deadline is
reported as indeterminate.
"""

from collections.abc import Iterable

from swimnomad.base.names import Operation
from swimnomad.protocol.raft.context import RaftContext
from swimnomad.protocol.raft.events import ProposalDone
from swimnomad.protocol.raft.inputs import Propose
from swimnomad.protocol.raft.log import EntryKind, LogEntry
from swimnomad.protocol.raft.stats import State
from swimnomad.protocol.raft.timers import OperationDeadline

NOT_LEADER = "node is not the leader"
TRANSFERRING = "leadership transfer in progress"
TIMED_OUT = "timed out enqueuing operation"
OVERWRITTEN = "leadership lost while committing log"
UNKNOWN = "timed out while committing log"
STOPPED = "raft is already shutdown"
PROPOSED = (EntryKind.COMMAND, EntryKind.BARRIER, EntryKind.RESTORE)
"""Entry kinds that a driver may propose. The others are internal to the core."""


class Deadlines:
    """A single timer shared by the deadlines of all pending operations."""

    def __init__(self, context: RaftContext) -> None:
        self._context = context
        self._armed: float | None = None

    def watch(self, deadline: float) -> None:
        """Make sure that the timer fires at `deadline` or earlier."""
        if self._armed is None or deadline < self._armed:
            self._armed = deadline
            self._context.set_timer(OperationDeadline(), deadline)

    def on_fired(self) -> None:
        """Record that the timer fired. Operations still pending must call `watch` again."""
        self._armed = None


class PendingWrite:
    """A proposed write in the log. `older` is a write from an earlier term at the same index."""

    __slots__ = ("deadline", "older", "operation", "term")

    def __init__(
        self, operation: Operation, term: int, deadline: float, older: PendingWrite | None
    ) -> None:
        self.operation = operation
        self.term = term
        self.deadline = deadline
        self.older = older


class Proposals:
    """The writes that are waiting to be committed."""

    def __init__(self, context: RaftContext, deadlines: Deadlines) -> None:
        self._context = context
        self._deadlines = deadlines
        self._pending: dict[int, PendingWrite] = {}
        self._count = 0
        self.is_transferring = False
        """Whether a leadership transfer is in progress. New writes are rejected during one, so that
        the target can catch up."""

    def __len__(self) -> int:
        return self._count

    def refusal(self, deadline: float) -> str | None:
        """Return why a write cannot be accepted now, or None if it can."""
        context = self._context
        if context.state is not State.LEADER:
            return STOPPED if context.state is State.STOPPED else NOT_LEADER
        if self.is_transferring:
            return TRANSFERRING
        if deadline <= context.now:
            return TIMED_OUT
        if self._count >= context.config.proposals_max:
            return f"too many pending writes ({self._count})"
        return None

    def propose(self, proposal: Propose, problem: str | None = None) -> None:
        """Append a write to the log, or fail the operation."""
        context = self._context
        refusal = self.refusal(proposal.deadline)
        refusal = refusal or problem
        if refusal is None and len(proposal.data) > context.config.entry_bytes_max:
            refusal = f"entry is too large ({len(proposal.data)} bytes)"
        if refusal is None and proposal.kind not in PROPOSED:
            refusal = f"{proposal.kind.name.lower()} entries cannot be proposed"
        if refusal is not None:
            context.fail(proposal.operation, refusal)
            return
        index = context.append_own(proposal.kind, proposal.data)
        self.wait(proposal.operation, index, proposal.deadline)

    def wait(self, operation: Operation, index: int, deadline: float) -> None:
        """Report the outcome of `operation` once the entry at `index` is committed."""
        older = self._pending.get(index)
        self._pending[index] = PendingWrite(operation, self._context.term, deadline, older)
        self._count += 1
        self._deadlines.watch(deadline)

    def settle(self, entries: Iterable[LogEntry]) -> None:
        """Report the outcome of the writes at the indexes of these committed entries."""
        if not self._pending:
            return
        for entry in entries:
            pending = self._pending.pop(entry.index, None)
            while pending is not None:
                self._count -= 1
                if pending.term == entry.term:
                    self._context.emit(ProposalDone(pending.operation, entry.index))
                else:
                    self._context.fail(pending.operation, OVERWRITTEN)
                pending = pending.older

    def skip(self, last: int) -> None:
        """Report writes up to `last` as indeterminate, because a snapshot has replaced them."""
        for index in [index for index in self._pending if index <= last]:
            self._drop(index, OVERWRITTEN)

    def expire(self) -> None:
        """Report writes that are past their deadline."""
        now = self._context.now
        for index, newest in list(self._pending.items()):
            kept: PendingWrite | None = None
            pending: PendingWrite | None = newest
            while pending is not None:
                older = pending.older
                if pending.deadline <= now:
                    self._count -= 1
                    self._context.fail(pending.operation, UNKNOWN, may_have_happened=True)
                else:
                    pending.older, kept = kept, pending
                pending = older
            if kept is None:
                del self._pending[index]
            else:
                self._pending[index] = kept
        left = [pending.deadline for pending in self._all()]
        if left:
            self._deadlines.watch(min(left))

    def _all(self) -> Iterable[PendingWrite]:
        for newest in self._pending.values():
            pending: PendingWrite | None = newest
            while pending is not None:
                yield pending
                pending = pending.older

    def abort(self, text: str) -> None:
        """Fail all pending writes with `text`. Called when the node stops."""
        for index in list(self._pending):
            self._drop(index, text)

    def _drop(self, index: int, text: str) -> None:
        pending: PendingWrite | None = self._pending.pop(index)
        while pending is not None:
            self._count -= 1
            self._context.fail(pending.operation, text, may_have_happened=True)
            pending = pending.older

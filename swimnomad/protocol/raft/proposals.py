"""Writes that wait for their commit, and their outcomes.

A deposed leader does not know whether the next one keeps its entries. If it reported a failure, a
client could repeat a write that does happen. So it goes on waiting: once an entry is committed at
an index, the write there has happened or never will. A write that is still open at its deadline is
reported as unknown.
"""

from __future__ import annotations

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
"""Kinds of entries that a driver may ask for; the others are the core's own."""


class Deadlines:
    """One timer for the deadlines of all operations that wait."""

    def __init__(self, context: RaftContext) -> None:
        self._context = context
        self._armed: float | None = None

    def watch(self, deadline: float) -> None:
        """Make sure that the timer fires at `deadline` or earlier."""
        if self._armed is None or deadline < self._armed:
            self._armed = deadline
            self._context.set_timer(OperationDeadline(), deadline)

    def on_fired(self) -> None:
        """The timer fired: operations that still wait must `watch` again."""
        self._armed = None


class PendingWrite:
    """A write in our log. `older` waits for the same index, from another term."""

    __slots__ = ("deadline", "older", "operation", "term")

    def __init__(
        self, operation: Operation, term: int, deadline: float, older: PendingWrite | None
    ) -> None:
        self.operation = operation
        self.term = term
        self.deadline = deadline
        self.older = older


class Proposals:
    """The writes that wait."""

    def __init__(self, context: RaftContext, deadlines: Deadlines) -> None:
        self._context = context
        self._deadlines = deadlines
        self._pending: dict[int, PendingWrite] = {}
        self._count = 0
        self.is_transferring = False
        """Whether leadership is being handed over. New writes are refused meanwhile, or the target
        would never catch up."""

    def __len__(self) -> int:
        """How many wait."""
        return self._count

    def refusal(self, deadline: float) -> str | None:
        """Why no write can be taken now; None if it can."""
        context = self._context
        if context.state is not State.LEADER:
            return STOPPED if context.state is State.STOPPED else NOT_LEADER
        if self.is_transferring:
            return TRANSFERRING
        if deadline <= context.now:
            return TIMED_OUT
        if self._count >= context.config.proposals_max:
            return f"{self._count} writes wait already"
        return None

    def propose(self, proposal: Propose, problem: str | None = None) -> None:
        """Append a write, or report why not."""
        context = self._context
        refusal = self.refusal(proposal.deadline)
        refusal = refusal or problem
        if refusal is None and len(proposal.data) > context.config.entry_bytes_max:
            refusal = f"a write of {len(proposal.data)} bytes is too long"
        if refusal is None and proposal.kind not in PROPOSED:
            refusal = f"{proposal.kind.name.lower()} entries are not proposed"
        if refusal is not None:
            context.fail(proposal.operation, refusal)
            return
        index = context.append_own(proposal.kind, proposal.data)
        self.wait(proposal.operation, index, proposal.deadline)

    def wait(self, operation: Operation, index: int, deadline: float) -> None:
        """Report on `operation` once the entry at `index` is committed."""
        older = self._pending.get(index)
        self._pending[index] = PendingWrite(operation, self._context.term, deadline, older)
        self._count += 1
        self._deadlines.watch(deadline)

    def settle(self, entries: Iterable[LogEntry]) -> None:
        """Entries are committed and on their way to be applied."""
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
        """Entries up to `last` came as a snapshot, which does not show what they were."""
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

    def give_up(self, text: str) -> None:
        """The node stops."""
        for index in list(self._pending):
            self._drop(index, text)

    def _drop(self, index: int, text: str) -> None:
        pending: PendingWrite | None = self._pending.pop(index)
        while pending is not None:
            self._count -= 1
            self._context.fail(pending.operation, text, may_have_happened=True)
            pending = pending.older

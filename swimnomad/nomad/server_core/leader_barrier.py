"""The barrier entry that a new leader must apply before it is ready.

Applying a barrier from its own term guarantees that the leader has applied all earlier committed
entries. Until then it must not run its duties or serve requests from its state.

Source: nomad v1.0.4, nomad/leader.go.
"""

from typing import Final

from swimnomad.base.names import Operation
from swimnomad.protocol.raft.inputs import Propose
from swimnomad.protocol.raft.log import EntryKind

BARRIER_TIME: Final = 60.0
"""Seconds after which an uncommitted barrier is proposed again."""
BARRIER_PAUSE: Final = 0.1
"""Seconds to wait before proposing a barrier again after a failure."""


class LeaderBarrier:
    """One server's leadership state, updated in the order in which Raft's effects run.

    Attributes:
        term: The term in which this server is leader, or None.
    """

    def __init__(self) -> None:
        self.term: int | None = None
        self._ready: int | None = None
        self._barriers: dict[Operation, int] = {}

    @property
    def is_ready(self) -> bool:
        """Whether this server is leader and has applied its barrier."""
        return self.term is not None and self._ready == self.term

    def barrier(self, term: int, operation: Operation, now: float) -> Propose | None:
        """Return a barrier proposal for `term`, or None if leadership has been lost."""
        if self.term != term:
            return None
        self._barriers[operation] = term
        return Propose(operation, b"", now + BARRIER_TIME, EntryKind.BARRIER)

    def passed(self, operation: Operation) -> int | None:
        """Record a finished operation; if it was the current barrier, return the term."""
        term = self._barriers.pop(operation, None)
        if term is None or term != self.term:
            return None
        self._ready = term
        return term

    def failed(self, operation: Operation) -> int | None:
        """Record a failed operation; if it was a barrier, return the term that needs a retry."""
        return self._barriers.pop(operation, None)

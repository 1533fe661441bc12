"""When a new leader is ready: once a barrier that it proposed in its term is applied.

Then it has applied everything that was committed before it led. Until then it must not do its
duties, nor answer requests from what it has.

Source: nomad v1.0.4, nomad/leader.go.
"""

from __future__ import annotations

from typing import Final

from swimnomad.base.names import Operation
from swimnomad.protocol.raft.inputs import Propose
from swimnomad.protocol.raft.log import EntryKind

BARRIER_TIME: Final = 60.0
"""Seconds after which a barrier that is not committed is proposed again."""
BARRIER_PAUSE: Final = 0.1
"""Seconds before that, if it was refused at once."""


class LeaderBarrier:
    """The lead of one server, as it has learned of it in the order of its effects.

    Attributes:
        term: The term that it leads; None if it does not.
    """

    def __init__(self) -> None:
        self.term: int | None = None
        self._ready: int | None = None
        self._barriers: dict[Operation, int] = {}

    @property
    def is_ready(self) -> bool:
        """Whether it has applied everything that was committed before."""
        return self.term is not None and self._ready == self.term

    def barrier(self, term: int, operation: Operation, now: float) -> Propose | None:
        """What makes the leader of `term` ready; None if it leads no more."""
        if self.term != term:
            return None
        self._barriers[operation] = term
        return Propose(operation, b"", now + BARRIER_TIME, EntryKind.BARRIER)

    def passed(self, operation: Operation) -> int | None:
        """An operation is done: the term whose leader is ready by that, if it was its barrier."""
        term = self._barriers.pop(operation, None)
        if term is None or term != self.term:
            return None
        self._ready = term
        return term

    def failed(self, operation: Operation) -> int | None:
        """An operation failed: the term that needs another barrier after `BARRIER_PAUSE`, if so."""
        return self._barriers.pop(operation, None)

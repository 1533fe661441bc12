"""The disk of a simulated server: the state that survives a crash."""

from typing import assert_never

from swimnomad.protocol.raft.effects import (
    Persist,
    PersistCompaction,
    PersistEntries,
    PersistSnapshot,
    PersistTerm,
    PersistTruncation,
)
from swimnomad.protocol.raft.inputs import Ticket
from swimnomad.protocol.raft.log import LogEntry, MemoryLog, Snapshot
from swimnomad.protocol.raft.stored import Stored

GENESIS = 0
"""Checksum of an empty state machine."""


class Disk:
    """Durable state of a Raft node."""

    def __init__(self) -> None:
        self.term = 0
        self.voted_for: str | None = None
        self.base = 0
        self.entries: list[LogEntry] = []
        self.snapshot: Snapshot | None = None
        self.contents = GENESIS

    @property
    def last_term(self) -> int | None:
        """Return the term of the last entry, or None if it is unknown."""
        if self.entries:
            return self.entries[-1].term
        if self.base == 0:
            return 0
        covers = self.snapshot is not None and self.snapshot.last_index == self.base
        return self.snapshot.last_term if covers and self.snapshot else None

    def write(self, effect: Persist, staged: dict[Ticket, int]) -> None:
        match effect:
            case PersistTerm(term, voted_for):
                self.term, self.voted_for = term, voted_for
            case PersistEntries(entries):
                assert entries[0].index == self.base + len(self.entries) + 1, "a gap in the log"
                self.entries += entries
            case PersistTruncation(first):
                del self.entries[max(first - self.base - 1, 0) :]
            case PersistCompaction(last):
                if last > self.base:
                    del self.entries[: last - self.base]
                    self.base = last
            case PersistSnapshot(ticket, snapshot):
                self.snapshot, self.contents = snapshot, staged.pop(ticket)
            case _:
                assert_never(effect)

    def stored(self) -> Stored:
        log = MemoryLog(self.entries, self.base)
        return Stored(self.term, self.voted_for, log, self.snapshot)

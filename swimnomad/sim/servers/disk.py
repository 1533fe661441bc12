"""The disk of a simulated server: what outlives its process, how long it takes, how it fails.

It behaves as what live servers keep their log in (`live.raft_database`). A write is a transaction:
after a crash all of it is there or nothing, and it counts once it is synchronised. A number that
goes up with every write tells a log that lacks an acknowledged one; a server does not start on
such a log.

A process that dies leaves the write under way to its system, which may or may not finish it. Faults
make that worse:

    lose_unsynced   the power fails too: nothing is left of the write under way
    tear            half of the newest write is there. If it was under way, it is dropped as a
                    whole; if it was acknowledged, the disk has lied, and the log is damaged
    fill            nothing more can be written: the server that tries stops
    slow            every write takes so much longer
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple, assert_never

from swimnomad.errors import UsageError
from swimnomad.protocol.raft.effects import (
    Change,
    PersistCompaction,
    PersistEntries,
    PersistTerm,
    PersistTruncation,
)
from swimnomad.protocol.raft.log import LogEntry, MemoryLog
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.snapshot import Snapshot
from swimnomad.protocol.raft.stored import Stored, check_sequence

SYNC_TIME: Final = 0.001
"""Seconds that a write takes on a healthy disk: a solid-state one with a few neighbours."""
SNAPSHOTS_KEPT: Final = 2
NO_SPACE: Final = "no space left on device"

Note = Callable[..., None]
"""Called with the name of a fault and its details, for the journal."""


class DiskCopy(NamedTuple):
    """What was on a disk at some time."""

    term: int
    voted_for: str | None
    base: int
    entries: tuple[LogEntry, ...]
    snapshots: dict[Snapshot, bytes]
    marks: tuple[Mark, ...]


class Disk:
    """One disk; it belongs to a machine, not to a process.

    Attributes:
        number: Goes up when it is emptied or an older copy is put back: then what its server
            promised is forgotten.
        marks: What its server knows of the others.
        observer: Shown each change just before it is durable.
    """

    def __init__(self, rng: random.Random, note: Note) -> None:
        self.number = 1
        self.observer: Callable[[Change], None] | None = None
        self._rng = rng
        self._note = note
        self._loses_unsynced = False
        self._tears = False
        self._is_full = False
        self._delay = 0.0
        self._is_settled = True
        self._empty()

    def _empty(self) -> None:
        self.term = 0
        self.voted_for: str | None = None
        self.base = 0
        self.entries: list[LogEntry] = []
        self.snapshots: dict[Snapshot, bytes] = {}
        self.marks: tuple[Mark, ...] = ()
        self._written = 0
        self._acknowledged = 0
        self._under_way: Sequence[Change] = ()

    # --- faults -----------------------------------------------------------------------------------

    def lose_unsynced(self, on: bool = True) -> None:
        """Let crashes be power cuts: what was not synchronised is gone."""
        self._loses_unsynced = on
        self._note("disk-lose-unsynced", on=on)

    def tear(self, on: bool = True) -> None:
        """Let crashes leave half of the newest write."""
        self._tears = on
        self._note("disk-tear", on=on)

    def fill(self, on: bool = True) -> None:
        """Let there be no space left, or again enough."""
        self._is_full = on
        self._note("disk-fill", on=on)

    def slow(self, seconds: float) -> None:
        """Let every write take so much longer; 0 for a healthy disk.

        Raises:
            UsageError: If it is below 0.
        """
        if not seconds >= 0:
            raise UsageError(f"a disk is slower by 0 seconds or more, not by {seconds:g}")
        self._delay = seconds
        self._note("disk-slow", seconds=seconds)

    # --- a process that uses it -------------------------------------------------------------------

    @property
    def is_full(self) -> bool:
        """Whether nothing can be written."""
        return self._is_full

    @property
    def snapshot(self) -> Snapshot | None:
        """The newest snapshot."""
        return next(reversed(self.snapshots), None)

    @property
    def last_term(self) -> int | None:
        """Term of the last entry; None if nobody knows it any more."""
        if self.entries:
            return self.entries[-1].term
        if self.base == 0:
            return 0
        newest = self.snapshot
        return newest.last_term if newest and newest.last_index == self.base else None

    def load(self) -> Stored:
        """What is there, for a process that begins.

        Raises:
            UsageError: It cannot be used, as a live server would find; one sentence.
        """
        try:
            check_sequence(self._written, self._acknowledged)
            stored = Stored(
                self.term,
                self.voted_for,
                MemoryLog(self.entries, self.base),
                self.snapshot,
                self.marks,
            )
            stored.check()
        except UsageError as error:
            raise UsageError(
                f"the Raft log is damaged: {error}; start this server again with an empty disk,"
                " and the others send it everything"
            ) from None
        self._is_settled = False
        return stored

    def write_time(self) -> float:
        """Seconds that the next write takes."""
        return SYNC_TIME + self._delay

    def begin(self, changes: Sequence[Change]) -> None:
        """Begin to write changes; they count once `finish` was called."""
        assert not self._under_way, "one write at a time"
        self._under_way = changes

    def finish(self) -> None:
        """The write under way is durable."""
        changes, self._under_way = self._under_way, ()
        for change in changes:
            self._write(change)
        self._written += 1
        self._acknowledged = self._written

    def keep(self, snapshot: Snapshot, contents: bytes) -> None:
        """A snapshot is durable; an older one than the newest is not kept."""
        newest = self.snapshot
        if newest is not None and newest.last_index >= snapshot.last_index:
            return
        self.snapshots[snapshot] = contents
        while len(self.snapshots) > SNAPSHOTS_KEPT:
            del self.snapshots[next(iter(self.snapshots))]

    def settle(self) -> None:
        """The process is about to end in good order: what it has begun to write is finished."""
        if self._under_way:
            self.finish()
        self._is_settled = True

    def crash(self) -> None:
        """The process has ended, and unless the disk was settled, in the middle of things."""
        if self._is_settled:
            return
        changes = self._under_way
        if self._tears:
            if not changes and self._acknowledged:
                self._written = self._acknowledged - 1
            self._under_way = ()
        elif changes and not self._loses_unsynced and self._rng.random() < 0.5:
            self.finish()
        self._under_way = ()

    def wipe(self) -> None:
        """Empty it."""
        self.number += 1
        self._empty()

    def copy(self) -> DiskCopy:
        """What is durable now, to be put back later."""
        snapshots = dict(self.snapshots)
        entries = tuple(self.entries)
        return DiskCopy(self.term, self.voted_for, self.base, entries, snapshots, self.marks)

    def put_back(self, copy: DiskCopy) -> None:
        """Hold what was durable when the copy was made: its server breaks promises made since."""
        self.wipe()
        self.term, self.voted_for, self.base = copy.term, copy.voted_for, copy.base
        self.entries, self.snapshots = list(copy.entries), dict(copy.snapshots)
        self.marks = copy.marks

    def _write(self, change: Change) -> None:
        if self.observer is not None:
            self.observer(change)
        match change:
            case PersistTerm(term, voted_for):
                self.term, self.voted_for = term, voted_for
            case PersistEntries(entries):
                assert not entries or entries[0].index == self.base + len(self.entries) + 1
                self.entries += entries
            case PersistTruncation(first):
                del self.entries[max(first - self.base - 1, 0) :]
            case PersistCompaction(last):
                if last > self.base:
                    del self.entries[: last - self.base]
                    self.base = last
            case _:
                assert_never(change)

"""The disk of a simulated server: durable state, write latency and faults.

It behaves like the log store of a live server (`live/storage/sqlite_log.py`). A write is atomic and
becomes durable when it is synced. A sequence number that increases with every write reveals a lost
acknowledged write, and a server refuses to start from such a log.

If a process dies during a write, the kernel may or may not complete it. Faults make this worse:

    lose_unsynced   power fails too, so the write in progress is lost
    tear            only half of the latest write survives. A write in progress is discarded;
                    if it was already acknowledged, the log is corrupt
    fill            the disk is full, and a server that tries to write stops
    slow            every write takes longer, or never completes
"""

import random
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple, assert_never

from swimnomad.errors import UsageError
from swimnomad.protocol.raft.effects import (
    Change,
    PersistCompaction,
    PersistEntries,
    PersistStanding,
    PersistTerm,
    PersistTruncation,
)
from swimnomad.protocol.raft.log import LogEntry, MemoryLog, Snapshot
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.stored import Standing, Stored, check_sequence

SYNC_TIME: Final = 0.001
"""Seconds per write on a healthy disk, typical of a shared SSD."""
FROZEN: Final = 1e9
"""The delay in seconds that a journal shows for a frozen disk, since JSON has no infinity."""
SNAPSHOTS_KEPT: Final = 2
NO_SPACE: Final = "no space left on device"

Note = Callable[..., None]
"""Callback that records a fault's name and details in the journal."""


class DiskCopy(NamedTuple):
    """A point-in-time copy of a disk's contents."""

    term: int
    voted_for: str | None
    base: int
    entries: tuple[LogEntry, ...]
    snapshots: dict[Snapshot, bytes]
    marks: tuple[Mark, ...]
    standing: Standing | None


class Disk:
    """A machine's disk, which outlives its processes.

    Attributes:
        number: Incremented when the disk is wiped or restored, which loses the server's votes and
            acknowledged entries.
        marks: The server's stored peer metadata.
        observer: Called with each change and each snapshot just before it becomes durable.
        on_delay: Called when the duration of writes has changed.
    """

    def __init__(self, rng: random.Random, note: Note) -> None:
        self.number = 1
        self.observer: Callable[[Change | Snapshot], None] | None = None
        self.on_delay: Callable[[], None] = lambda: None
        self._rng = rng
        self._note = note
        self._loses_unsynced = False
        self._tears = False
        self._is_full = False
        self._delay = 0.0
        self._is_settled = True
        self._empty()
        self.at_start = self.copy()
        """The contents at the latest start of a process."""

    def _empty(self) -> None:
        self.term = 0
        self.voted_for: str | None = None
        self.base = 0
        self.entries: list[LogEntry] = []
        self.snapshots: dict[Snapshot, bytes] = {}
        self.marks: tuple[Mark, ...] = ()
        self.standing: Standing | None = None
        self.addresses: list[str] = []
        """The Raft addresses at which the server has run, oldest first."""
        self._written = 0
        self._acknowledged = 0
        self._under_way: Sequence[Change] = ()

    # --- faults -----------------------------------------------------------------------------------

    def lose_unsynced(self, on: bool = True) -> None:
        """Treat crashes as power failures, which lose unsynced writes."""
        self._loses_unsynced = on
        self._note("disk-lose-unsynced", on=on)

    def tear(self, on: bool = True) -> None:
        """Simulate torn writes: a crash persists only half of the latest write."""
        self._tears = on
        self._note("disk-tear", on=on)

    def fill(self, on: bool = True) -> None:
        """Make the disk full, or free up space if `on` is false."""
        self._is_full = on
        self._note("disk-fill", on=on)

    def slow(self, seconds: float) -> None:
        """Add `seconds` to every write, including one in progress; 0 restores normal speed.

        Raises:
            UsageError: If `seconds` is negative.
        """
        if not seconds >= 0:
            raise UsageError(f"disk delay must be at least 0 s, got {seconds:g}")
        self._delay = seconds
        self._note("disk-slow", seconds=min(seconds, FROZEN))
        self.on_delay()

    # --- process interface ------------------------------------------------------------------------

    @property
    def is_full(self) -> bool:
        return self._is_full

    @property
    def is_damaged(self) -> bool:
        """Whether an acknowledged write was torn, so that no server starts from the log."""
        return self._written < self._acknowledged

    def note_start(self, address: str) -> None:
        """Record that a process has started at a Raft address."""
        self.addresses.append(address)
        self.at_start = self.copy()

    @property
    def snapshot(self) -> Snapshot | None:
        """The newest snapshot."""
        return next(reversed(self.snapshots), None)

    @property
    def last_term(self) -> int | None:
        """The term of the last entry, or None if it is no longer known."""
        if self.entries:
            return self.entries[-1].term
        if self.base == 0:
            return 0
        newest = self.snapshot
        return newest.last_term if newest and newest.last_index == self.base else None

    def load(self) -> Stored:
        """Return the stored state for a starting process.

        Raises:
            UsageError: If the log is corrupt, by the same checks that a live server runs.
        """
        try:
            check_sequence(self._written, self._acknowledged)
            stored = Stored(
                self.term,
                self.voted_for,
                MemoryLog(self.entries, self.base),
                self.snapshot,
                self.marks,
                self.standing,
            )
            stored.check()
        except UsageError as error:
            raise UsageError(
                f"the Raft log is damaged: {error}; restart this server with an empty disk"
                " and it will catch up from its peers"
            ) from None
        self._is_settled = False
        return stored

    def write_time(self) -> float:
        """Return the duration of the next write in seconds."""
        return SYNC_TIME + self._delay

    def begin(self, changes: Sequence[Change]) -> None:
        """Start writing changes, which become durable when `finish` is called."""
        assert not self._under_way, "a write is already in progress"
        self._under_way = changes

    def finish(self) -> None:
        """Make the write in progress durable."""
        changes, self._under_way = self._under_way, ()
        for change in changes:
            self._write(change)
        self._written += 1
        self._acknowledged = self._written

    def keep(self, snapshot: Snapshot, contents: bytes) -> None:
        """Store a snapshot, unless it is no newer than the latest one."""
        newest = self.snapshot
        if newest is not None and newest.last_index >= snapshot.last_index:
            return
        if self.observer is not None:
            self.observer(snapshot)
        self.snapshots[snapshot] = contents
        while len(self.snapshots) > SNAPSHOTS_KEPT:
            del self.snapshots[next(iter(self.snapshots))]

    def settle(self) -> None:
        """Complete the write in progress before a graceful shutdown."""
        if self._under_way:
            self.finish()
        self._is_settled = True

    def crash(self) -> None:
        """Apply the effects of a crash, unless `settle` was called first."""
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
        """Erase the disk."""
        self.number += 1
        self._empty()

    def copy(self) -> DiskCopy:
        """Return a copy of the durable state, to be restored with `put_back`."""
        snapshots = dict(self.snapshots)
        entries = tuple(self.entries)
        return DiskCopy(
            self.term, self.voted_for, self.base, entries, snapshots, self.marks, self.standing
        )

    def put_back(self, copy: DiskCopy) -> None:
        """Restore an earlier copy, losing all votes and entries stored since."""
        self.wipe()
        self.term, self.voted_for, self.base = copy.term, copy.voted_for, copy.base
        self.entries, self.snapshots = list(copy.entries), dict(copy.snapshots)
        self.marks, self.standing = copy.marks, copy.standing

    def _write(self, change: Change) -> None:
        if self.observer is not None:
            self.observer(change)
        match change:
            case PersistTerm(term, voted_for):
                self.term, self.voted_for = term, voted_for
            case PersistStanding(standing):
                self.standing = standing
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

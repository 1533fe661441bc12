"""Raft storage on a simulated disk, and an applier that checks the invariants."""

import math
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from zlib import crc32

from swimnomad.features.servers.sim.disk import NO_SPACE, Disk
from swimnomad.features.servers.sim.invariants import RaftInvariants
from swimnomad.features.servers.sim.process_loop import ProcessLoop
from swimnomad.nomad.server_core.effect_stream import OnWritten
from swimnomad.nomad.state.machine import Applier
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft.effects import Apply, Change, Effect
from swimnomad.protocol.raft.inputs import RaftInput, SnapshotNotReceived, SnapshotReceived, Ticket
from swimnomad.protocol.raft.log import LogEntry, Snapshot
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.sim.schedule import Schedule


class DiskAccess:
    """A `Storage` implementation in virtual time.

    Args:
        disk: The underlying disk.
        loop: The process's event loop.
        schedule: The simulation's schedule; disks ignore the host's local clock.
        fails_if_full: Whether a full disk fails writes to the log. If not, the caller must keep
            new entries away.
    """

    def __init__(
        self, disk: Disk, loop: ProcessLoop, schedule: Schedule, *, fails_if_full: bool = True
    ) -> None:
        self._fails_if_full = fails_if_full
        self._pending: dict[Callable[[], None], float] = {}
        """The action that completes each write in progress, with the write's start time."""
        disk.on_delay = self._reschedule
        self.on_written: Callable[[], None] = lambda: None
        """Called when a write has finished, before the effects that waited for it."""
        self._disk = disk
        self._loop = loop
        self._schedule = schedule
        self._aside: dict[Ticket, bytes] = {}

    @property
    def is_writing(self) -> bool:
        """Whether a write is in progress."""
        return bool(self._pending)

    def write(self, changes: Sequence[Change], then: OnWritten) -> None:
        if self._disk.is_full and self._fails_if_full:
            then(NO_SPACE)
        else:
            self._disk.begin(changes)
            self._finish_later(self._disk.finish, then)

    def keep(self, ticket: Ticket, snapshot: Snapshot, then: OnWritten) -> None:
        if self._disk.is_full:
            then(NO_SPACE)
        else:
            contents = self._aside.pop(ticket)
            self._finish_later(partial(self._disk.keep, snapshot, contents), then)

    def save(self, snapshot: Snapshot, contents: bytes, then: OnWritten) -> None:
        """Save a snapshot, failing if the disk is full when the write completes."""

        def finish() -> str | None:
            if self._disk.is_full:
                return NO_SPACE
            self._disk.keep(snapshot, contents)
            return None

        self._finish_later(finish, then)

    def _finish_later(self, finish: Callable[[], str | None], then: OnWritten) -> None:
        write = partial(self._finish, finish, then)
        self._pending[write] = self._schedule.now
        self._schedule_end(write)

    def _reschedule(self) -> None:
        for write in self._pending:
            self._schedule_end(write)

    def _end_of(self, write: Callable[[], None]) -> float:
        return self._pending.get(write, math.inf) + self._disk.write_time()

    def _schedule_end(self, write: Callable[[], None]) -> None:
        if (end := self._end_of(write)) < math.inf:
            self._schedule.at(max(end, self._schedule.now), self._finish_if_due, write)

    def _finish_if_due(self, write: Callable[[], None]) -> None:
        if self._end_of(write) <= self._schedule.now:
            del self._pending[write]
            self.on_written()
            write()

    def _finish(self, finish: Callable[[], str | None], then: OnWritten) -> None:
        if not self._loop.has_ended:  # otherwise `Disk.crash` has decided the write's fate
            self._loop.read(partial(then, finish()))

    def put_aside(self, ticket: Ticket, contents: bytes | None) -> RaftInput:
        """Stage a received snapshot; `contents` is None if the connection was closed."""
        if contents is None:
            return SnapshotNotReceived(ticket, "the connection is closed")
        if self._disk.is_full:
            return SnapshotNotReceived(ticket, f"cannot keep the snapshot: {NO_SPACE}")
        self._aside[ticket] = contents
        return SnapshotReceived(ticket)

    def discard(self, ticket: Ticket) -> None:
        self._aside.pop(ticket, None)

    def contents(self, snapshot: Snapshot) -> bytes:
        return self._disk.snapshots[snapshot]

    def remember(self, marks: tuple[Mark, ...]) -> None:
        if not self._disk.is_full:
            self._disk.marks = marks

    def work[T](self, task: Callable[[], T], then: Callable[[T], None]) -> None:
        """Run the task immediately; computation takes no simulated time."""
        then(task())

    def rest(self, then: Callable[[], None]) -> None:
        then()


class WatchedApplier(Applier):
    """An applier that reports one server's progress to the invariant checker.

    Args:
        machine: The state machine.
        watch: The region's invariant checker.
        name: This server's name in the checker.
    """

    def __init__(self, machine: StateStore, watch: RaftInvariants, name: str) -> None:
        super().__init__(machine)
        self._watch = watch
        self._name = name
        self._terms: dict[int, int] = {}

    def look_at(self, node: RaftNode, effects: Iterable[Effect]) -> None:
        """Check the node after an input, and record the term of newly committed entries."""
        self._watch.look_at(self._name, node)
        for effect in effects:
            if type(effect) is Apply:
                self._terms.update((entry.index, node.term) for entry in effect.entries)

    def apply(self, entry: LogEntry) -> object:
        """Apply the next entry."""
        term = self._terms.pop(entry.index)
        self._watch.note_applied(self._name, self.applied_index, entry, term)
        return super().apply(entry)

    def capture(self) -> Callable[[], bytes]:
        """Encode the state immediately and report its checksum."""
        contents = super().capture()()
        self._watch.note_state(self._name, self.applied_index, crc32(contents))
        return lambda: contents

    def adopt(self, found: tuple[int, object], snapshot: Snapshot) -> None:
        """Restore a snapshot and verify the checksum of the resulting state."""
        super().adopt(found, snapshot)
        self.capture()

"""The Raft state machine, which applies log entries and restores snapshots.

A restore goes through the log like any other write. The snapshot is split into chunks, one per
entry, and the last chunk replaces the state at the same log position on every server. So a restore
happens on all servers or on none, even if servers crash during it. Writes before the last chunk are
overwritten, and later writes survive. hashicorp/raft instead distributes the snapshot outside the
log, so a leader that crashes midway can leave a follower with a divergent state.

All chunks of a restore must be in the same term. If the leader is deposed, the first entry of a
later term discards them. No Raft snapshot is taken between chunks, since it would not include them.

The index that clients see must never decrease, even if the snapshot comes from a region with a
higher index. Raft indexes cannot have gaps, so such a restore leaves the state's index `ahead` of
the log's by a fixed offset, which is stored in snapshots.
"""

import struct
from collections.abc import Callable, Iterator
from typing import Any, Final

from swimnomad.errors import OperationError, SwimnomadError
from swimnomad.nomad.interfaces.raft_api import RaftPeer, SavedSnapshot
from swimnomad.nomad.state.chunks import split
from swimnomad.nomad.state.snapshot import DamagedSnapshot, replacement
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft.log import EntryKind, LogEntry, Snapshot

PIECE_BYTES: Final = 512 * 1024
"""Snapshot bytes per log entry, kept small so that heartbeats are not delayed."""
_PIECE: Final = struct.Struct(">II")
ABANDONED: Final = _PIECE.pack(0, 0)
"""The log entry that aborts a restore."""
RESTORING: Final = "a saved state is being restored"
"""The reason given when a Raft snapshot is refused during a restore."""
NOTHING_TO_SAVE: Final = "nothing new to snapshot"
_AHEAD: Final = struct.Struct(">8sQ")
_AHEAD_MAGIC: Final = b"SnRahead"

Replace = Callable[[StateStore, bytes, int], tuple[Any, int]]
"""A function that builds the restored state; see `state.snapshot.replacement`."""


class RestoreEnded(SwimnomadError):
    """A restore was aborted without changing the state."""


def piece_count(data: bytes) -> int:
    """Return the number of entries that `pieces_of` yields."""
    return max(-(-len(data) // PIECE_BYTES), 1)


def pieces_of(data: bytes) -> Iterator[bytes]:
    """Split a snapshot into the log entries that restore it."""
    count = piece_count(data)
    for number in range(count):
        start = number * PIECE_BYTES
        yield _PIECE.pack(number, count) + data[start : start + PIECE_BYTES]


class Replacement:
    """A restore that has received its last chunk. It must finish before the next entry."""

    def __init__(self, applier: Applier, pieces: list[bytes], index: int) -> None:
        self._applier = applier
        self._pieces = pieces
        self._index = index
        self._found: tuple[Any, int] | SwimnomadError | None = None

    def prepare(self) -> Replacement:
        """Decode the snapshot. This is slow and can run in any thread."""
        try:
            self._found = self._applier.read_saved(b"".join(self._pieces))
        except SwimnomadError as error:
            self._found = error
        return self

    def finish(self) -> object:
        """Replace the current state; return True, or the error if the snapshot is invalid."""
        assert self._found is not None, "the restore was not prepared"
        if isinstance(self._found, SwimnomadError):
            return self._found
        state, at = self._found
        self._applier.machine.adopt(state)
        self._applier.ahead = at - self._index
        return True


class Applier:
    """Applies log entries to one server's state, in order.

    Attributes:
        machine: The state store.
        applied_index: The index of the last applied entry.
        applied_term: The term of the last applied entry.
        ahead: The state's index minus the log's index.
    """

    def __init__(self, machine: StateStore, replace: Replace = replacement) -> None:
        self.machine = machine
        self.applied_index = 0
        self.applied_term = 0
        self.ahead = 0
        self._replace = replace
        self._pieces: list[bytes] = []

    @property
    def is_restoring(self) -> bool:
        """Whether a restore has received some of its chunks but not all."""
        return bool(self._pieces)

    @property
    def state_index(self) -> int:
        """The client-visible index of the last applied entry."""
        return self.applied_index + self.ahead

    def apply(self, entry: LogEntry) -> object:
        """Apply the next entry and return its result. Errors are returned, not raised.

        If the result is a `Replacement`, prepare and finish it before applying the next entry.
        """
        if entry.term != self.applied_term:
            self._pieces.clear()
        self.applied_index, self.applied_term = entry.index, entry.term
        try:
            if entry.kind is EntryKind.COMMAND:
                return self.machine.apply(entry.index + self.ahead, entry.data)
            if entry.kind is EntryKind.RESTORE:
                return self._take(entry)
        except SwimnomadError as error:
            return error
        return None

    def _take(self, entry: LogEntry) -> Replacement | None:
        """Store a snapshot chunk; return a `Replacement` if it is the last one."""
        if len(entry.data) < _PIECE.size:
            raise RestoreEnded("invalid snapshot chunk: the header is truncated")
        number, count = _PIECE.unpack_from(entry.data)
        if number == 0:
            self._pieces.clear()
        if number != len(self._pieces) or number >= count:
            self._pieces.clear()
            raise RestoreEnded("the restore was interrupted")
        self._pieces.append(entry.data[_PIECE.size :])
        if number + 1 < count:
            return None
        pieces, self._pieces = self._pieces, []
        return Replacement(self, pieces, entry.index)

    def read_saved(self, data: bytes) -> tuple[Any, int]:
        """Decode a snapshot for a restore; return the new state and its index.

        Raises:
            SwimnomadError: The data is not a valid snapshot.
        """
        return self._replace(self.machine, data, self.state_index)

    def save(self, configuration: tuple[RaftPeer, ...]) -> Callable[[], SavedSnapshot]:
        """Capture the current state; return a thread-safe function that encodes it as a backup.

        Raises:
            OperationError: No entry has been applied yet.
        """
        if not self.applied_index:
            raise OperationError(NOTHING_TO_SAVE, may_have_happened=False)
        encode, index, term = self.machine.capture(), self.state_index, self.applied_term
        return lambda: SavedSnapshot(index, term, configuration, encode())

    # --- Raft's snapshots -------------------------------------------------------------------------

    def capture(self) -> Callable[[], bytes]:
        """Capture the state at `applied_index`; return a thread-safe function to encode it."""
        assert not self._pieces, "cannot take a snapshot during a restore"
        encode, head = self.machine.capture(), _AHEAD.pack(_AHEAD_MAGIC, self.ahead)
        # Unlike `+`, `join` releases the GIL while it copies.
        return (lambda: b"".join((head, encode()))) if self.ahead else encode

    def read(self, contents: bytes) -> tuple[int, Any]:
        """Decode a Raft snapshot for `adopt`. This is slow, but pure and thread-safe.

        Raises:
            SwimnomadError: The data is not a valid snapshot.
        """
        ahead = 0
        if contents.startswith(_AHEAD_MAGIC):
            if len(contents) < _AHEAD.size:
                raise DamagedSnapshot("the state snapshot is damaged: truncated data")
            _, ahead = _AHEAD.unpack_from(contents)
            # One slice would hold the GIL for the whole copy.
            contents = b"".join(split(contents, _AHEAD.size))
        return ahead, self.machine.read(contents)

    def adopt(self, found: tuple[int, Any], snapshot: Snapshot) -> None:
        """Replace the state with a snapshot decoded by `read`."""
        self.ahead, state = found
        self.machine.adopt(state)
        self._pieces.clear()
        self.applied_index, self.applied_term = snapshot.last_index, snapshot.last_term

"""The state machine behind a Raft log: it applies entries, and lets a saved state take its place.

A restore goes through the log like any write. The saved state is cut into pieces, one entry each;
the last one replaces the state, on every server at the same place of the log. So a restore has
happened on all servers or on none, even if servers die while it runs, and writes around it keep
their order: those before the last piece are replaced, those behind it are there. HashiCorp's raft
hands the new state out beside the log; a leader that dies in the middle then leaves a follower with
a state that nobody else has.

Pieces of one restore follow each other within one term. A restore whose leader was deposed is over,
and its pieces are forgotten with the first entry of a later term. A snapshot taken between pieces
would lack them, so none is.

The state counts writes by an index that clients see and that must never fall, not even if the saved
state comes from a region that was further. Raft's own indexes cannot skip any, so from then on the
state is ahead of the log by `ahead` entries. Snapshots carry that number along.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterator
from typing import Any, Final

from swimnomad.errors import OperationError, SwimnomadError
from swimnomad.nomad.interfaces.raft_api import RaftPeer, SavedSnapshot
from swimnomad.nomad.state.snapshot import DamagedSnapshot, replacement
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft.log import EntryKind, LogEntry
from swimnomad.protocol.raft.snapshot import Snapshot

PIECE_BYTES: Final = 512 * 1024
"""Of a saved state in one entry: heartbeats must not wait long behind it."""
_PIECE: Final = struct.Struct(">II")
ABANDONED: Final = _PIECE.pack(0, 0)
"""The entry that ends a restore without effect."""
RESTORING: Final = "a saved state is being restored"
"""Why there is no snapshot now."""
NOTHING_TO_SAVE: Final = "nothing new to snapshot"
_AHEAD: Final = struct.Struct(">8sQ")
_AHEAD_MAGIC: Final = b"SnRahead"

Replace = Callable[[StateStore, bytes, int], tuple[Any, int]]
"""Makes the state that replaces another one: see `state.snapshot.replacement`."""


class RestoreEnded(SwimnomadError):
    """A restore came to its end without effect."""


def piece_count(data: bytes) -> int:
    """Return the number of entries that `pieces_of` yields."""
    return max(-(-len(data) // PIECE_BYTES), 1)


def pieces_of(data: bytes) -> Iterator[bytes]:
    """The entries that let a saved state replace the present one."""
    count = piece_count(data)
    for number in range(count):
        start = number * PIECE_BYTES
        yield _PIECE.pack(number, count) + data[start : start + PIECE_BYTES]


class Replacement:
    """A restore whose last piece has come. No entry may be applied before its end."""

    def __init__(self, applier: Applier, pieces: list[bytes], index: int) -> None:
        self._applier = applier
        self._pieces = pieces
        self._index = index
        self._found: tuple[Any, int] | SwimnomadError | None = None

    def prepare(self) -> Replacement:
        """Read the saved state; this takes its time, in any thread."""
        try:
            self._found = self._applier.read_saved(b"".join(self._pieces))
        except SwimnomadError as error:
            self._found = error
        return self

    def finish(self) -> object:
        """Let it take the place of the present one: True, or why it cannot."""
        assert self._found is not None, "it was not prepared"
        if isinstance(self._found, SwimnomadError):
            return self._found
        state, at = self._found
        self._applier.machine.adopt(state)
        self._applier.ahead = at - self._index
        return True


class Applier:
    """Applies entries to one server's state, in the order of the log.

    Attributes:
        machine: The state.
        applied_index: The last entry that it knows.
        applied_term: The term of that.
        ahead: By how much the state's index is greater than the log's.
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
        """Whether some pieces of a saved state are here and others are not."""
        return bool(self._pieces)

    @property
    def state_index(self) -> int:
        """Index of the last entry, as the state counts."""
        return self.applied_index + self.ahead

    def apply(self, entry: LogEntry) -> object:
        """Apply the next entry; what became of it, an error that it ended with included.

        A `Replacement` is to be prepared and finished before the next entry.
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
        """Take a piece; the last one replaces the state."""
        if len(entry.data) < _PIECE.size:
            raise RestoreEnded("this is no piece of a saved state")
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
        """The state by which a saved one would replace the present one now, and its index.

        Raises:
            SwimnomadError: These bytes are no saved state; says why.
        """
        return self._replace(self.machine, data, self.state_index)

    def save(self, configuration: tuple[RaftPeer, ...]) -> Callable[[], SavedSnapshot]:
        """Return a function that encodes the current state as a backup, later and in any thread.

        Raises:
            OperationError: Nothing was ever written.
        """
        if not self.applied_index:
            raise OperationError(NOTHING_TO_SAVE, may_have_happened=False)
        encode, index, term = self.machine.capture(), self.state_index, self.applied_term
        return lambda: SavedSnapshot(index, term, configuration, encode())

    # --- Raft's snapshots -------------------------------------------------------------------------

    def capture(self) -> Callable[[], bytes]:
        """Return a function that encodes the state at `applied_index`, later and in any thread."""
        assert not self._pieces, "pieces of a restore are in no snapshot"
        encode, head = self.machine.capture(), _AHEAD.pack(_AHEAD_MAGIC, self.ahead)
        # Unlike `+`, `join` releases the GIL while it copies.
        return (lambda: b"".join((head, encode()))) if self.ahead else encode

    def read(self, contents: bytes) -> tuple[int, Any]:
        """What a snapshot says, for `adopt`. Takes its time, in any thread; changes nothing.

        Raises:
            SwimnomadError: It is none.
        """
        ahead = 0
        if contents.startswith(_AHEAD_MAGIC):
            if len(contents) < _AHEAD.size:
                raise DamagedSnapshot("the snapshot of the state is damaged: it ends too early")
            _, ahead = _AHEAD.unpack_from(contents)
            # One slice would hold the GIL for the whole copy.
            starts = range(_AHEAD.size, len(contents), PIECE_BYTES)
            contents = b"".join([contents[start : start + PIECE_BYTES] for start in starts])
        return ahead, self.machine.read(contents)

    def adopt(self, found: tuple[int, Any], snapshot: Snapshot) -> None:
        """Become what `read` has found in a snapshot."""
        self.ahead, state = found
        self.machine.adopt(state)
        self._pieces.clear()
        self.applied_index, self.applied_term = snapshot.last_index, snapshot.last_term

"""A server's durable Raft state: log, term, vote and snapshots.

It is stored under `server/raft` in the data directory: `raft.db` (`sqlite_log.py`), `snapshots`
(`snapshots.py`) and `remembered` (`marks.py`). Without a data directory it is kept in memory and is
lost when the server stops.

All methods can block on the disk, so they are called from worker threads: log changes one at a
time, and snapshot data concurrently with them.
"""

import io
from collections.abc import Sequence
from pathlib import Path
from typing import BinaryIO, Protocol

from swimnomad.errors import UsageError
from swimnomad.live.storage.marks import read_marks, write_marks
from swimnomad.live.storage.snapshots import SnapshotFiles
from swimnomad.live.storage.sqlite_log import RaftDatabase, recovery
from swimnomad.protocol.raft.effects import Change
from swimnomad.protocol.raft.log import Snapshot
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.stored import Stored


class Draft(Protocol):
    """A snapshot that is being written and has not been committed yet."""

    size: int

    def write(self, data: bytes) -> None:
        """Append data; ignored once the draft has been discarded.

        Raises:
            OSError: If the data cannot be stored.
        """
        ...

    def discard(self) -> None:
        """Discard the draft."""
        ...


class DiskStore:
    """Raft storage in a directory. Methods other than `load` and `close` raise OSError."""

    is_instant = False
    """Whether the methods never block."""

    def __init__(self, directory: Path) -> None:
        """Open the store, creating it if necessary.

        Args:
            directory: The `server/raft` directory.

        Raises:
            UsageError: If the store is unusable. The message names the file and the remedy.
        """
        try:
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError as error:
            raise UsageError(f"cannot create the Raft directory {directory}: {error}") from None
        self._directory = directory
        self._database = RaftDatabase(directory)  # its lock also protects the snapshots
        try:
            self._files = SnapshotFiles(directory)
            self._newest = self._files.newest()
        except UsageError:
            self._database.close()
            raise

    def load(self) -> Stored:
        """Return the stored state. Call this once, before any write.

        Raises:
            UsageError: If the data is corrupt. The message names the file and the remedy.
        """
        log = self._database.load()
        head = self._database.head
        marks = read_marks(self._directory)
        standing = self._database.standing()
        stored = Stored(head.term, head.voted_for or None, log, self._newest, marks, standing)
        try:
            stored.check()
        except UsageError as error:
            raise UsageError(
                f"the Raft state in {self._directory} is incomplete: {error}; "
                f"{recovery(self._directory)}"
            ) from None
        return stored

    def write(self, changes: Sequence[Change]) -> None:
        """Apply changes atomically, in order, and make them durable."""
        self._database.write(changes)

    def remember(self, marks: tuple[Mark, ...]) -> None:
        """Store the marks about other servers, without syncing."""
        write_marks(self._directory, marks)

    def draft(self) -> Draft:
        """Create a draft for a new snapshot."""
        return self._files.draft()

    def keep(self, draft: Draft, snapshot: Snapshot) -> None:
        """Commit a draft as the latest snapshot; its size must equal `snapshot.size`."""
        self._files.keep(draft, snapshot)  # type: ignore[arg-type]  # always from `draft`

    def open_contents(self, snapshot: Snapshot) -> BinaryIO:
        """Open a snapshot's file, whose first `snapshot.size` bytes are its data."""
        return self._files.open_contents(snapshot)

    def close(self) -> None:
        """Close all files and release the lock."""
        self._files.close()
        self._database.close()


class _MemoryDraft:
    """A snapshot draft held in memory."""

    def __init__(self) -> None:
        self._data: bytearray | None = bytearray()
        self.size = 0

    def write(self, data: bytes) -> None:
        if self._data is not None:
            self._data += data
            self.size += len(data)

    def discard(self) -> None:
        self._data = None

    def contents(self) -> bytes:
        if self._data is None:
            raise OSError("the snapshot draft was discarded")
        return bytes(self._data)


class MemoryStore:
    """A non-durable `DiskStore` replacement; the node itself holds the log."""

    is_instant = True

    def __init__(self) -> None:
        self._newest: tuple[Snapshot, bytes] | None = None

    def load(self) -> Stored:
        return Stored()

    def write(self, changes: Sequence[Change]) -> None:
        """Do nothing."""

    def remember(self, marks: tuple[Mark, ...]) -> None:
        """Do nothing."""

    def draft(self) -> Draft:
        return _MemoryDraft()

    def keep(self, draft: Draft, snapshot: Snapshot) -> None:
        assert isinstance(draft, _MemoryDraft)
        contents = draft.contents()
        if len(contents) != snapshot.size:
            raise OSError(f"expected a snapshot of {snapshot.size} bytes, got {len(contents)}")
        self._newest = snapshot, contents

    def open_contents(self, snapshot: Snapshot) -> BinaryIO:
        if self._newest is None or self._newest[0] != snapshot:
            raise OSError(f"the snapshot at index {snapshot.last_index} no longer exists")
        return io.BytesIO(self._newest[1])

    def close(self) -> None:
        """Do nothing."""


RaftStore = DiskStore | MemoryStore


def raft_directory(data_dir: str) -> Path:
    """Return the Raft directory within a data directory."""
    return Path(data_dir) / "server" / "raft"


def open_store(data_dir: str) -> RaftStore:
    """Open a server's Raft store: on disk if it has a data directory, else in memory.

    Raises:
        UsageError: If the store is unusable. The message names the file and the remedy.
    """
    return DiskStore(raft_directory(data_dir)) if data_dir else MemoryStore()

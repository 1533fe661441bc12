"""Where a server keeps what Raft must not forget: log, term, vote and snapshots.

On disk they lie in `server/raft` of the data directory: `raft.db` (see `raft_database`, which says
what is durable when), `snapshots` (see `raft_snapshots`) and `remembered` (see `raft_marks`).
Without a data directory they are in memory, and a server that stops forgets them.

Everything here may wait for the disk, so the event loop calls it in a worker thread: changes one
call at a time, the contents of snapshots beside them.
"""

from __future__ import annotations

import io
from collections.abc import Sequence
from pathlib import Path
from typing import BinaryIO, Protocol

from swimnomad.errors import UsageError
from swimnomad.live.storage.marks import read_marks, write_marks
from swimnomad.live.storage.snapshots import SnapshotFiles
from swimnomad.live.storage.sqlite_log import RaftDatabase, recovery
from swimnomad.protocol.raft.effects import Change
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.snapshot import Snapshot
from swimnomad.protocol.raft.stored import Stored


class Draft(Protocol):
    """Contents of a snapshot, put aside."""

    size: int

    def write(self, data: bytes) -> None:
        """Add bytes; ignored once the draft was thrown away.

        Raises:
            OSError: They cannot be kept.
        """
        ...

    def discard(self) -> None:
        """Throw the contents away."""
        ...


class DiskStore:
    """A store in a directory. Methods other than `load` and `close` raise OSError if they fail."""

    is_instant = False
    """Whether nothing here ever waits."""

    def __init__(self, directory: Path) -> None:
        """Open what is there, or begin anew.

        Args:
            directory: `server/raft` of the data directory; made if it is missing.

        Raises:
            UsageError: Something cannot be used; names the file and how to recover.
        """
        try:
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError as error:
            raise UsageError(f"cannot create the Raft directory {directory}: {error}") from None
        self._directory = directory
        self._database = RaftDatabase(directory)  # locked from here on, the snapshots with it
        try:
            self._files = SnapshotFiles(directory)
            self._newest = self._files.newest()
        except UsageError:
            self._database.close()
            raise

    def load(self) -> Stored:
        """What was there when the store was opened; called once, before anything is written.

        Raises:
            UsageError: Something is damaged; names the file and how to recover.
        """
        log = self._database.load()
        head = self._database.head
        marks = read_marks(self._directory)
        stored = Stored(head.term, head.voted_for or None, log, self._newest, marks)
        try:
            stored.check()
        except UsageError as error:
            raise UsageError(
                f"the Raft state in {self._directory} is not whole: {error}; "
                f"{recovery(self._directory)}"
            ) from None
        return stored

    def write(self, changes: Sequence[Change]) -> None:
        """Make changes durable, in their order: all of them or none."""
        self._database.write(changes)

    def remember(self, marks: tuple[Mark, ...]) -> None:
        """Keep what is known of the other servers; it need not be durable."""
        write_marks(self._directory, marks)

    def draft(self) -> Draft:
        """A place to put a snapshot's contents."""
        return self._files.draft()

    def keep(self, draft: Draft, snapshot: Snapshot) -> None:
        """Make a draft durable as the newest snapshot; `snapshot.size` must be its size."""
        self._files.keep(draft, snapshot)  # type: ignore[arg-type]  # one of ours

    def open_contents(self, snapshot: Snapshot) -> BinaryIO:
        """A file whose first `snapshot.size` bytes are the contents."""
        return self._files.open_contents(snapshot)

    def close(self) -> None:
        """Let go of everything."""
        self._files.close()
        self._database.close()


class _MemoryDraft:
    """Contents in memory."""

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
            raise OSError("the draft was thrown away")
        return bytes(self._data)


class MemoryStore:
    """A store that forgets everything; the log itself is the node's."""

    is_instant = True

    def __init__(self) -> None:
        self._newest: tuple[Snapshot, bytes] | None = None

    def load(self) -> Stored:
        """See `DiskStore`."""
        return Stored()

    def write(self, changes: Sequence[Change]) -> None:
        """See `DiskStore`."""

    def remember(self, marks: tuple[Mark, ...]) -> None:
        """See `DiskStore`."""

    def draft(self) -> Draft:
        """See `DiskStore`."""
        return _MemoryDraft()

    def keep(self, draft: Draft, snapshot: Snapshot) -> None:
        """See `DiskStore`."""
        assert isinstance(draft, _MemoryDraft)
        contents = draft.contents()
        if len(contents) != snapshot.size:
            raise OSError(f"a snapshot of {len(contents)} bytes, described as {snapshot.size}")
        self._newest = snapshot, contents

    def open_contents(self, snapshot: Snapshot) -> BinaryIO:
        """See `DiskStore`."""
        if self._newest is None or self._newest[0] != snapshot:
            raise OSError(f"the snapshot at {snapshot.last_index} is not kept any more")
        return io.BytesIO(self._newest[1])

    def close(self) -> None:
        """See `DiskStore`."""


RaftStore = DiskStore | MemoryStore


def raft_directory(data_dir: str) -> Path:
    """Where a server with this data directory keeps what belongs to Raft."""
    return Path(data_dir) / "server" / "raft"


def open_store(data_dir: str) -> RaftStore:
    """The store of a server: on disk if it has a data directory.

    Raises:
        UsageError: Something on disk cannot be used; names the file and how to recover.
    """
    return DiskStore(raft_directory(data_dir)) if data_dir else MemoryStore()

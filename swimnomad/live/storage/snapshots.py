"""Raft snapshot files: the state machine's data followed by metadata and a checksum.

A file is written under a temporary name, synced and renamed, and then the directory is synced, so a
file with its final name is always complete. The trailer has a JSON description, a checksum of data
and description, and their sizes; all are verified at startup. The two newest snapshots are kept.
"""

import hashlib
import itertools
import os
import re
import struct
import threading
from pathlib import Path
from typing import BinaryIO, Final, NoReturn

import msgspec

from swimnomad.base.values import Value
from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.live.rpc.raft.entries import decode_configuration_untrusted, encode_configuration
from swimnomad.live.storage.sqlite_log import recovery, sync_directory
from swimnomad.protocol.raft.log import Snapshot

DIRECTORY: Final = "snapshots"
KEPT: Final = 2
_NAME: Final = re.compile(r"(\d{1,20})-(\d{1,20})\.snapshot")
_DRAFT_SUFFIX: Final = ".draft"
_MAGIC: Final = b"SnRsnap1"
_TAIL: Final = struct.Struct(">8sIQ32s")
_PIECE: Final = 1024 * 1024
_SYNC_BYTES: Final = 4 * 1024 * 1024
"""Bytes written between syncs; a single large sync would delay Raft log writes."""
_DESCRIPTION_BYTES_MAX: Final = 1024 * 1024


class _Description(Value, frozen=True):
    last_index: int
    last_term: int
    configuration_index: int
    configuration: bytes


class SnapshotDraft:
    """A snapshot file being written, to be committed or discarded. Not thread-safe."""

    def __init__(self, path: Path) -> None:
        """Create the temporary file.

        Raises:
            OSError: If it cannot be created.
        """
        self._path = path
        self._file: BinaryIO | None = path.open("xb")
        self._digest = hashlib.sha256()
        self.size = self._synced = 0

    @property
    def is_open(self) -> bool:
        """Whether the draft has been neither committed nor discarded."""
        return self._file is not None

    def write(self, data: bytes) -> None:
        """Append data; ignored once the draft has been discarded.

        Raises:
            OSError: If the data cannot be written.
        """
        for start in range(0, len(data), _SYNC_BYTES):
            if (file := self._file) is None:
                return
            piece = memoryview(data)[start : start + _SYNC_BYTES]
            file.write(piece)
            self._digest.update(piece)
            self.size += len(piece)
            if self.size - self._synced >= _SYNC_BYTES:
                os.fsync(file.fileno())
                self._synced = self.size

    def finish(self, path: Path, snapshot: Snapshot) -> None:
        """Write the trailer, sync the file and rename it to `path`.

        Raises:
            OSError: If writing fails or the data does not have the declared size.
        """
        if self._file is None or self.size != snapshot.size:
            raise OSError(f"expected a snapshot of {snapshot.size} bytes, got {self.size}")
        description = msgspec.json.encode(
            _Description(
                snapshot.last_index,
                snapshot.last_term,
                snapshot.configuration_index,
                encode_configuration(snapshot.configuration),
            )
        )
        self._digest.update(description)
        tail = _TAIL.pack(_MAGIC, len(description), self.size, self._digest.digest())
        self._file.write(description + tail)
        self._file.flush()
        os.fsync(self._file.fileno())
        self._file.close()
        self._file = None
        self._path.replace(path)
        sync_directory(path.parent)

    def discard(self) -> None:
        """Close and delete the temporary file."""
        if self._file is not None:
            file, self._file = self._file, None
            file.close()
            self._path.unlink(missing_ok=True)


class SnapshotFiles:
    """The snapshots in a server's directory."""

    def __init__(self, directory: Path) -> None:
        """Open the snapshot directory and delete leftover drafts.

        Args:
            directory: The existing Raft directory.

        Raises:
            UsageError: If the directory is unusable or contains unknown files.
        """
        self._raft = directory
        self._directory = directory / DIRECTORY
        self._numbers = itertools.count(1)
        self._drafts: list[SnapshotDraft] = []
        self._lock = threading.Lock()
        try:
            self._directory.mkdir(mode=0o700, exist_ok=True)
            for path in self._directory.iterdir():
                if path.name.endswith(_DRAFT_SUFFIX):
                    path.unlink()
                elif not _NAME.fullmatch(path.name) and not path.name.startswith("."):
                    raise UsageError(
                        f"{path} is not a swimnomad snapshot: move it away, or give the server"
                        " another data_dir"
                    )
        except OSError as error:
            raise UsageError(f"cannot use {self._directory}: {error}") from None

    def newest(self) -> Snapshot | None:
        """Verify and return the newest snapshot, or return None if there is none.

        Raises:
            UsageError: If it is corrupt. There is no fallback to an older one, because the entries
                in between may no longer exist.
        """
        paths = self._paths()
        return self._read(paths[-1]) if paths else None

    def draft(self) -> SnapshotDraft:
        """Create a draft for a new snapshot.

        Raises:
            OSError: If the file cannot be created.
        """
        name = f"{os.getpid()}-{next(self._numbers)}{_DRAFT_SUFFIX}"
        draft = SnapshotDraft(self._directory / name)
        with self._lock:  # one snapshot may be taken while another arrives
            self._drafts = [other for other in self._drafts if other.is_open]
            self._drafts.append(draft)
        return draft

    def keep(self, draft: SnapshotDraft, snapshot: Snapshot) -> None:
        """Commit a draft as `snapshot` and delete the snapshots that are no longer needed.

        Raises:
            OSError: If it could not be made durable.
        """
        draft.finish(self._path(snapshot), snapshot)
        for path in self._paths()[:-KEPT]:
            path.unlink(missing_ok=True)

    def open_contents(self, snapshot: Snapshot) -> BinaryIO:
        """Open a snapshot's file, whose first `snapshot.size` bytes are its data.

        Raises:
            OSError: If the snapshot has been deleted.
        """
        return self._path(snapshot).open("rb")

    def close(self) -> None:
        """Discard all drafts."""
        for draft in self._drafts:
            draft.discard()

    def _path(self, snapshot: Snapshot) -> Path:
        return self._directory / f"{snapshot.last_term}-{snapshot.last_index}.snapshot"

    def _paths(self) -> list[Path]:
        """Return the snapshot files, oldest first."""
        found = []
        for path in self._directory.iterdir():
            name = _NAME.fullmatch(path.name)
            if name is not None:
                found.append((int(name[2]), int(name[1]), path))
        return [path for *_, path in sorted(found)]

    def _read(self, path: Path) -> Snapshot:
        try:
            with path.open("rb") as file:
                whole = os.fstat(file.fileno()).st_size
                if whole < _TAIL.size:
                    self._refuse(path, f"it is only {whole} bytes long")
                file.seek(-_TAIL.size, os.SEEK_END)
                magic, length, size, digest = _TAIL.unpack(file.read())
                if magic != _MAGIC or size + length + _TAIL.size != whole:
                    self._refuse(path, "its trailer is missing or invalid")
                if length > _DESCRIPTION_BYTES_MAX:
                    self._refuse(path, f"its metadata is too large ({length} bytes)")
                file.seek(0)
                found = hashlib.sha256()
                left = size + length
                while left:
                    piece = file.read(min(left, _PIECE))
                    found.update(piece)
                    left -= len(piece)
                if found.digest() != digest:
                    self._refuse(path, "its checksum does not match")
                file.seek(size)
                return self._described(path, file.read(length), size)
        except OSError as error:
            raise UsageError(f"cannot read the snapshot {path}: {error}") from None

    def _described(self, path: Path, description: bytes, size: int) -> Snapshot:
        try:
            found = msgspec.json.decode(description, type=_Description)
            configuration = decode_configuration_untrusted(found.configuration)
        except (msgspec.DecodeError, MalformedMessage) as error:
            self._refuse(path, f"its metadata cannot be read: {error}")
        snapshot = Snapshot(
            found.last_index, found.last_term, configuration, found.configuration_index, size
        )
        if self._path(snapshot) != path:
            self._refuse(path, f"its metadata belongs to {self._path(snapshot).name}")
        return snapshot

    def _refuse(self, path: Path, what: str) -> NoReturn:
        raise UsageError(f"the snapshot {path} is damaged: {what}; {recovery(self._raft)}")

"""A server's Raft log, term, vote and standing in a checksummed SQLite file.

Durability. `write` applies its changes in one transaction and returns once they are on disk: SQLite
appends them to its write-ahead log (WAL) and syncs it (`synchronous=FULL`). After a crash or power
failure, every write that returned is present, and an interrupted one is either complete or absent.
The WAL is checkpointed each time it has grown by 4 MiB.

To SQLite, a WAL that was later truncated or corrupted looks like one with unfinished writes, which
it silently drops. So each transaction increments a sequence number, and after each commit that
number is written, without syncing, to a small *mark* file. However power fails, the mark can lag
the log but never lead it. A log that is behind its mark has lost acknowledged writes.

Every row has a checksum, and a head row records the range of entries. A foreign or corrupt file is
rejected, so a server never starts from a partial log.

The file is created under a temporary name and renamed once complete. It is locked while open.
"""

import os
import sqlite3
import struct
import zlib
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Final, NamedTuple, NoReturn

import msgspec

from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.live.rpc.raft.entries import entry_data, entry_from_data_untrusted
from swimnomad.protocol.raft.effects import (
    Change,
    PersistCompaction,
    PersistEntries,
    PersistStanding,
    PersistTerm,
    PersistTruncation,
)
from swimnomad.protocol.raft.log import LogEntry, MemoryLog
from swimnomad.protocol.raft.servers import ServerAddress
from swimnomad.protocol.raft.stored import Standing, check_sequence

FILE: Final = "raft.db"
MARK: Final = "raft.mark"
APPLICATION_ID: Final = 0x53774E52
FORMAT: Final = 3
"""The format version. Format 1 has no restore entries, and format 2 no standing. An earlier version
would vote without reading the standing, so storing one changes the file's format."""
CHECKPOINT_BYTES: Final = 4 * 1024 * 1024
COMPACTION_BYTES: Final = 1024 * 1024
"""Bytes of compacted entries deleted per write, on top of the number of bytes written. Heartbeats
wait for writes, and deleting a restored state at once takes seconds."""
_MAGIC: Final = b"SQLite format 3\0"
_BOLT_MAGIC: Final = bytes.fromhex("edda0ced")
_MARK: Final = struct.Struct(">4sQI")
_MARK_MAGIC: Final = b"SnRm"
_ROW: Final = struct.Struct(">QQB")
_WRITE_ERRORS: Final = (
    sqlite3.SQLITE_PERM,
    sqlite3.SQLITE_READONLY,
    sqlite3.SQLITE_FULL,
    sqlite3.SQLITE_CANTOPEN,
)
_STANDING_TABLE: Final = """
    CREATE TABLE standing (
        id INTEGER PRIMARY KEY CHECK (id = 1), data BLOB NOT NULL, checksum INTEGER NOT NULL
    )
"""
_SCHEMA: Final = f"""
    PRAGMA application_id = {APPLICATION_ID};
    PRAGMA user_version = {FORMAT};
    {_STANDING_TABLE};
    CREATE TABLE state (
        id INTEGER PRIMARY KEY CHECK (id = 1),
        sequence INTEGER NOT NULL, term INTEGER NOT NULL, voted_for TEXT NOT NULL,
        first INTEGER NOT NULL, last INTEGER NOT NULL, checksum INTEGER NOT NULL
    );
    CREATE TABLE log (
        number INTEGER PRIMARY KEY, term INTEGER NOT NULL, kind INTEGER NOT NULL,
        data BLOB NOT NULL, checksum INTEGER NOT NULL
    );
"""


class Head(NamedTuple):
    """The head row: the write count, term, vote and range of log entries.

    The log holds entries `first` to `last`, and is empty if `last` is `first` - 1.
    """

    sequence: int = 0
    term: int = 0
    voted_for: ServerAddress = ""
    first: int = 1
    last: int = 0

    @property
    def checksum(self) -> int:
        """The CRC-32 of the other columns."""
        return zlib.crc32(repr(tuple(self)).encode())


def recovery(directory: Path) -> str:
    """Return the recovery advice that ends an error message about an unusable log."""
    return (
        f"move {directory} away and restart the server, which will catch up from its peers"
        " (do not restore an older copy: acknowledged writes would be lost)"
    )


class RaftDatabase:
    """The durable log of one server. Methods may be called from any thread, one at a time.

    Attributes:
        head: The current head row.
    """

    def __init__(self, directory: Path) -> None:
        """Open a server's log, creating it if necessary.

        Raises:
            UsageError: If the file is foreign, corrupt, in use or unreadable.
        """
        self._directory = directory
        self._path = directory / FILE
        self._is_broken = False
        self._format = FORMAT
        self._written = 0  # bytes since the last checkpoint, roughly
        self._compact_until = 0
        self._connection: sqlite3.Connection | None = None
        self.head = Head()
        try:
            mark = self._read_mark()
            if not self._path.exists():
                if mark:
                    self._refuse(f"it is missing, but {MARK} records {mark} writes")
                self._create()
            self._check_magic()
            self._connection = self._connect()
            self.head = self._read_head()
            self._mark = os.open(directory / MARK, os.O_WRONLY | os.O_CREAT, 0o600)
        except sqlite3.Error as error:
            self.close()
            if "locked" in str(error):
                raise UsageError(
                    f"{self._path} is in use by another process: stop it first"
                ) from None
            if _is_about_the_disk(error):
                raise UsageError(
                    f"cannot use the Raft log {self._path}: {error}; check that {directory} is"
                    " writable by the agent and has free space"
                ) from None
            self._refuse(str(error))
        except OSError as error:
            self.close()
            raise UsageError(f"cannot use the Raft log {self._path}: {error}") from None
        except UsageError:
            self.close()
            raise
        try:
            check_sequence(self.head.sequence, mark)
        except UsageError as error:
            self.close()
            self._refuse(str(error))

    def load(self) -> MemoryLog:
        """Read and verify all entries, then checkpoint the previous run's write-ahead log.

        Raises:
            UsageError: If the file is corrupt.
        """
        head = self.head
        entries: list[LogEntry] = []
        try:
            (result,) = self._connected.execute("PRAGMA quick_check(1)").fetchone()
            if result != "ok":
                self._refuse(str(result).replace("\n", " "))
            expected = head.first
            for row in self._connected.execute("SELECT * FROM log ORDER BY number"):
                entries.append(self._entry(row, expected))
                expected += 1
        except sqlite3.Error as error:
            self._refuse(str(error))
        if expected != head.last + 1:
            self._refuse(f"it ends with entry {expected - 1}, expected {head.last}")
        with suppress(OSError):  # the first write will report the error
            self.checkpoint()
        return MemoryLog(entries, base=head.first - 1)

    def standing(self) -> Standing | None:
        """Return the stored standing, if there is one.

        Raises:
            UsageError: If the file is corrupt.
        """
        if self._format < FORMAT:
            return None
        try:
            row = self._connected.execute("SELECT data, checksum FROM standing").fetchone()
        except sqlite3.Error as error:
            self._refuse(str(error))
        if row is None:
            return None
        data, checksum = row
        if not isinstance(data, bytes) or checksum != zlib.crc32(data):
            self._refuse("the checksum of its standing does not match")
        return msgspec.json.decode(data, type=Standing)

    def write(self, changes: Sequence[Change]) -> None:
        """Apply changes atomically, in order, and make them durable.

        Raises:
            OSError: If the write fails. All later writes then fail too, because the state on disk
                is unknown until the file is reopened.
        """
        if self._is_broken:
            raise OSError(f"an earlier write to {self._path} failed")
        connection, head = self._connected, self.head
        try:
            connection.execute("BEGIN IMMEDIATE")
            before = self._written
            for change in changes:
                head = self._apply(connection, head, change)
            if self._compact_until >= head.first:
                head = self._compact(connection, head, COMPACTION_BYTES + self._written - before)
            head = head._replace(sequence=head.sequence + 1)
            self._write_head(connection, head)
            connection.execute("COMMIT")
        except sqlite3.Error as error:
            self._is_broken = True
            with suppress(sqlite3.Error):
                connection.execute("ROLLBACK")
            raise OSError(f"cannot write {self._path}: {error}") from None
        self.head = head
        self._note(head.sequence)
        if self._written >= CHECKPOINT_BYTES:
            self.checkpoint()

    def checkpoint(self) -> None:
        """Checkpoint the write-ahead log into the main file.

        Raises:
            OSError: If that fails; all later writes then fail too.
        """
        try:
            self._connected.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()
        except sqlite3.Error as error:
            self._is_broken = True
            raise OSError(f"cannot write {self._path}: {error}") from None
        self._written = 0

    def close(self) -> None:
        """Close the file and release its lock."""
        if self._connection is not None:
            with suppress(sqlite3.Error):
                self._connection.close()
            self._connection = None
            with suppress(AttributeError, OSError):
                os.close(self._mark)

    # --- opening ----------------------------------------------------------------------------------

    @property
    def _connected(self) -> sqlite3.Connection:
        assert self._connection is not None, "the log is closed"
        return self._connection

    def _create(self) -> None:
        draft = self._path.with_name(f"{FILE}.new")
        for leftover in (draft, draft.with_name(f"{FILE}.new-journal")):
            leftover.unlink(missing_ok=True)
        os.close(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600))
        connection = sqlite3.connect(draft, isolation_level=None)
        try:
            connection.execute("PRAGMA synchronous = FULL")
            connection.executescript(_SCHEMA)
            self._write_head(connection, Head())
        finally:
            connection.close()
        draft.replace(self._path)
        sync_directory(self._directory)

    def _check_magic(self) -> None:
        with self._path.open("rb") as file:
            start = file.read(64)
        if start.startswith(_MAGIC):
            return
        if start[16:20] == _BOLT_MAGIC:
            raise UsageError(
                f"{self._path} is in Nomad's format, which swimnomad cannot read: give the"
                " server another data_dir"
            )
        self._refuse("it is not a SQLite file")

    def _connect(self) -> sqlite3.Connection:
        connection = sqlite3.connect(
            self._path, timeout=0, isolation_level=None, check_same_thread=False
        )
        try:
            connection.execute("PRAGMA locking_mode = EXCLUSIVE")
            (found,) = connection.execute("PRAGMA application_id").fetchone()
            if found != APPLICATION_ID:
                raise UsageError(
                    f"{self._path} belongs to another program: give the server another data_dir"
                )
            (self._format,) = connection.execute("PRAGMA user_version").fetchone()
            if not 1 <= self._format <= FORMAT:
                raise UsageError(
                    f"{self._path} has format {self._format}, expected 1 to {FORMAT}: use the"
                    " program that wrote it, or give the server another data_dir"
                )
            for setting in (
                "journal_mode = WAL",
                "synchronous = FULL",
                "wal_autocheckpoint = 0",
                "cell_size_check = ON",
            ):
                connection.execute(f"PRAGMA {setting}").fetchone()
        except BaseException:
            connection.close()
            raise
        return connection

    def _read_head(self) -> Head:
        rows = self._connected.execute(
            "SELECT sequence, term, voted_for, first, last, checksum FROM state"
        ).fetchall()
        if len(rows) != 1:
            self._refuse(f"it has {len(rows)} head rows, expected 1")
        *columns, checksum = rows[0]
        head = Head(*columns)
        if head.checksum != checksum:
            self._refuse("the checksum of its head does not match")
        return head

    def _read_mark(self) -> int:
        """Return a lower bound on the acknowledged writes; 0 if the mark is missing or corrupt."""
        try:
            data = (self._directory / MARK).read_bytes()
        except FileNotFoundError:
            return 0
        if len(data) != _MARK.size:
            return 0
        magic, sequence, checksum = _MARK.unpack(data)
        is_whole = magic == _MARK_MAGIC and checksum == zlib.crc32(data[:-4])
        return int(sequence) if is_whole else 0

    def _refuse(self, what: str) -> NoReturn:
        raise UsageError(
            f"the Raft log {self._path} is damaged: {what}; {recovery(self._directory)}"
        )

    def _entry(self, row: Sequence[object], expected: int) -> LogEntry:
        number, term, kind, data, checksum = row
        if number != expected:
            self._refuse(f"expected entry {expected}, got entry {number}")
        if not (isinstance(term, int) and isinstance(kind, int) and isinstance(data, bytes)):
            self._refuse(f"entry {expected} cannot be read")
        try:
            is_whole = checksum == _checksum(expected, term, kind, data)
            entry = entry_from_data_untrusted(expected, term, kind, data) if is_whole else None
        except MalformedMessage, struct.error:
            entry = None
        if entry is None:
            self._refuse(f"the checksum of entry {expected} does not match")
        return entry

    # --- writing ----------------------------------------------------------------------------------

    def _apply(self, connection: sqlite3.Connection, head: Head, change: Change) -> Head:
        """Apply one change within the transaction and return the new head."""
        match change:
            case PersistTerm(term, voted_for):
                return head._replace(term=term, voted_for=voted_for or "")
            case PersistStanding(standing):
                if self._format < FORMAT:
                    connection.execute(_STANDING_TABLE)
                    connection.execute(f"PRAGMA user_version = {FORMAT}")
                    self._format = FORMAT
                data = msgspec.json.encode(standing)
                row = (data, zlib.crc32(data))
                connection.execute("INSERT OR REPLACE INTO standing VALUES (1, ?, ?)", row)
                return head
            case PersistTruncation(first):
                connection.execute("DELETE FROM log WHERE number >= ?", (first,))
                return head._replace(last=max(min(head.last, first - 1), head.first - 1))
            case PersistCompaction(last):
                if last <= head.last:  # No gap arises, so later writes may finish this.
                    self._compact_until = max(self._compact_until, last)
                    return head
                connection.execute("DELETE FROM log WHERE number <= ?", (last,))
                return head._replace(first=last + 1, last=last)
            case PersistEntries(entries):
                if not entries:
                    return head
                assert entries[0].index == head.last + 1, f"{entries[0].index} after {head.last}"
                connection.executemany(
                    "INSERT INTO log VALUES (?, ?, ?, ?, ?)", map(self._row, entries)
                )
                return head._replace(last=entries[-1].index)

    def _compact(self, connection: sqlite3.Connection, head: Head, budget: int) -> Head:
        """Delete about `budget` bytes of the oldest compacted entries; return the new head."""
        query = "SELECT number, length(data) + 64 FROM log WHERE number <= ? ORDER BY number"
        last, size = head.first - 1, 0
        with closing(connection.execute(query, (self._compact_until,))) as rows:
            while size < budget and (row := rows.fetchone()):
                last, size = row[0], size + row[1]
        connection.execute("DELETE FROM log WHERE number <= ?", (last,))
        self._written += size  # SQLite may overwrite what it deletes.
        return head._replace(first=last + 1)

    def _row(self, entry: LogEntry) -> tuple[int, int, int, bytes, int]:
        data = entry_data(entry)
        self._written += len(data) + 64
        kind = int(entry.kind)
        return (
            entry.index,
            entry.term,
            kind,
            data,
            _checksum(entry.index, entry.term, kind, data),
        )

    def _write_head(self, connection: sqlite3.Connection, head: Head) -> None:
        self._written += 4096
        connection.execute(
            "INSERT OR REPLACE INTO state VALUES (1, ?, ?, ?, ?, ?, ?)", (*head, head.checksum)
        )

    def _note(self, sequence: int) -> None:
        """Write the sequence number to the mark file, ignoring errors since it is only a check."""
        data = _MARK.pack(_MARK_MAGIC, sequence, 0)[:-4]
        with suppress(OSError):
            os.pwrite(self._mark, data + zlib.crc32(data).to_bytes(4, "big"), 0)


def _is_about_the_disk(error: sqlite3.Error) -> bool:
    """Return whether an error means that the file is unwritable rather than corrupt."""
    code: int = getattr(error, "sqlite_errorcode", 0)
    # A read-only file can be opened but not locked.
    return code & 0xFF in _WRITE_ERRORS or code == sqlite3.SQLITE_IOERR_LOCK


def _checksum(number: int, term: int, kind: int, data: bytes) -> int:
    return zlib.crc32(data, zlib.crc32(_ROW.pack(number, term, kind)))


def sync_directory(directory: Path) -> None:
    """Sync a directory, making its entries durable."""
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)

"""The on-disk Raft store survives any crash and rejects corrupt files."""

import hashlib
import os
import sqlite3
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from swimnomad.errors import UsageError
from swimnomad.live.storage import snapshots as raft_snapshots
from swimnomad.live.storage.raft_directory import DiskStore, MemoryStore, RaftStore, open_store
from swimnomad.live.storage.snapshots import DIRECTORY
from swimnomad.live.storage.sqlite_log import COMPACTION_BYTES, FILE, MARK, RaftDatabase
from swimnomad.protocol.raft.effects import (
    PersistCompaction,
    PersistEntries,
    PersistStanding,
    PersistTerm,
    PersistTruncation,
)
from swimnomad.protocol.raft.log import EntryKind, LogEntry, Snapshot
from swimnomad.protocol.raft.servers import Configuration, Server, Suffrage
from swimnomad.protocol.raft.stored import Standing, Stored

A, B = "127.0.0.1:4647", "127.0.0.2:4647"
SERVERS = Configuration((Server(A, A), Server("id-b", B, Suffrage.NONVOTER)))
ROOT = Path(__file__).resolve().parents[3]


def entries(first: int, last: int, term: int = 1, size: int = 40) -> PersistEntries:
    return PersistEntries(
        tuple(
            LogEntry(index, term, data=bytes([index % 256]) * size)
            for index in range(first, last + 1)
        )
    )


@contextmanager
def opened(path: Path) -> Iterator[tuple[DiskStore, Stored]]:
    store = DiskStore(path)
    try:
        yield store, store.load()
    finally:
        store.close()


def held(stored: Stored) -> tuple[LogEntry, ...]:
    log = stored.log
    if log.last_index < log.first_index:
        return ()
    return tuple(log.entries(log.first_index, log.last_index))


def filled(path: Path) -> tuple[LogEntry, ...]:
    """A closed store with ten entries and a term."""
    with opened(path) as (store, _):
        store.write([PersistTerm(3, B), entries(1, 10)])
    return entries(1, 10).entries


def crash_copy(path: Path, name: str = "killed") -> Path:
    """Copy an open store's files, as a killed process would leave them."""
    copy = path.with_name(name)
    copy.mkdir()
    for file in path.iterdir():
        if file.is_file():
            (copy / file.name).write_bytes(file.read_bytes())
    return copy


def test_new_store_is_empty(tmp_path: Path) -> None:
    with opened(tmp_path / "raft") as (_, stored):
        assert (stored.term, stored.voted_for, stored.snapshot) == (0, None, None)
        assert (stored.log.first_index, stored.log.last_index) == (1, 0)
    assert sorted(path.name for path in (tmp_path / "raft").iterdir()) == [FILE, MARK, DIRECTORY]
    assert (tmp_path / "raft" / FILE).stat().st_mode & 0o777 == 0o600


def test_writes_persist_after_reopening(tmp_path: Path) -> None:
    kinds = (
        LogEntry(1, 1, EntryKind.CONFIGURATION, b"", SERVERS),
        LogEntry(2, 2, EntryKind.NOOP),
        LogEntry(3, 2, EntryKind.BARRIER),
        LogEntry(4, 2, EntryKind.COMMAND, b"\x00\xff" * 100),
        LogEntry(5, 2**61, EntryKind.COMMAND, b""),
    )
    with opened(tmp_path) as (store, _):
        store.write([PersistTerm(1, None)])
        store.write([PersistTerm(2**61, A), PersistEntries(kinds)])
    with opened(tmp_path) as (_, stored):
        assert (stored.term, stored.voted_for) == (2**61, A)
        assert held(stored) == kinds


def test_write_is_durable_without_closing_the_store(
    tmp_path: Path,
) -> None:
    with opened(tmp_path / "raft") as (store, _):
        store.write([PersistTerm(3, B), entries(1, 10)])
        with opened(crash_copy(tmp_path / "raft")) as (_, stored):
            assert held(stored) == entries(1, 10).entries
            assert (stored.term, stored.voted_for) == (3, B)


def test_batched_changes_are_applied_in_order(tmp_path: Path) -> None:
    with opened(tmp_path) as (store, _):
        store.write(
            [
                entries(1, 10),
                PersistTruncation(6),
                PersistTerm(2, None),
                entries(6, 8, term=2),
                PersistCompaction(3),
            ]
        )
    database = RaftDatabase(tmp_path)
    log = database.load()
    found = [(entry.index, entry.term) for entry in log.entries(log.first_index, 100)]
    assert found == [(4, 1), (5, 1), (6, 2), (7, 2), (8, 2)]
    database.close()


def test_log_compacted_past_its_end_continues_at_next_index(tmp_path: Path) -> None:
    with opened(tmp_path) as (store, _):
        store.write([PersistTerm(5, None), entries(1, 4)])
        keep(store, Snapshot(20, 5, SERVERS, 1, 3), b"abc")
        store.write([PersistCompaction(20)])
        store.write([entries(21, 22, term=5)])
    with opened(tmp_path) as (_, stored):
        assert (stored.log.first_index, stored.log.last_index) == (21, 22)


def test_large_compaction_is_spread_over_later_writes(tmp_path: Path) -> None:
    size = COMPACTION_BYTES // 2
    with opened(tmp_path) as (store, _):
        store.write([PersistTerm(1, None), entries(1, 6, size=size)])
        keep(store, Snapshot(6, 1, SERVERS, 1, 3), b"abc")
        store.write([PersistCompaction(6)])
    with opened(tmp_path) as (store, stored):
        assert (stored.log.first_index, stored.log.last_index) == (3, 6)
        store.write([PersistCompaction(6)])
        store.write([entries(7, 7)])
        store.write([entries(8, 8)])
    with opened(tmp_path) as (_, stored):
        assert (stored.log.first_index, stored.log.last_index) == (7, 8)


def test_incrementally_synced_snapshot_is_complete(tmp_path: Path) -> None:
    contents = bytes(range(251)) * 40_000
    with opened(tmp_path) as (store, _):
        store.write([PersistTerm(1, None), entries(1, 1)])
        keep(store, Snapshot(1, 1, SERVERS, 1, len(contents)), contents)
    with opened(tmp_path) as (store, stored), store.open_contents(stored.snapshot) as file:
        assert file.read(stored.snapshot.size) == contents


def test_truncation_past_the_end_removes_nothing(tmp_path: Path) -> None:
    with opened(tmp_path) as (store, _):
        store.write([PersistTerm(1, None), entries(1, 5)])
        store.write([PersistTruncation(9), PersistCompaction(0), PersistEntries(())])
        store.write([PersistTruncation(1)])
        store.write([entries(1, 2)])
    with opened(tmp_path) as (_, stored):
        assert held(stored) == entries(1, 2).entries


def test_large_write_ahead_log_is_checkpointed(tmp_path: Path) -> None:
    with opened(tmp_path) as (store, _):
        store.write([PersistTerm(1, None)])
        for first in range(1, 101, 10):
            store.write([entries(first, first + 9, size=100_000)])
        assert (tmp_path / f"{FILE}-wal").stat().st_size < 8_000_000
    with opened(tmp_path) as (_, stored):
        assert stored.log.last_index == 100


def test_failed_write_is_rolled_back_and_blocks_further_writes(tmp_path: Path) -> None:
    with opened(tmp_path) as (store, _):
        store.write([PersistTerm(1, None), entries(1, 5)])
        database = store._database
        database._connected.execute("PRAGMA max_page_count = 1").fetchone()
        with pytest.raises(OSError, match="full"):
            store.write([PersistTerm(2, A), entries(6, 9, size=500_000)])
        database._connected.execute("PRAGMA max_page_count = 100000").fetchone()
        with pytest.raises(OSError, match="an earlier write"):
            store.write([PersistTerm(3, A)])
    with opened(tmp_path) as (_, stored):
        assert (stored.term, stored.log.last_index) == (1, 5)


def test_second_process_gets_log_in_use_error(tmp_path: Path) -> None:
    with opened(tmp_path):
        script = (
            "import sys; from pathlib import Path;"
            " from swimnomad.live.storage.sqlite_log import RaftDatabase\n"
            "try:\n  RaftDatabase(Path(sys.argv[1]))\n"
            "except Exception as error:\n  print(type(error).__name__, error)\n"
        )
        found = subprocess.run(
            [sys.executable, "-c", script, str(tmp_path)], capture_output=True, text=True, cwd=ROOT
        )
    assert found.stdout == (
        f"UsageError {tmp_path / FILE} is in use by another process: stop it first\n"
    ), found.stderr


# --- corruption -----------------------------------------------------------------------------------


def refused(path: Path) -> str:
    """Return the error from opening a store, and check that no file stays open."""
    with pytest.raises(UsageError) as caught, opened(path):
        pass
    text = str(caught.value)
    assert "\n" not in text
    return text


def overwrite(path: Path, offset: int, data: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(data)


def change(path: Path, sql: str) -> None:
    connection = sqlite3.connect(path / FILE, isolation_level=None)
    connection.execute(sql)
    connection.close()


@pytest.mark.parametrize(
    ("sql", "what"),
    [
        ("UPDATE log SET data = x'00' WHERE number = 4", "checksum of entry 4"),
        ("UPDATE log SET term = 2 WHERE number = 4", "checksum of entry 4"),
        ("UPDATE log SET data = 'text' WHERE number = 4", "entry 4 cannot be read"),
        ("UPDATE log SET term = -1 WHERE number = 4", "checksum of entry 4"),
        ("DELETE FROM log WHERE number = 4", "expected entry 4, got entry 5"),
        ("DELETE FROM log WHERE number = 10", "ends with entry 9, expected 10"),
        ("DELETE FROM log WHERE number = 1", "expected entry 1, got entry 2"),
        ("UPDATE state SET term = 2", "checksum of its head"),
        ("UPDATE state SET voted_for = 'x'", "checksum of its head"),
        ("DELETE FROM state", "it has 0 head rows"),
        ("DROP TABLE log", "no such table"),
    ],
)
def test_modified_rows_are_detected(tmp_path: Path, sql: str, what: str) -> None:
    filled(tmp_path)
    change(tmp_path, sql)
    text = refused(tmp_path)
    assert str(tmp_path / FILE) in text
    assert what in text
    assert "move" in text  # recovery hint


def cut(path: Path, size: int) -> None:
    os.truncate(path, size)


@pytest.mark.parametrize(
    "damage",
    [
        lambda path: cut(path, path.stat().st_size // 2),
        lambda path: cut(path, path.stat().st_size - 1),
        lambda path: cut(path, 100),
        lambda path: cut(path, 0),
        lambda path: overwrite(path, 0, bytes(100)),
        lambda path: overwrite(path, 8192, os.urandom(4096)),
        lambda path: overwrite(path, 4096, os.urandom(4096)),
        lambda path: path.write_bytes(b"what is this\n" * 100),
    ],
    ids=["half", "one byte", "head", "empty", "no magic", "a page", "another page", "text"],
)
def test_truncated_or_overwritten_file_is_rejected(
    tmp_path: Path, damage: Callable[[Path], None]
) -> None:
    filled(tmp_path)
    damage(tmp_path / FILE)
    assert str(tmp_path / FILE) in refused(tmp_path)


def test_error_identifies_nomad_log_file(tmp_path: Path) -> None:
    (tmp_path / FILE).write_bytes(bytes(16) + bytes.fromhex("edda0ced") + bytes(5000))
    assert "is in Nomad's format" in refused(tmp_path)


def test_error_identifies_unrecognized_file(tmp_path: Path) -> None:
    sqlite3.connect(tmp_path / FILE).execute("CREATE TABLE t (x)").connection.close()
    assert "belongs to another program" in refused(tmp_path)


def test_error_identifies_newer_log_format(tmp_path: Path) -> None:
    filled(tmp_path)
    change(tmp_path, "PRAGMA user_version = 4")
    assert "has format 4" in refused(tmp_path)


@pytest.mark.parametrize("version", [1, 2])
def test_earlier_format_becomes_format_3_with_its_first_standing(tmp_path, version) -> None:
    written = filled(tmp_path)
    change(tmp_path, "DROP TABLE standing")
    change(tmp_path, f"PRAGMA user_version = {version}")
    standing = Standing(7, B, (7, 8), is_admitted=True)
    with opened(tmp_path) as (store, stored):
        assert stored.standing is None
        store.write([PersistStanding(standing)])
    with opened(tmp_path) as (_, stored):
        assert (stored.standing, tuple(held(stored))) == (standing, written)
    change(tmp_path, "UPDATE standing SET data = x'7b7d'")
    assert "checksum of its standing" in refused(tmp_path)


def test_missing_log_is_not_treated_as_new(tmp_path: Path) -> None:
    filled(tmp_path)
    (tmp_path / FILE).unlink()
    assert "it is missing" in refused(tmp_path)
    assert not (tmp_path / FILE).exists()


def test_unusable_directory_is_reported(tmp_path: Path) -> None:
    (tmp_path / "raft").write_text("a file")
    assert "cannot create the Raft directory" in refused(tmp_path / "raft")


def test_non_file_log_path_is_reported(tmp_path: Path) -> None:
    (tmp_path / FILE).mkdir()
    with pytest.raises(UsageError, match=f"cannot use the Raft log {tmp_path / FILE}: "):
        DiskStore(tmp_path)


def test_unwritable_log_is_not_reported_as_corrupt(tmp_path: Path) -> None:
    """A false corruption error could lead an operator to delete a valid log."""
    filled(tmp_path)
    (tmp_path / f"{FILE}-wal").mkdir()
    with pytest.raises(
        UsageError, match=r"unable to open database file; check that .* is writable"
    ):
        DiskStore(tmp_path)


def test_unwritable_mark_file_is_reported(tmp_path: Path) -> None:
    (tmp_path / MARK).symlink_to(tmp_path / "nowhere" / MARK)
    with pytest.raises(UsageError, match=f"cannot use the Raft log {tmp_path / FILE}: "):
        DiskStore(tmp_path)


def test_store_creation_is_retried_after_interruption(tmp_path: Path) -> None:
    (tmp_path / f"{FILE}.new").write_bytes(b"half")
    filled(tmp_path)
    assert not (tmp_path / f"{FILE}.new").exists()


def test_torn_write_ahead_log_loses_only_unacknowledged_writes(tmp_path: Path) -> None:
    with opened(tmp_path / "raft") as (store, _):
        store.write([PersistTerm(1, None), entries(1, 10)])
        acknowledged = (tmp_path / "raft" / f"{FILE}-wal").stat().st_size
        mark = (tmp_path / "raft" / MARK).read_bytes()
        store.write([entries(11, 30)])
        copy = crash_copy(tmp_path / "raft")
    wal = copy / f"{FILE}-wal"
    (copy / MARK).write_bytes(mark)  # the mark is updated only after the write is durable
    whole = wal.read_bytes()
    for size in range(acknowledged, len(whole) - 1, 2222):
        wal.write_bytes(whole[:size] + os.urandom(300))
        with opened(crash_copy(copy, f"torn-{size}")) as (_, stored):
            assert held(stored) == entries(1, 10).entries


def test_write_ahead_log_missing_acknowledged_writes_is_rejected(tmp_path: Path) -> None:
    with opened(tmp_path / "raft") as (store, _):
        store.write([PersistTerm(1, None), entries(1, 10)])
        store.write([entries(11, 30)])
        copy = crash_copy(tmp_path / "raft")
    wal = copy / f"{FILE}-wal"
    wal.write_bytes(wal.read_bytes()[:-5000])
    text = refused(copy)
    assert "it ends with write 1, but 2 writes were acknowledged" in text
    wal.unlink(missing_ok=True)
    assert "writes were acknowledged" in refused(copy)


@pytest.mark.parametrize("data", [b"", b"junk", bytes(16), b"x" * 100])
def test_unreadable_mark_file_is_ignored(tmp_path: Path, data: bytes) -> None:
    expected = filled(tmp_path)
    (tmp_path / MARK).write_bytes(data)
    with opened(tmp_path) as (_, stored):
        assert held(stored) == expected


# --- snapshots ------------------------------------------------------------------------------------


def keep(store: RaftStore, snapshot: Snapshot, contents: bytes) -> None:
    draft = store.draft()
    half = len(contents) // 2
    draft.write(contents[:half])
    draft.write(contents[half:])
    store.keep(draft, snapshot)


def with_snapshot(path: Path) -> tuple[Snapshot, Path]:
    snapshot = Snapshot(8, 3, SERVERS, 2, 5000)
    with opened(path) as (store, _):
        store.write([PersistTerm(3, None), entries(1, 10, term=3)])
        keep(store, snapshot, b"state" * 1000)
        store.write([PersistCompaction(6)])
    (file,) = (path / DIRECTORY).iterdir()
    return snapshot, file


def test_snapshot_persists_after_reopening(tmp_path: Path) -> None:
    snapshot, _ = with_snapshot(tmp_path)
    with opened(tmp_path) as (store, stored):
        assert stored.snapshot == snapshot
        assert stored.log.first_index == 7
        with store.open_contents(snapshot) as file:
            assert file.read(snapshot.size) == b"state" * 1000


def test_two_newest_snapshots_are_retained(tmp_path: Path) -> None:
    with opened(tmp_path) as (store, _):
        store.write([PersistTerm(3, None), entries(1, 100)])
        for index in (9, 20, 100):
            keep(store, Snapshot(index, 1, SERVERS, 1, 1), b"x")
        names = sorted(path.name for path in (tmp_path / DIRECTORY).iterdir())
        assert names == ["1-100.snapshot", "1-20.snapshot"]
        with pytest.raises(OSError, match="No such file"):
            store.open_contents(Snapshot(9, 1, SERVERS, 1, 1))
    with opened(tmp_path) as (_, stored):
        assert stored.snapshot == Snapshot(100, 1, SERVERS, 1, 1)


@pytest.mark.parametrize(
    ("damage", "what"),
    [
        (lambda path: overwrite(path, 100, b"X"), "checksum does not match"),
        (lambda path: overwrite(path, 5010, b"X"), "checksum does not match"),
        (lambda path: cut(path, path.stat().st_size - 1), "its trailer is missing"),
        (lambda path: cut(path, 3000), "its trailer is missing"),
        (lambda path: cut(path, 10), "it is only 10 bytes long"),
        (lambda path: path.rename(path.with_name("3-9.snapshot")), "metadata belongs to 3-8"),
    ],
    ids=["contents", "description", "end", "half", "head", "name"],
)
def test_corrupt_snapshot_is_rejected(
    tmp_path: Path, damage: Callable[[Path], object], what: str
) -> None:
    with_snapshot(tmp_path)
    (file,) = (tmp_path / DIRECTORY).iterdir()
    damage(file)
    text = refused(tmp_path)
    assert what in text
    assert "/snapshots/3-" in text


def test_corrupt_snapshot_does_not_fall_back_to_older_one(tmp_path: Path) -> None:
    with opened(tmp_path) as (store, _):
        store.write([PersistTerm(3, None), entries(1, 100)])
        for index in (20, 100):
            keep(store, Snapshot(index, 1, SERVERS, 1, 1), b"x")
    overwrite(tmp_path / DIRECTORY / "1-100.snapshot", 0, b"y")
    assert "1-100.snapshot" in refused(tmp_path)


def test_missing_snapshot_is_detected(tmp_path: Path) -> None:
    _, file = with_snapshot(tmp_path)
    file.unlink()
    assert "the entries in between are missing" in refused(tmp_path)


def test_snapshot_without_log_is_detected(tmp_path: Path) -> None:
    with_snapshot(tmp_path)
    (tmp_path / FILE).unlink()
    (tmp_path / MARK).unlink()
    assert "the log or snapshot has a later one" in refused(tmp_path)


@pytest.mark.parametrize(
    ("description", "what"),
    [(b"no JSON", "its metadata cannot be read"), (bytes(2**21), "too large (2097152")],
)
def test_valid_but_mismatched_snapshot_is_rejected(
    tmp_path: Path, description: bytes, what: str
) -> None:
    filled(tmp_path)
    digest = hashlib.sha256(description).digest()
    tail = raft_snapshots._TAIL.pack(raft_snapshots._MAGIC, len(description), 0, digest)
    (tmp_path / DIRECTORY / "1-1.snapshot").write_bytes(description + tail)
    assert what in refused(tmp_path)


def test_non_file_snapshot_path_is_reported(tmp_path: Path) -> None:
    filled(tmp_path)
    (tmp_path / DIRECTORY / "1-1.snapshot").mkdir()
    assert "cannot read the snapshot" in refused(tmp_path)
    (tmp_path / DIRECTORY / "1-1.snapshot").rmdir()
    (tmp_path / DIRECTORY).rmdir()
    (tmp_path / DIRECTORY).write_text("a file")
    assert f"cannot use {tmp_path / DIRECTORY}" in refused(tmp_path)


def test_unexpected_entry_in_snapshot_directory_is_reported(tmp_path: Path) -> None:
    with_snapshot(tmp_path)
    (tmp_path / DIRECTORY / "2-8195-1612345678901").mkdir()  # Nomad's naming scheme
    assert "2-8195-1612345678901 is not a swimnomad snapshot" in refused(tmp_path)


def test_leftover_snapshot_drafts_are_removed(tmp_path: Path) -> None:
    snapshot, _ = with_snapshot(tmp_path)
    with opened(tmp_path) as (store, _):
        store.draft().write(b"half of it")
        assert len(list((tmp_path / DIRECTORY).iterdir())) == 2
        leftover = tmp_path / DIRECTORY / "99-1.draft"
        leftover.write_bytes(b"of a process that was killed")
    with opened(tmp_path) as (_, stored):
        assert stored.snapshot == snapshot
        assert len(list((tmp_path / DIRECTORY).iterdir())) == 1


@pytest.mark.parametrize("is_on_disk", [True, False])
def test_discarded_draft_rejects_writes_and_is_not_stored(tmp_path: Path, is_on_disk: bool) -> None:
    store = open_store(str(tmp_path) if is_on_disk else "")
    try:
        draft = store.draft()
        draft.write(b"abc")
        draft.discard()
        draft.write(b"def")
        draft.discard()
        with pytest.raises(OSError, match=r"was discarded|a snapshot of"):
            store.keep(draft, Snapshot(1, 1, SERVERS, 1, 3))
        short = store.draft()
        short.write(b"ab")
        with pytest.raises(OSError, match="a snapshot of 3 bytes, got 2"):
            store.keep(short, Snapshot(1, 1, SERVERS, 1, 3))
        short.discard()
    finally:
        store.close()


def test_in_memory_store_keeps_newest_snapshot() -> None:
    store = MemoryStore()
    assert (store.load().term, store.is_instant) == (0, True)
    store.write([PersistTerm(3, B), entries(1, 10)])
    first, second = Snapshot(1, 1, SERVERS, 1, 3), Snapshot(2, 1, SERVERS, 1, 3)
    keep(store, first, b"abc")
    keep(store, second, b"def")
    assert store.open_contents(second).read() == b"def"
    with pytest.raises(OSError, match="no longer exists"):
        store.open_contents(first)
    store.close()


# --- power cuts -----------------------------------------------------------------------------------


@pytest.mark.live
def test_log_survives_writer_sigkill(tmp_path: Path) -> None:
    found = subprocess.run(
        [sys.executable, "-m", "tests.live.power_cut", "--kills", "6", "--directory", tmp_path],
        capture_output=True,
        text=True,
        cwd=ROOT,
        timeout=120,
    )
    assert found.returncode == 0, found.stdout + found.stderr
    assert "6 kills" in found.stdout


def test_rejected_database_is_closed(tmp_path: Path) -> None:
    filled(tmp_path)
    change(tmp_path, "DELETE FROM state")
    for _ in range(3):
        with pytest.raises(UsageError, match="0 head rows"):
            RaftDatabase(tmp_path)

"""The state machine: applying entries and restoring snapshots atomically."""

import pytest

from swimnomad.errors import OperationError
from swimnomad.nomad.state import machine
from swimnomad.nomad.state.commands import UpsertPolicies, Written, encode_command
from swimnomad.nomad.state.machine import ABANDONED, Applier, Replacement, RestoreEnded, pieces_of
from swimnomad.nomad.state.snapshot import DamagedSnapshot
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft.log import EntryKind, LogEntry, Snapshot
from swimnomad.protocol.raft.servers import Configuration
from tests.nomad.state.state_support import policy


def apply(applier: Applier, entry: LogEntry) -> object:
    """Apply an entry the way drivers do."""
    outcome = applier.apply(entry)
    return outcome.prepare().finish() if isinstance(outcome, Replacement) else outcome


class Log:
    """One server's state and its log."""

    def __init__(self) -> None:
        self.applier = Applier(StateStore())
        self.entries: list[LogEntry] = []

    def add(self, data: bytes, kind: EntryKind = EntryKind.COMMAND, term: int = 1) -> object:
        entry = LogEntry(self.applier.applied_index + 1, term, kind, data)
        self.entries.append(entry)
        return apply(self.applier, entry)

    def write(self, name: str, term: int = 1) -> object:
        return self.add(encode_command(UpsertPolicies((policy(name),))), term=term)

    def restore(self, data: bytes, term: int = 1) -> list[object]:
        return [self.add(piece, EntryKind.RESTORE, term) for piece in pieces_of(data)]

    @property
    def names(self) -> list[str]:
        return [each.name for each in self.applier.machine.policies()]  # type: ignore[attr-defined]


@pytest.fixture(autouse=True)
def _small_pieces(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(machine, "PIECE_BYTES", 100)


def saved(*names: str) -> bytes:
    log = Log()
    for name in names:
        log.write(name)
    return log.applier.save(())().data


def test_restore_replaces_earlier_writes_but_not_later_ones() -> None:
    log = Log()
    log.write("before")
    outcomes = log.restore(saved("kept"))
    assert len(outcomes) > 2
    assert outcomes == [None] * (len(outcomes) - 1) + [True]
    assert log.names == ["kept"]
    log.write("after")
    assert log.names == ["after", "kept"]


def test_restore_overwrites_writes_between_chunks() -> None:
    log = Log()
    first, *others = pieces_of(saved("kept"))
    log.add(first, EntryKind.RESTORE)
    assert log.applier.is_restoring
    log.write("between")
    assert log.names == ["between"]
    for piece in others:
        log.add(piece, EntryKind.RESTORE)
    assert log.names == ["kept"]
    assert not log.applier.is_restoring


def test_term_change_aborts_restore() -> None:
    log = Log()
    log.write("before")
    *first, last = pieces_of(saved("kept"))
    for piece in first:
        log.add(piece, EntryKind.RESTORE)
    log.add(b"", EntryKind.NOOP, term=2)
    assert not log.applier.is_restoring
    assert isinstance(log.add(last, EntryKind.RESTORE, term=2), RestoreEnded)
    assert log.names == ["before"]
    assert log.restore(saved("kept"), term=2)[-1] is True


def test_abandoned_restore_leaves_state_unchanged() -> None:
    log = Log()
    log.write("before")
    *first, last = pieces_of(saved("kept"))
    for piece in first:
        log.add(piece, EntryKind.RESTORE)
    assert isinstance(log.add(ABANDONED, EntryKind.RESTORE), RestoreEnded)
    assert not log.applier.is_restoring
    assert isinstance(log.add(last, EntryKind.RESTORE), RestoreEnded)
    assert isinstance(log.add(b"x", EntryKind.RESTORE), RestoreEnded)
    assert log.names == ["before"]


def test_missing_chunk_is_detected() -> None:
    log = Log()
    first, _, *others = pieces_of(saved("kept"))
    log.add(first, EntryKind.RESTORE)
    assert all(isinstance(log.add(each, EntryKind.RESTORE), RestoreEnded) for each in others)
    assert log.names == []


def test_invalid_snapshot_leaves_state_unchanged() -> None:
    log = Log()
    log.write("before")
    with pytest.raises(DamagedSnapshot):
        log.applier.read_saved(b"something else")
    damaged = bytearray(saved("kept"))
    damaged[-1] ^= 1
    assert isinstance(log.restore(bytes(damaged))[-1], DamagedSnapshot)
    assert log.names == ["before"]


def test_indexes_never_decrease_after_restoring_newer_snapshot(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(machine, "PIECE_BYTES", 1 << 20)
    other = Log()
    for number in range(50):
        other.write(f"p{number}")
    further = other.applier.save(())()
    assert (further.index, further.term) == (50, 1)
    log = Log()
    log.write("before")
    assert log.restore(further.data)[-1] is True
    assert log.applier.state_index == 51
    outcome = log.write("after")
    assert isinstance(outcome, Written)
    assert outcome.index == 52
    assert log.applier.save(())().index == 52


def test_server_started_from_snapshot_has_same_indexes_as_peers(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(machine, "PIECE_BYTES", 1 << 20)
    log = Log()
    log.restore(saved(*(f"p{number}" for number in range(50))))
    other = Log()
    snapshot = Snapshot(log.applier.applied_index, 1, Configuration(), 0)
    other.applier.adopt(other.applier.read(log.applier.capture()()), snapshot)
    for each in (log, other):
        each.write("after")
    assert other.applier.capture()() == log.applier.capture()()
    assert other.applier.state_index == log.applier.state_index == 52
    with pytest.raises(DamagedSnapshot, match="truncated data"):
        other.applier.read(log.applier.capture()()[:12])


def test_log_replay_reproduces_state() -> None:
    log = Log()
    log.write("before")
    log.restore(saved("kept", "also"))
    log.write("after")
    again = Applier(StateStore())
    for entry in log.entries:
        apply(again, entry)
    assert again.capture()() == log.applier.capture()()


def test_nothing_to_save_before_first_write() -> None:
    with pytest.raises(OperationError, match="nothing new to snapshot"):
        Log().applier.save(())()

"""A server knows its cluster ID before a leader contacts it."""

from __future__ import annotations

from swimnomad.nomad.state.cluster_id import cluster_id_of
from swimnomad.nomad.state.commands import SetClusterId, encode_command
from swimnomad.nomad.state.records import ClusterId
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft.log import EntryKind, LogEntry, MemoryLog
from tests.nomad.consensus_fakes import apply
from tests.nomad.state.state_support import uuid

OURS = SetClusterId(ClusterId(uuid(1), 5))


def test_unapplied_cluster_id_is_read_from_log() -> None:
    entries = [LogEntry(index, 1, EntryKind.NOOP) for index in range(1, 700)]
    assert cluster_id_of(StateStore(), MemoryLog(entries)) == ""
    entries += [
        LogEntry(700, 1, EntryKind.COMMAND, b"\xff\x00odd"),
        LogEntry(701, 1, EntryKind.COMMAND, encode_command(OURS)),
    ]
    assert cluster_id_of(StateStore(), MemoryLog(entries)) == uuid(1)
    assert cluster_id_of(StateStore()) == ""


def test_applied_cluster_id_takes_precedence() -> None:
    state = StateStore()
    apply(state, OURS)
    other = SetClusterId(ClusterId(uuid(2), 5))
    log = MemoryLog([LogEntry(1, 1, EntryKind.COMMAND, encode_command(other))])
    assert cluster_id_of(state, log) == uuid(1)

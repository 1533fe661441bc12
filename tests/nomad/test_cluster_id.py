"""A server knows its cluster ID before a leader contacts it."""

import random

from swimnomad.nomad.state.cluster_id import cluster_id_of
from swimnomad.nomad.state.commands import SetClusterId, encode_command
from swimnomad.nomad.state.records import ClusterId
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.log import EntryKind, LogEntry, MemoryLog
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.stored import Stored
from tests.nomad.consensus_fakes import apply
from tests.nomad.state.state_support import uuid

OURS = SetClusterId(ClusterId(uuid(1), 5))


def restarted(entries, *marks):
    stored = Stored(2, log=MemoryLog(entries), marks=marks)
    return RaftNode(RaftConfig("a", "10.0.0.1:4647"), random.Random(1), stored)


def test_unapplied_cluster_id_is_read_from_log_only_if_committed() -> None:
    entries = [LogEntry(index, 1, EntryKind.NOOP) for index in range(1, 700)]
    assert cluster_id_of(StateStore(), restarted(entries, Mark("a", 699, 1))) == ""
    entries += [
        LogEntry(700, 1, EntryKind.COMMAND, b"\xff\x00odd"),
        LogEntry(701, 1, EntryKind.COMMAND, encode_command(OURS)),
    ]
    assert cluster_id_of(StateStore(), restarted(entries, Mark("b", 701, 1))) == uuid(1)
    assert cluster_id_of(StateStore(), restarted(entries, Mark("b", 700, 1))) == ""
    assert cluster_id_of(StateStore(), restarted(entries, Mark("b", 701, 2))) == ""
    assert cluster_id_of(StateStore()) == ""


def test_applied_cluster_id_takes_precedence() -> None:
    state = StateStore()
    apply(state, OURS)
    other = SetClusterId(ClusterId(uuid(2), 5))
    node = restarted([LogEntry(1, 1, EntryKind.COMMAND, encode_command(other))], Mark("a", 1, 1))
    assert cluster_id_of(state, node) == uuid(1)

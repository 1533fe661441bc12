"""Snapshot save and restore on live servers, in virtual time."""

import pytest
import trio
from trio.testing import MockClock

from swimnomad.base.values import Value
from swimnomad.errors import OperationError
from swimnomad.nomad.interfaces.raft_api import LeadershipReady, NotWritten
from swimnomad.nomad.server_core.operations import Then
from swimnomad.nomad.state import machine
from swimnomad.protocol.raft.log import EntryKind
from tests.live.raft_clusters import Cluster, Member, cluster


def soon(seconds: float = 5.0) -> float:
    return trio.current_time() + seconds


def others(made: Cluster, leader: Member) -> list[Member]:
    return [member for member in made.members.values() if member is not leader]


async def settled(made: Cluster, texts: list[str]) -> None:
    with trio.fail_after(30):
        while any(member.machine.texts != texts for member in made.members.values()):  # noqa: ASYNC110
            await trio.sleep(0.01)


async def test_restore_reaches_all_servers(
    autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(machine, "PIECE_BYTES", 4)
    async with cluster("abc") as made:
        leader = await made.leader()
        await leader.raft.propose(b"one", soon())
        await leader.raft.propose(b"two", soon())
        saved = await leader.raft.save_snapshot(soon())
        assert (saved.index, saved.term) == (5, leader.raft.node.term)
        assert saved.configuration == leader.raft.configuration
        await leader.raft.propose(b"replaced", soon())
        heard: list[Value] = []
        leader.raft.hub.listen(heard.append)
        await leader.raft.restore_snapshot(saved.data, soon())
        assert leader.machine.texts == ["one", "two"]
        assert LeadershipReady(leader.raft.node.term) in heard
        await leader.raft.propose(b"after", soon())
        await settled(made, ["one", "two", "after"])
        assert "restored user snapshot" in leader.log


async def test_partitioned_server_receives_restored_state(autojump_clock: MockClock) -> None:
    async with cluster(
        "abc", snapshot_interval=1.0, snapshot_threshold=20, trailing_entries=5
    ) as made:
        leader = await made.leader()
        await leader.raft.propose(b"kept", soon())
        saved = await leader.raft.save_snapshot(soon())
        away = others(made, leader)[0]
        await made.isolate(away.name)
        await leader.raft.restore_snapshot(saved.data, soon())
        for number in range(60):
            await leader.raft.propose(b"%d" % number, soon())
        await trio.sleep(3)
        assert leader.raft.status.last_snapshot_index > 30
        made.cut.clear()
        await settled(made, ["kept", *map(str, range(60))])
        assert away.machine.restored


async def test_any_server_can_save_but_only_leader_restores(
    autojump_clock: MockClock,
) -> None:
    async with cluster("abc") as made:
        leader = await made.leader()
        await leader.raft.propose(b"one", soon())
        await settled(made, ["one"])
        follower = others(made, leader)[0]
        with pytest.raises(OperationError, match="No cluster leader"):
            await follower.raft.save_snapshot(soon())
        saved = await follower.raft.save_snapshot(soon(), stale=True)
        assert saved.data == leader.machine.snapshot()
        with pytest.raises(OperationError, match="No cluster leader"):
            await follower.raft.restore_snapshot(saved.data, soon())


async def test_invalid_snapshot_is_rejected_before_any_write(
    autojump_clock: MockClock,
) -> None:
    async with cluster("abc") as made:
        leader = await made.leader()
        last = leader.raft.status.last_log_index
        with pytest.raises(NotWritten, match="no snapshot") as caught:
            await leader.raft.restore_snapshot(b"nonsense", soon())
        assert not caught.value.may_have_happened
        assert leader.raft.status.last_log_index == last


async def test_aborted_restore_changes_nothing(
    autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(machine, "PIECE_BYTES", 1)
    async with cluster("abc", snapshot_interval=1.0, snapshot_threshold=1) as made:
        leader = await made.leader()
        await leader.raft.propose(b"one", soon())
        saved = await leader.raft.save_snapshot(soon())
        await leader.raft.propose(b"two", soon())
        await made.isolate(leader.name)
        with pytest.raises(NotWritten, match="the state was not replaced") as caught:
            await leader.raft.restore_snapshot(saved.data, soon(1))
        assert not caught.value.may_have_happened
        made.cut.clear()
        second = await made.leader()
        await second.raft.propose(b"three", soon())
        await settled(made, ["one", "two", "three"])
        await trio.sleep(5)
        assert all(member.raft.status.last_snapshot_index for member in made.members.values())


async def test_timed_out_restore_does_not_block_snapshots(
    autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(machine, "PIECE_BYTES", 1)
    async with cluster("abc", snapshot_interval=1.0, snapshot_threshold=20) as made:
        leader = await made.leader()
        await leader.raft.propose(b"one", soon())
        saved = await leader.raft.save_snapshot(soon())
        restores = leader.raft.core._restores
        write = restores._write
        pieces = []

        def write_late(kind: EntryKind, data: bytes, seconds: float, then: Then) -> None:
            pieces.append(data)
            is_last = len(pieces) == len(saved.data)
            write(kind, data, 0.0 if is_last else seconds, then)

        monkeypatch.setattr(restores, "_write", write_late)
        with pytest.raises(NotWritten, match="timed out"):
            await leader.raft.restore_snapshot(saved.data, soon())
        monkeypatch.undo()
        for number in range(30):
            await leader.raft.propose(b"%d" % number, soon())
        await trio.sleep(5)
        assert leader.raft.status.last_snapshot_index > 20


async def test_restore_is_aborted_when_caller_is_cancelled(
    autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(machine, "PIECE_BYTES", 1)
    async with cluster("abc") as made:
        leader = await made.leader()
        await leader.raft.propose(b"one", soon())
        saved = await leader.raft.save_snapshot(soon())
        await leader.raft.propose(b"two", soon())
        for name in others(made, leader):
            await made.isolate(name.name)
        with trio.move_on_after(0.1):
            await leader.raft.restore_snapshot(saved.data, soon())
        made.cut.clear()
        second = await made.leader()
        await second.raft.propose(b"three", soon())
        await settled(made, ["one", "two", "three"])
        assert not second.raft.applier.is_restoring

"""Snapshot save and restore requests, and their permissions."""

import msgspec
import pytest

from swimnomad.nomad.api.operators import OperatorSnapshotRestore, OperatorSnapshotSave
from swimnomad.nomad.interfaces.raft_api import SavedSnapshot
from swimnomad.nomad.state.archive import digest_of, pack, unpack
from swimnomad.nomad.state.commands import DeregisterNodes, RegisterNode
from swimnomad.nomad.state.snapshot import read_image
from tests.nomad.consensus_fakes import apply
from tests.nomad.request_support import region
from tests.nomad.state.state_support import node, uuid

SAVE = OperatorSnapshotSave(region="global")
RESTORE = OperatorSnapshotRestore(region="global")


async def test_snapshot_restores_state() -> None:
    found = await region(2)
    apply(found.state, RegisterNode(node(1)))
    saved = await found.ask(SAVE, at=2)
    assert (saved.index, saved.known_leader, saved.digest) == (1, True, digest_of(saved.archive))
    assert [each.id for each in read_image(unpack(saved.archive).state).nodes] == [uuid(1)]
    apply(found.state, DeregisterNodes((uuid(1),)))
    apply(found.state, RegisterNode(node(2)))
    restored = await found.ask(msgspec.structs.replace(RESTORE, archive=saved.archive), at=2)
    assert restored.index > 3
    assert [each.id for each in found.state.nodes()] == [uuid(1)]
    assert [method for *_, method in found.world.calls] == [
        "Operator.SnapshotSave",
        "Operator.SnapshotRestore",
    ]


async def test_stale_snapshot_needs_no_leader() -> None:
    found = await region(2)
    await found.ask(
        msgspec.structs.replace(SAVE, stale=True), at=2
    )  # lets the server confirm that it has caught up
    found.world.kill(found.agents[0])
    found.rafts[1].leader = None
    saved = await found.ask(msgspec.structs.replace(SAVE, stale=True), at=2)
    assert not saved.known_leader
    assert await found.refusal(SAVE, at=2) == "No cluster leader"


async def test_invalid_snapshot_leaves_state_unchanged() -> None:
    found = await region()
    apply(found.state, RegisterNode(node(1)))
    before = found.state.snapshot()
    damaged = pack(SavedSnapshot(1, 1, (), before[:-1]), 0.0)
    for archive, words in (
        (b"hello", "failed to restore from snapshot: not a snapshot"),
        (damaged, "checksum mismatch"),
    ):
        request = msgspec.structs.replace(RESTORE, archive=archive)
        assert words in await found.refusal(request)
    assert found.state.snapshot() == before


@pytest.mark.parametrize("request_", [SAVE, RESTORE])
async def test_snapshots_require_management_token(request_: OperatorSnapshotSave) -> None:
    found = await region(enforced=True, acl_enabled=True)
    assert await found.refusal(request_) == "Permission denied"

"""Snapshot save and restore over RPC on loopback, in the wire format of HashiCorp's servers."""

import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
import trio

from swimnomad.errors import OperationError
from swimnomad.live.rpc import snapshots
from swimnomad.live.rpc.limits import RpcLimits
from swimnomad.live.rpc.pool import Pool
from swimnomad.live.rpc.remote import PoolRemote
from swimnomad.live.rpc.service import TransferHandler
from swimnomad.live.rpc.snapshots import SnapshotMethods
from swimnomad.live.rpc.streaming import StreamFailure, encode_wrapper
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.api.operators import (
    OperatorSnapshotRestore,
    OperatorSnapshotSave,
    SnapshotRestored,
    SnapshotSaved,
)
from swimnomad.nomad.interfaces.failures import RequestFailed, permission_denied, token_not_found
from swimnomad.nomad.state.archive import digest_of
from tests.agent_world import transfer_pair
from tests.live.rpc.rpc_support import PATIENCE, FakeService, RecordingLog, listening

ARCHIVE = random.Random("archive").randbytes(3_000_000)
SAVE = OperatorSnapshotSave(region="global", token="s3cret", stale=True)
RESTORE = OperatorSnapshotRestore(region="global", token="s3cret", archive=ARCHIVE)


class BackupAgent(FakeService):
    """A fake agent that serves a backup."""

    def __init__(self, failure: OperationError | None = None) -> None:
        super().__init__()
        self.failure = failure
        self.digest = digest_of(ARCHIVE)
        self.asked: list[Request[object]] = []

    def transfer(self, method: str) -> TransferHandler | None:
        return SnapshotMethods(self.ask).handler(method)

    async def ask(self, request: Request[object]) -> object:
        self.asked.append(request)
        if self.failure is not None:
            raise self.failure
        about = {"index": 9, "last_contact": 0.5, "known_leader": True}
        if isinstance(request, OperatorSnapshotSave):
            return SnapshotSaved(archive=ARCHIVE, digest=self.digest, **about)
        return SnapshotRestored(**about)


@asynccontextmanager
async def remote_of(
    keeper: BackupAgent, limits: RpcLimits | None = None
) -> AsyncIterator[tuple[PoolRemote, object]]:
    """Return an RPC client for a server."""
    with trio.fail_after(PATIENCE):
        async with listening(keeper, limits) as address, trio.open_nursery() as nursery:
            pool = Pool()
            await nursery.start(pool.run)
            yield PoolRemote(pool), address
            nursery.cancel_scope.cancel()


async def refusal(keeper: BackupAgent, request: Request[object], **limits: int) -> OperationError:
    async with remote_of(keeper, RpcLimits(**limits)) as (remote, address):
        try:
            await remote.ask(address, "global", request)
        except OperationError as error:
            return error
    raise AssertionError


async def test_backup_is_downloaded_and_uploaded_intact() -> None:
    keeper = BackupAgent()
    async with remote_of(keeper) as (remote, address):
        saved = await remote.ask(address, "global", SAVE)
        restored = await remote.ask(address, "global", RESTORE)
    assert (saved.archive, saved.digest) == (ARCHIVE, keeper.digest)
    for reply in (saved, restored):
        assert (reply.index, reply.last_contact, reply.known_leader) == (9, 0.5, True)
    assert keeper.asked == [SAVE, RESTORE]
    assert repr(saved) == "SnapshotSaved(3000000 bytes)"
    assert repr(RESTORE) == "OperatorSnapshotRestore(3000000 bytes)"


@pytest.mark.parametrize("request_", [SAVE, RESTORE])
async def test_rejection_keeps_its_status_code(request_: Request[object]) -> None:
    for failure, status, text in (
        (RequestFailed("No cluster leader"), 500, "No cluster leader"),
        (RequestFailed("too much", status=413), 413, "too much"),
        (permission_denied(), 403, "Permission denied"),
        (token_not_found(), 403, "ACL token not found"),
    ):
        error = await refusal(BackupAgent(failure), request_)
        assert isinstance(error, RequestFailed)
        assert (error.status, str(error)) == (status, text)
        assert not error.may_have_happened


async def test_corrupt_backup_is_rejected() -> None:
    keeper = BackupAgent()
    keeper.digest = digest_of(b"another one")
    assert "its checksum does not match" in str(await refusal(keeper, SAVE))


async def test_unbounded_upload_is_rejected_early(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(snapshots, "ARCHIVE_BYTES_MAX", 1_000_000)
    keeper = BackupAgent()
    error = await refusal(keeper, RESTORE)
    assert str(error) == "a snapshot must not exceed 1000000 bytes"
    assert "larger than 1000000 bytes" in str(await refusal(keeper, SAVE))
    assert keeper.asked == [SAVE]


async def test_uploads_count_towards_partial_request_limit() -> None:
    error = await refusal(BackupAgent(), RESTORE, unfinished_bytes_max=1_000_000)
    assert error.may_have_happened


async def test_interrupted_upload_restores_nothing() -> None:
    keeper = BackupAgent()
    restore = keeper.transfer("Operator.SnapshotRestore")
    assert restore is not None
    for last in (b"", encode_wrapper(StreamFailure(None, "unexpected EOF")), b"\x07"):
        near, far = transfer_pair()
        replies = []
        async with trio.open_nursery() as nursery:
            nursery.start_soon(restore, b"\x80", far, None)
            if last:
                await near.send(last)
            else:
                near.sender.close()
            replies.append(await near.receive())
        assert b"\xa8ErrorMsg" in replies[0]
        assert b"\xa8ErrorMsg\xa0" not in replies[0]
    assert not keeper.asked


async def test_internal_error_ends_the_call_and_is_logged() -> None:
    log = RecordingLog()
    keeper = BackupAgent(ValueError("a mistake"))  # type: ignore[arg-type]
    with trio.fail_after(PATIENCE):
        async with listening(keeper, log=log) as address, trio.open_nursery() as nursery:
            pool = Pool()
            await nursery.start(pool.run)
            with pytest.raises(OperationError, match="EOF"):
                await PoolRemote(pool).ask(address, "global", SAVE)
            nursery.cancel_scope.cancel()
    assert "RPC method raised" in log.messages

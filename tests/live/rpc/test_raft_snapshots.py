"""Snapshot transfer over Raft connections: success, rejection, storage errors and timeouts."""

from collections.abc import AsyncGenerator, Callable

import trio
from trio.testing import MockClock

from swimnomad.protocol.raft.inputs import (
    Failure,
    ReplyReceived,
    SnapshotNotReceived,
    SnapshotReceived,
    Ticket,
)
from swimnomad.protocol.raft.log import Snapshot
from swimnomad.protocol.raft.messages import InstallSnapshot, InstallSnapshotReply
from swimnomad.protocol.raft.servers import Configuration, Server
from tests.live.rpc.raft_pair import VOTE, A, B, world

SIZE = 700_000
SNAPSHOT = InstallSnapshot(2, A, Snapshot(9, 2, Configuration((Server(A, A),)), 1, SIZE))
CONTENTS = bytes(number % 251 for number in range(SIZE))


class Sink:
    def __init__(self, fails_at: int | None = None) -> None:
        self.data = bytearray()
        self._fails_at = fails_at

    async def write(self, data: bytes) -> None:
        self.data += data
        if self._fails_at is not None and len(self.data) > self._fails_at:
            raise OSError(28, "No space left on device")
        await trio.lowlevel.checkpoint()


def contents_of(data: bytes) -> Callable[[], AsyncGenerator[bytes]]:
    async def pieces() -> AsyncGenerator[bytes]:
        for start in range(0, len(data), 50_000):
            await trio.lowlevel.checkpoint()
            yield data[start : start + 50_000]

    return pieces


async def test_snapshot_data_follows_its_request() -> None:
    async with world() as made:
        made.transport.send(B, SNAPSHOT, 1, contents_of(CONTENTS))
        (item,) = await made.other_inbox.until(1)
        assert item.request == SNAPSHOT
        sink = Sink()
        made.other.receive(item.ticket, sink)
        assert (await made.other_inbox.until(2))[1] == SnapshotReceived(item.ticket)
        assert bytes(sink.data) == CONTENTS
        made.other.answer(item.ticket, InstallSnapshotReply(2, True))
        assert await made.inbox.until(1) == [ReplyReceived(1, InstallSnapshotReply(2, True))]
        assert made.other.unanswered_bytes == 0
        made.send(VOTE, 2)  # over the same connection
        await made.other_inbox.until(3)
        assert len(made.connections) == 1


async def test_unwanted_snapshot_is_read_and_discarded() -> None:
    async with world() as made:
        made.transport.send(B, SNAPSHOT, 1, contents_of(CONTENTS))
        (item,) = await made.other_inbox.until(1)
        made.other.answer(item.ticket, InstallSnapshotReply(3, False))
        assert await made.inbox.until(1) == [ReplyReceived(1, InstallSnapshotReply(3, False))]
        assert len(made.other_inbox.items) == 1


async def test_snapshot_storage_failure_is_reported_and_connection_stays_open() -> None:
    async with world() as made:
        made.transport.send(B, SNAPSHOT, 1, contents_of(CONTENTS))
        (item,) = await made.other_inbox.until(1)
        made.other.receive(item.ticket, Sink(fails_at=100_000))
        failed = (await made.other_inbox.until(2))[1]
        assert isinstance(failed, SnapshotNotReceived)
        assert "No space left" in failed.reason
        made.other.answer(item.ticket, InstallSnapshotReply(2, False))
        assert await made.inbox.until(1) == [ReplyReceived(1, InstallSnapshotReply(2, False))]


async def test_interrupted_snapshot_is_reported_on_both_sides() -> None:
    async with world() as made:

        async def pieces() -> AsyncGenerator[bytes]:
            await trio.lowlevel.checkpoint()
            yield CONTENTS[:100_000]
            raise OSError(5, "Input/output error")

        made.transport.send(B, SNAPSHOT, 1, pieces)
        (item,) = await made.other_inbox.until(1)
        made.other.receive(item.ticket, Sink())
        (failed,) = await made.inbox.until(1)
        assert failed.failure is Failure.LOST
        assert "cannot read the snapshot" in failed.reason
        assert isinstance((await made.other_inbox.until(2))[1], SnapshotNotReceived)


async def test_reading_snapshot_after_disconnect_fails() -> None:
    async with world() as made:
        made.other.receive(Ticket(77), Sink())
        (failed,) = made.other_inbox.items
        assert isinstance(failed, SnapshotNotReceived)


async def test_snapshot_transfer_may_exceed_call_timeout(autojump_clock: MockClock) -> None:
    async with world() as made:

        async def slowly() -> AsyncGenerator[bytes]:
            for start in range(0, SIZE, 50_000):
                await trio.sleep(1.5)
                yield CONTENTS[start : start + 50_000]

        made.transport.send(B, SNAPSHOT, 1, slowly)
        (item,) = await made.other_inbox.until(1)
        made.other.receive(item.ticket, Sink())
        await trio.sleep(25)
        assert made.other_inbox.items[1] == SnapshotReceived(item.ticket)

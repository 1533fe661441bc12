"""A sending and a receiving Raft transport, connected in memory."""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

import trio
from trio.testing import memory_stream_pair

from swimnomad.base.names import Address
from swimnomad.live.rpc.raft.connections import RaftLimits
from swimnomad.live.rpc.raft.transport import RaftTransport
from swimnomad.protocol.raft.inputs import RequestReceived
from swimnomad.protocol.raft.log import LogEntry
from swimnomad.protocol.raft.messages import AppendEntries, AppendEntriesReply, RequestVote
from tests.live.rpc.rpc_support import PATIENCE, RecordingLog

A, B = "127.0.0.1:4647", "127.0.0.2:4647"
HERE = Address("127.0.0.1", 50_000)
HEARTBEAT = AppendEntries(2, A)
QUESTION = AppendEntries(2, A, 1, 1, ())
ENTRY = AppendEntries(2, A, 1, 1, (LogEntry(2, 2, data=b"x" * 1000),))
VOTE = RequestVote(2, A, 1, 1)
YES = AppendEntriesReply(2, 1, True)


class Inbox:
    """Records inputs; `until` waits for them."""

    def __init__(self) -> None:
        self.items: list[Any] = []
        self.sizes: list[int] = []
        self._changed = trio.Event()

    async def put(self, incoming: Any, size: int = 0) -> None:
        self.sizes.append(size)
        self.post(incoming)
        await trio.lowlevel.checkpoint()

    def post(self, incoming: Any) -> None:
        self.items.append(incoming)
        self._changed.set()
        self._changed = trio.Event()

    async def until(self, count: int) -> list[Any]:
        with trio.fail_after(PATIENCE):
            while len(self.items) < count:
                await self._changed.wait()
        return self.items

    def requests(self) -> list[RequestReceived]:
        return [item for item in self.items if isinstance(item, RequestReceived)]


class World:
    """A sending and a receiving transport, connected in memory."""

    def __init__(self, nursery: trio.Nursery, **limits: Any) -> None:
        self.nursery = nursery
        self.inbox, self.other_inbox = Inbox(), Inbox()
        self.log = RecordingLog()
        self.connections: list[trio.abc.Stream] = []
        self.first_bytes: list[bytes] = []
        self.behaviour: Callable[[trio.abc.Stream], Awaitable[None]] | None = None
        self.is_refusing = False
        bounds = RaftLimits(**limits)
        self.transport = RaftTransport(self.inbox, limits=bounds, dial=self.dial)
        self.other = RaftTransport(self.other_inbox, limits=bounds, log=self.log)

    async def dial(self, to: Address) -> trio.abc.Stream:
        await trio.lowlevel.checkpoint()
        if self.is_refusing:
            raise ConnectionRefusedError(111, "refused")
        ours, theirs = memory_stream_pair()
        self.connections.append(ours)
        self.nursery.start_soon(self._serve, theirs)
        return ours

    async def _serve(self, stream: trio.abc.Stream) -> None:
        self.first_bytes.append(bytes(await stream.receive_some(1)))
        serve = self.behaviour or self._serve_other
        await serve(stream)
        await trio.aclose_forcefully(stream)

    async def _serve_other(self, stream: trio.abc.Stream) -> None:
        await self.other.serve(stream, HERE)

    def send(self, request: Any, number: int = 1, to: str = B) -> None:
        self.transport.send(to, request, number)


@asynccontextmanager
async def world(**limits: Any) -> AsyncIterator[World]:
    async with trio.open_nursery() as nursery:
        made = World(nursery, **limits)
        await nursery.start(made.transport.run)
        yield made
        nursery.cancel_scope.cancel()

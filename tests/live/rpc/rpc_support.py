"""Both ends of RPC connections, in memory and on loopback."""

import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import NamedTuple

import trio
from trio.testing import memory_stream_pair

from swimnomad.base.names import Address
from swimnomad.live.rpc.calls import EMPTY, ClientCalls
from swimnomad.live.rpc.failures import BadArguments, RpcFailed, unknown_method
from swimnomad.live.rpc.limits import RpcLimits
from swimnomad.live.rpc.listener import Acceptor, serve_rpc
from swimnomad.live.rpc.mux import MuxSession
from swimnomad.live.rpc.service import Peer, StreamingHandler, StreamWriter, TransferHandler
from swimnomad.live.rpc.serving import RpcServer
from swimnomad.live.rpc.yamux.frames import (
    ACK,
    DATA,
    FIN,
    PING,
    RST,
    SYN,
    WINDOW_UPDATE,
    pack_header,
)
from swimnomad.live.rpc.yamux.session import YamuxRole

PATIENCE = 20.0
"""Timeout in wall-clock seconds."""
LOCAL = Address("127.0.0.1", 4647)
REMOTE = Address("127.0.0.9", 50_000)


class Line(NamedTuple):
    """A log line."""

    level: str
    message: str
    pairs: dict[str, object]


class RecordingLog:
    """Records log lines."""

    def __init__(self) -> None:
        self.lines: list[Line] = []

    def __call__(self, level: str, message: str, **pairs: object) -> None:
        self.lines.append(Line(level, message, pairs))

    @property
    def messages(self) -> list[str]:
        return [line.message for line in self.lines]


class FakeService:
    """A service with a few methods that records the outcome of each call."""

    def __init__(self) -> None:
        self.calls: list[tuple[str, bytes, Peer]] = []
        self.cancelled: list[str] = []
        self.waiting = 0
        self.gate = trio.Event()
        self.streaming_peers: list[Peer] = []
        self.changed = trio.Event()

    async def answer(self, method: str, arguments: bytes, peer: Peer) -> bytes:
        self.calls.append((method, arguments, peer))
        match method:
            case "Status.Ping":
                return EMPTY
            case "Status.Echo":
                return arguments
            case "Status.Leader":
                return b"\xaf127.0.61.2:4647"
            case "Status.Fail":
                raise RpcFailed("No cluster leader")
            case "Status.Odd":
                raise RpcFailed("half of it was done")
            case "Status.Coded":
                raise RpcFailed("RPC Error:: 404,No path to node")
            case "Status.Bad":
                raise BadArguments("wrong")
            case "Status.Crash":
                raise ValueError("a mistake of ours")
            case "Status.Wait":
                await self._wait(method)
                return EMPTY
            case _:
                raise unknown_method(method, {"Status", "Agent"})

    async def _wait(self, what: str) -> None:
        self.waiting += 1
        self._change()
        try:
            await self.gate.wait()
        except trio.Cancelled:
            self.cancelled.append(what)
            raise
        finally:
            self.waiting -= 1
            self._change()

    def _change(self) -> None:
        self.changed.set()
        self.changed = trio.Event()

    async def until_waiting(self, count: int) -> None:
        """Wait until `count` calls are blocked at the gate."""
        while self.waiting != count:
            await self.changed.wait()

    def streaming(self, method: str) -> StreamingHandler | None:
        return {
            "Agent.Monitor": self._three,
            "Agent.Flood": self._flood,
            "Agent.Refuse": self._refuse,
            "Agent.Crash": self._crash,
            "Agent.Wait": self._stream_waiting,
        }.get(method)

    def transfer(self, method: str) -> TransferHandler | None:
        return None

    async def _three(self, request: bytes, writer: StreamWriter, peer: Peer) -> None:
        self.streaming_peers.append(peer)
        await writer.send(b"{}")
        await writer.send(None)
        await writer.send(request)

    async def _flood(self, request: bytes, writer: StreamWriter, peer: Peer) -> None:
        self.waiting += 1
        try:
            while True:
                await writer.send(b"x" * 50_000)
        except trio.Cancelled:
            self.cancelled.append("flood")
            raise
        except trio.BrokenResourceError:
            self.cancelled.append("flood stalled")
            raise
        finally:
            self.waiting -= 1
            self._change()

    async def _refuse(self, request: bytes, writer: StreamWriter, peer: Peer) -> None:
        raise RpcFailed("Unknown log level", code=400)

    async def _crash(self, request: bytes, writer: StreamWriter, peer: Peer) -> None:
        raise ValueError("a mistake of ours")

    async def _stream_waiting(self, request: bytes, writer: StreamWriter, peer: Peer) -> None:
        await self._wait("stream")


class ChoppingStream(trio.abc.Stream):
    """Forwards bytes in chunks of random size."""

    def __init__(self, inner: trio.abc.Stream, rng: random.Random, most: int = 40) -> None:
        self._inner = inner
        self._rng = rng
        self._most = most
        self.sends = 0

    async def receive_some(self, max_bytes: int | None = None) -> bytes | bytearray:
        return await self._inner.receive_some(self._rng.randint(1, self._most))

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        self.sends += 1
        await self._inner.send_all(data)

    async def wait_send_all_might_not_block(self) -> None:
        await self._inner.wait_send_all_might_not_block()

    async def aclose(self) -> None:
        await self._inner.aclose()


class Sessions(NamedTuple):
    """Both sides of one session."""

    dialler: MuxSession
    acceptor: MuxSession


@asynccontextmanager
async def session_pair(
    limits: RpcLimits | None = None,
    pair: tuple[trio.abc.Stream, trio.abc.Stream] | None = None,
) -> AsyncIterator[Sessions]:
    """Open an in-memory session. Both sides must finish on their own after the block."""
    one, two = memory_stream_pair() if pair is None else pair
    sessions = Sessions(
        MuxSession(one, YamuxRole.DIALLER, limits), MuxSession(two, YamuxRole.ACCEPTOR, limits)
    )
    async with trio.open_nursery() as nursery:
        await nursery.start(sessions.dialler.run)
        await nursery.start(sessions.acceptor.run)
        yield sessions
        sessions.dialler.end()
        sessions.acceptor.end()


class RawClient:
    """An in-memory client that sends raw bytes to an acceptor."""

    def __init__(self, stream: trio.abc.Stream, acceptor: Acceptor) -> None:
        self.stream = stream
        self.acceptor = acceptor

    async def send(self, *parts: bytes) -> None:
        await self.stream.send_all(b"".join(parts))

    async def take(self, size: int) -> bytes:
        """Read exactly `count` bytes."""
        data = b""
        while len(data) < size:
            piece = await self.stream.receive_some(size - len(data))
            assert piece, f"the end after {data!r}"
            data += piece
        return data

    async def rest(self) -> bytes:
        """Read until the peer closes the connection."""
        data = b""
        try:
            while piece := await self.stream.receive_some():
                data += piece
        except trio.BrokenResourceError:
            pass
        return data


class AcceptorHarness:
    """An acceptor and a nursery for serving in-memory connections."""

    def __init__(self, acceptor: Acceptor, nursery: trio.Nursery) -> None:
        self.acceptor = acceptor
        self._nursery = nursery

    def visit(
        self,
        remote: Address = REMOTE,
        pair: tuple[trio.abc.Stream, trio.abc.Stream] | None = None,
    ) -> RawClient:
        """Open a connection."""
        theirs, ours = memory_stream_pair() if pair is None else pair
        assert self.acceptor.admits(remote)
        self.acceptor.enter(remote)
        self._nursery.start_soon(self.acceptor.serve, ours, remote, LOCAL)
        return RawClient(theirs, self.acceptor)


@asynccontextmanager
async def acceptor_harness(acceptor: Acceptor) -> AsyncIterator[AcceptorHarness]:
    """An in-memory acceptor."""
    async with trio.open_nursery() as nursery:
        yield AcceptorHarness(acceptor, nursery)
        nursery.cancel_scope.cancel()


def plain_acceptor(
    service: FakeService, log: RecordingLog | None = None, limits: RpcLimits | None = None
) -> Acceptor:
    """An acceptor without TLS or Raft."""
    return Acceptor(RpcServer(service, limits, RecordingLog() if log is None else log))


@asynccontextmanager
async def listening(
    service: FakeService, limits: RpcLimits | None = None, log: RecordingLog | None = None
) -> AsyncIterator[Address]:
    """A loopback listener."""
    with trio.fail_after(PATIENCE):
        async with trio.open_nursery() as nursery:
            log = RecordingLog() if log is None else log

            async def start(task_status: trio.TaskStatus[Address]) -> None:
                await serve_rpc(
                    Address("127.0.0.1", 0), service, limits, log=log, task_status=task_status
                )

            yield await nursery.start(start)
            nursery.cancel_scope.cancel()


def request_bytes(method: str, sequence: int = 1, arguments: bytes = EMPTY) -> bytes:
    """Return an encoded request."""
    return ClientCalls().request(sequence, method, arguments)


def response_bytes(method: str, sequence: int = 1, body: bytes = EMPTY, error: str = "") -> bytes:
    """Return an encoded response."""
    data = error.encode()
    text = bytes((0xA0 + len(data),)) if len(data) < 32 else b"\xda" + len(data).to_bytes(2, "big")
    name = method.encode()
    return b"".join(
        (
            b"\x83\xa5Error",
            text + data,
            b"\xa3Seq",
            bytes((sequence,)),
            b"\xadServiceMethod",
            bytes((0xA0 + len(name),)) + name,
            body,
        )
    )


def syn(stream: int = 1) -> bytes:
    """Return a frame that opens a stream."""
    return pack_header(0, WINDOW_UPDATE, SYN, stream, 0)


def ack(stream: int = 1) -> bytes:
    """Return a frame that accepts a stream."""
    return pack_header(0, WINDOW_UPDATE, ACK, stream, 0)


def fin(stream: int = 1) -> bytes:
    """Return a frame that half-closes a stream."""
    return pack_header(0, WINDOW_UPDATE, FIN, stream, 0)


def rst(stream: int = 1) -> bytes:
    """Return a frame that resets a stream."""
    return pack_header(0, WINDOW_UPDATE, RST, stream, 0)


def ping(value: int, flags: int = SYN) -> bytes:
    """Return a keepalive ping or its reply."""
    return pack_header(0, PING, flags, 0, value)


def data(payload: bytes, stream: int = 1, flags: int = 0) -> bytes:
    """Return a data frame."""
    return pack_header(0, DATA, flags, stream, len(payload)) + payload

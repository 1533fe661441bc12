"""Sending typed requests as RPC calls through a pool."""

import inspect
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from swimnomad.base.names import Address
from swimnomad.live.rpc.failures import RpcFailed
from swimnomad.live.rpc.pool import Pool
from swimnomad.live.rpc.remote import Caller, PoolRemote
from swimnomad.nomad.api.agents import AgentMonitor
from swimnomad.nomad.api.status import RegionList, StatusLeader
from swimnomad.nomad.interfaces.remote import RemoteStreamFailed

THERE = Address("127.0.0.9", 4647)


class FakePool:
    """Returns the same reply to every call."""

    def __init__(self, body: bytes = b"\xc0", error: RpcFailed | None = None) -> None:
        self.body, self.error = body, error
        self.pieces: list[bytes | RpcFailed | None] = []
        self.asked: list[tuple[Address, str, str, bytes]] = []

    async def call(
        self,
        to: Address,
        region: str,
        method: str,
        arguments: bytes,
        *,
        timeout: float | None = None,
    ) -> bytes:
        self.asked.append((to, region, method, arguments))
        if self.error is not None:
            raise self.error
        return self.body

    @asynccontextmanager
    async def stream(
        self, to: Address, region: str, method: str, request: bytes
    ) -> AsyncIterator[AsyncIterator[bytes | None]]:
        self.asked.append((to, region, method, request))
        if self.error is not None:
            raise self.error
        yield self._pieces()

    async def _pieces(self) -> AsyncIterator[bytes | None]:
        for piece in self.pieces:
            if isinstance(piece, RpcFailed):
                raise piece
            yield piece


@pytest.mark.parametrize("method", [name for name in vars(Caller) if not name.startswith("_")])
def test_pool_implements_the_caller_protocol(method: str) -> None:
    wanted, found = getattr(Caller, method), getattr(Pool, method)
    assert inspect.iscoroutinefunction(found) == inspect.iscoroutinefunction(wanted)
    parameters = inspect.signature(wanted).parameters
    # Binding fails if the pool lacks one of these parameters or requires another.
    bound = inspect.signature(found).bind(**parameters)
    assert list(bound.arguments) == list(parameters)


async def test_request_is_encoded_as_rpc_call() -> None:
    pool = FakePool(b"\x92\xa2eu\xa6global")
    assert await PoolRemote(pool).ask(THERE, "eu", RegionList(region="eu")) == ("eu", "global")
    ((to, region, method, arguments),) = pool.asked
    assert (to, region, method) == (THERE, "eu", "Region.List")
    assert b"\xa6Region\xa2eu" in arguments


async def test_server_error_is_propagated() -> None:
    error = RpcFailed("rpc error: No cluster leader")
    with pytest.raises(RpcFailed) as caught:
        await PoolRemote(FakePool(error=error)).ask(THERE, "eu", StatusLeader())
    assert caught.value is error


async def test_wrong_reply_type_fails_the_call() -> None:
    with pytest.raises(RpcFailed) as caught:
        await PoolRemote(FakePool(b"\x07")).ask(THERE, "eu", StatusLeader())
    assert str(caught.value) == (
        "rpc error: 127.0.0.9:4647 sent a malformed reply to Status.Leader: expected text"
    )
    assert caught.value.may_have_happened


async def test_stream_yields_chunks() -> None:
    pool = FakePool()
    pool.pieces = [b"{}", None, b"x"]
    async with PoolRemote(pool).stream(THERE, "eu", AgentMonitor(level="debug")) as pieces:
        assert [piece async for piece in pieces] == pool.pieces
    ((_, _, method, request),) = pool.asked
    assert method == "Agent.Monitor"
    assert b"\xa8LogLevel\xa5debug" in request


async def test_failure_to_open_stream_has_status_code() -> None:
    for error, code in (
        (RpcFailed("rpc error: failed to get conn: x"), 500),
        (RpcFailed("RPC Error:: 404,No path to node"), 404),
    ):
        with pytest.raises(RemoteStreamFailed) as caught:
            async with PoolRemote(FakePool(error=error)).stream(THERE, "eu", AgentMonitor()):
                raise AssertionError
        assert (caught.value.code, str(caught.value)) == (code, error.text)


async def test_stream_error_keeps_its_status_code() -> None:
    for error in (RpcFailed("ACL token not found"), RpcFailed("Permission denied", code=403)):
        pool = FakePool()
        pool.pieces = [b"{}", error]
        async with PoolRemote(pool).stream(THERE, "eu", AgentMonitor()) as pieces:
            assert await anext(pieces) == b"{}"
            with pytest.raises(RemoteStreamFailed) as caught:
                await anext(pieces)
        assert (caught.value.code, str(caught.value)) == (error.code, error.text)


async def test_consumer_exception_is_not_treated_as_stream_error() -> None:
    error = RpcFailed("the reader is gone")
    with pytest.raises(RpcFailed) as caught:
        async with PoolRemote(FakePool()).stream(THERE, "eu", AgentMonitor()):
            raise error
    assert caught.value is error

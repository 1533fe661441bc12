"""Other agents, asked over RPC: `nomad.remote.Remote` made of a pool and the table of methods."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, aclosing, asynccontextmanager
from functools import partial
from typing import Final, Protocol, TypeVar, cast

from swimnomad.base.names import Address
from swimnomad.live.rpc.failures import RpcFailed
from swimnomad.live.rpc.methods import decode_reply, encode_request
from swimnomad.live.rpc.service import FileTransfer
from swimnomad.live.rpc.snapshots import ask_about_snapshot
from swimnomad.live.runtime.timeslices import offload
from swimnomad.nomad.api.events import Streamed
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.api.operators import OperatorSnapshotRestore, OperatorSnapshotSave
from swimnomad.nomad.interfaces.remote import Pieces, RemoteStreamFailed

Reply = TypeVar("Reply")

_NO_METHOD: Final = "NoSuchMethod"
_NO_ARGUMENTS: Final = b"\x80"
"""An empty map."""


class Caller(Protocol):
    """What is needed of a pool of connections."""

    async def call(
        self,
        to: Address,
        region: str,
        method: str,
        arguments: bytes,
        *,
        timeout: float | None = None,
    ) -> bytes:
        """One call; the reply as one object. Raises `RpcFailed`."""

    def stream(
        self, to: Address, region: str, method: str, request: bytes
    ) -> AbstractAsyncContextManager[AsyncIterator[bytes | None]]:
        """One streaming call; entry and pieces raise `RpcFailed`."""

    def transfer(
        self, to: Address, region: str, method: str, request: bytes
    ) -> AbstractAsyncContextManager[FileTransfer]:
        """One call that moves a file; entry raises `RpcFailed`."""


class PoolRemote:
    """Requests as calls through a pool."""

    def __init__(self, pool: Caller) -> None:
        self._pool = pool

    async def ask(self, server: Address, region: str, request: Request[Reply]) -> Reply:
        """Ask one server; see `nomad.remote.Remote.ask`.

        There is no deadline: some requests take long on purpose, and a peer that is gone is
        noticed by the pool.

        Raises:
            RpcFailed: No answer, or a refusal.
        """
        if isinstance(request, OperatorSnapshotSave | OperatorSnapshotRestore):
            opening = partial(self._pool.transfer, server, region)
            return cast(Reply, await ask_about_snapshot(opening, request))
        name, arguments = await offload(partial(encode_request, request), request)
        body = await self._pool.call(server, region, name, arguments)
        return await decode_reply(request, body, server)

    async def offers(self, server: Address, region: str, service: str) -> bool:
        """Whether a server has any methods of a service.

        Servers tell an unknown method from an unknown service when they refuse a call.

        Raises:
            RpcFailed: No answer.
        """
        method = f"{service}.{_NO_METHOD}"
        try:
            await self._pool.call(server, region, method, _NO_ARGUMENTS)
        except RpcFailed as error:
            if str(error).endswith(f"rpc: can't find service {method}"):
                return False
            if not str(error).endswith(f"rpc: can't find method {method}"):
                raise
        return True

    @asynccontextmanager
    async def stream(
        self, server: Address, region: str, request: Streamed
    ) -> AsyncIterator[Pieces]:
        """A streaming call to one server; see `nomad.remote.Remote.stream`.

        Raises:
            StreamFailed: From the entry or the pieces.
        """
        async with stream_log(partial(self._pool.stream, server, region), request) as pieces:
            yield pieces


@asynccontextmanager
async def stream_log(
    open_stream: Callable[[str, bytes], AbstractAsyncContextManager[AsyncIterator[bytes | None]]],
    request: Streamed,
) -> AsyncIterator[Pieces]:
    """The log that a streaming call brings; `open_stream` takes its method and its request.

    Raises:
        StreamFailed: From the entry or the pieces.
    """
    method, body = encode_request(request)
    is_open = False
    try:
        async with open_stream(method, body) as pieces:
            is_open = True
            async with aclosing(_pieces(pieces)) as checked:
                yield checked
    except RpcFailed as error:
        if is_open:
            raise  # from the block: not ours
        raise _as_stream_failure(error, 500) from None


async def _pieces(pieces: AsyncIterator[bytes | None]) -> AsyncGenerator[bytes | None, None]:
    try:
        async for piece in pieces:
            yield piece
    except RpcFailed as error:
        raise _as_stream_failure(error, None) from None


def _as_stream_failure(error: RpcFailed, code: int | None) -> RemoteStreamFailed:
    """The failure with its own number if it has one, else with `code`."""
    if error.code is not None:
        code = error.code
    return RemoteStreamFailed(str(error), code=code, may_have_happened=error.may_have_happened)

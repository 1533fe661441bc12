"""The `Remote` implementation that calls other agents through an RPC connection pool."""

from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, aclosing, asynccontextmanager
from functools import partial
from typing import Final, Protocol, cast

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

_NO_METHOD: Final = "NoSuchMethod"
_NO_ARGUMENTS: Final = b"\x80"
"""An empty map."""


class Caller(Protocol):
    """The connection pool interface that `PoolRemote` needs."""

    async def call(
        self,
        to: Address,
        region: str,
        method: str,
        arguments: bytes,
        *,
        timeout: float | None = None,
    ) -> bytes:
        """Make a call and return the encoded reply, or raise `RpcFailed`."""

    def stream(
        self, to: Address, region: str, method: str, request: bytes
    ) -> AbstractAsyncContextManager[AsyncIterator[bytes | None]]:
        """Make a streaming call; opening or reading may raise `RpcFailed`."""

    def transfer(
        self, to: Address, region: str, method: str, request: bytes
    ) -> AbstractAsyncContextManager[FileTransfer]:
        """Make a file transfer call; opening it may raise `RpcFailed`."""


class PoolRemote:
    """A `Remote` that sends requests as RPC calls through a pool."""

    def __init__(self, pool: Caller) -> None:
        self._pool = pool

    async def ask[Reply](self, server: Address, region: str, request: Request[Reply]) -> Reply:
        """Send a request to one server; see `Remote.ask`.

        There is no deadline: blocking queries are slow by design, and the pool detects dead peers.

        Raises:
            RpcFailed: The server was unreachable or returned an error.
        """
        if isinstance(request, OperatorSnapshotSave | OperatorSnapshotRestore):
            opening = partial(self._pool.transfer, server, region)
            return cast(Reply, await ask_about_snapshot(opening, request))
        name, arguments = await offload(partial(encode_request, request), request)
        body = await self._pool.call(server, region, name, arguments)
        return await decode_reply(request, body, server)

    async def offers(self, server: Address, region: str, service: str) -> bool:
        """Return whether a server implements an RPC service.

        This calls a nonexistent method: the error for an unknown service is different.

        Raises:
            RpcFailed: The server was unreachable.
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
        """Make a streaming call to one server; see `Remote.stream`.

        Raises:
            RemoteStreamFailed: Opening or reading the stream failed.
        """
        async with stream_log(partial(self._pool.stream, server, region), request) as pieces:
            yield pieces


@asynccontextmanager
async def stream_log(
    open_stream: Callable[[str, bytes], AbstractAsyncContextManager[AsyncIterator[bytes | None]]],
    request: Streamed,
) -> AsyncIterator[Pieces]:
    """Stream logs or events, using `open_stream(method, request)` to make the call.

    Raises:
        RemoteStreamFailed: Opening or reading the stream failed.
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
            raise  # raised by the caller's block
        raise _as_stream_failure(error, 500) from None


async def _pieces(pieces: AsyncIterator[bytes | None]) -> AsyncGenerator[bytes | None]:
    try:
        async for piece in pieces:
            yield piece
    except RpcFailed as error:
        raise _as_stream_failure(error, None) from None


def _as_stream_failure(error: RpcFailed, code: int | None) -> RemoteStreamFailed:
    """Convert an RPC error to a stream failure, using `code` if it has no code of its own."""
    if error.code is not None:
        code = error.code
    return RemoteStreamFailed(str(error), code=code, may_have_happened=error.may_have_happened)

"""Fault injection for RPC connections: blocked traffic stalls, as if packets were lost."""

from collections.abc import Awaitable, Callable
from typing import Protocol

import trio

from swimnomad.base.names import Address
from swimnomad.live.gossip.shim import FaultShim
from swimnomad.live.rpc.dialling import Dial


class StreamFaults(Protocol):
    """What decides when the data of a connection may pass; see `FaultShim`."""

    async def hold_stream(self, inbound: bool, remote: str, data: bytes) -> None: ...


class FaultyStream(trio.abc.HalfCloseableStream):
    """A connection that holds data in either direction until the fault rules allow it.

    Args:
        connection: The underlying connection.
        remote: The peer's host, which the rules match on.
        faults: The fault rules.
    """

    def __init__(
        self, connection: trio.abc.HalfCloseableStream, remote: str, faults: StreamFaults
    ) -> None:
        self._connection = connection
        self._remote = remote
        self._faults = faults

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        """Send data once the fault rules allow it."""
        await self._faults.hold_stream(False, self._remote, bytes(data))
        await self._connection.send_all(data)

    async def wait_send_all_might_not_block(self) -> None:
        """Wait until the underlying connection is writable, ignoring the fault rules."""
        await self._connection.wait_send_all_might_not_block()

    async def send_eof(self) -> None:
        """Half-close the connection once the fault rules allow it."""
        await self._faults.hold_stream(False, self._remote, b"")
        await self._connection.send_eof()

    async def receive_some(self, max_bytes: int | None = None) -> bytes | bytearray:
        """Receive data or EOF once the fault rules allow it."""
        data = await self._connection.receive_some(max_bytes)
        await self._faults.hold_stream(True, self._remote, bytes(data))
        return data

    async def aclose(self) -> None:
        """Close the connection immediately, ignoring the fault rules."""
        await self._connection.aclose()


def faulty_dial(
    faults: FaultShim, connect: Callable[[Address], Awaitable[trio.SocketStream]]
) -> Dial:
    """Return a dial function that applies the fault rules to connects as well as data."""

    async def dial(to: Address) -> trio.abc.Stream:
        await faults.hold_stream(False, to.host, b"")
        return FaultyStream(await connect(to), to.host, faults)

    return dial

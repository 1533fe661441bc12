"""Faults between RPC and its connections: what is blocked stalls, as if its packets were lost."""

from __future__ import annotations

from typing import Protocol

import trio

from swimnomad.base.names import Address
from swimnomad.live.rpc.dialling import Dial, dial_tcp


class StreamFaults(Protocol):
    """What the fault shim does to connections."""

    async def hold_stream(self, inbound: bool, remote: str, data: bytes) -> None:
        """Return when the fault rules let these bytes (none: the connection itself) pass."""


class FaultyStream(trio.abc.HalfCloseableStream):
    """A connection whose bytes wait until the fault rules let them pass, in each direction.

    Args:
        connection: The connection itself.
        remote: Host at its other end, which the rules name.
        faults: The rules.
    """

    def __init__(
        self, connection: trio.abc.HalfCloseableStream, remote: str, faults: StreamFaults
    ) -> None:
        self._connection = connection
        self._remote = remote
        self._faults = faults

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        """Send bytes once they may pass."""
        await self._faults.hold_stream(False, self._remote, bytes(data))
        await self._connection.send_all(data)

    async def wait_send_all_might_not_block(self) -> None:
        """Whether the connection would take more; the rules are asked when there is something."""
        await self._connection.wait_send_all_might_not_block()

    async def send_eof(self) -> None:
        """Say that nothing more comes, once that may pass."""
        await self._faults.hold_stream(False, self._remote, b"")
        await self._connection.send_eof()

    async def receive_some(self, max_bytes: int | None = None) -> bytes | bytearray:
        """Receive bytes once they may pass; so does the end of the connection."""
        data = await self._connection.receive_some(max_bytes)
        await self._faults.hold_stream(True, self._remote, bytes(data))
        return data

    async def aclose(self) -> None:
        """Close at once."""
        await self._connection.aclose()


def faulty_dial(faults: StreamFaults, source_host: str | None) -> Dial:
    """Connects by TCP with fault rules in between: what is blocked does not connect either."""

    async def dial(to: Address) -> trio.abc.Stream:
        await faults.hold_stream(False, to.host, b"")
        return FaultyStream(await dial_tcp(to, source_host=source_host), to.host, faults)

    return dial

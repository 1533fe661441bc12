"""Non-multiplexed RPC connections, with detection of peer disconnects.

On a multiplexed session, the reader task notices a disconnect even while a handler is busy. Here a
bounded read-ahead task does the same.
"""

from collections import deque
from contextlib import AbstractContextManager
from typing import Final, Protocol

import trio

from swimnomad.live.rpc.disconnect import Disconnect

READ_BYTES: Final = 65_536
READ_AHEAD_BYTES_MAX: Final = 65_536
"""Size of the read-ahead buffer; while it is full, a disconnect goes unnoticed."""
LINGER: Final = 1.0
"""Seconds allowed for a graceful close."""
_UNREAD_READS_MAX: Final = 16


class ByteStream(Protocol):
    """The interface shared by `MuxStream` and `PlainLine`."""

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        """Receive some bytes, or b"" at EOF."""

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        """Send all of `data`."""

    def until_peer_leaves(self, grace: float) -> AbstractContextManager[trio.CancelScope]:
        """Cancel the block when the peer is gone, or `grace` seconds after it half-closes."""


class PlainLine:
    """A non-multiplexed connection; `read_ahead` must run in a separate task."""

    def __init__(self, connection: trio.abc.Stream) -> None:
        self._connection = connection
        self._chunks: deque[bytes] = deque()
        self._unread = 0
        self._is_ended = False
        self._is_broken = False
        self._changed = trio.Event()
        self._taken = trio.Event()
        self._disconnect = Disconnect()

    async def read_ahead(self) -> None:
        """Fill the read-ahead buffer until EOF."""
        while True:
            try:
                data = await self._connection.receive_some(READ_BYTES)
            except trio.BrokenResourceError, trio.ClosedResourceError:
                self._is_broken = True
                data = b""
            if data:
                self._chunks.append(bytes(data))
                self._unread += len(data)
            else:
                self._is_ended = True
            self._changed.set()
            self._update_disconnect()
            if self._is_ended:
                return
            while self._unread >= READ_AHEAD_BYTES_MAX:
                self._taken = trio.Event()
                await self._taken.wait()

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        """Receive some bytes, or b"" at EOF."""
        await trio.lowlevel.checkpoint()
        while not self._chunks:
            if self._is_broken:
                raise trio.BrokenResourceError("connection reset by peer")
            if self._is_ended:
                return b""
            self._changed = trio.Event()
            await self._changed.wait()
        data = self._chunks.popleft()
        if max_bytes is not None and len(data) > max_bytes:
            self._chunks.appendleft(data[max_bytes:])
            data = data[:max_bytes]
        self._unread -= len(data)
        self._taken.set()
        return data

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        """Send all of `data`."""
        await self._connection.send_all(data)

    def until_peer_leaves(self, grace: float) -> AbstractContextManager[trio.CancelScope]:
        """Cancel the block if the connection breaks, or `grace` seconds after a half-close.

        A dead process is indistinguishable from a half-close until we send something.
        """
        return self._disconnect.watch(grace, is_gone=self._is_broken, has_ended=self._is_ended)

    def _update_disconnect(self) -> None:
        self._disconnect.update(is_gone=self._is_broken, has_ended=self._is_ended)


async def close_gently(connection: trio.abc.Stream) -> None:
    """Close a connection within a bounded time, without losing the last response.

    Closing a socket with unread data sends a TCP reset, which can overtake the response, so pending
    input is drained first.
    """
    with trio.move_on_after(LINGER):
        try:
            if isinstance(connection, trio.abc.HalfCloseableStream):
                await connection.send_eof()
                for _ in range(_UNREAD_READS_MAX):
                    if not await connection.receive_some(READ_BYTES):
                        break
            await connection.aclose()
        except trio.BrokenResourceError, trio.ClosedResourceError:
            pass
    await trio.aclose_forcefully(connection)

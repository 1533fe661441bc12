"""The interfaces between the RPC transport and the provider of RPC methods.

Source: nomad v1.0.4, nomad/rpc.go, handleNomadConn, handleStreamingConn.
"""

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Literal, Protocol

import trio

from swimnomad.base.names import Address
from swimnomad.base.values import Value
from swimnomad.live.rpc.streaming import StreamFailure, StreamPayload, encode_wrapper

if TYPE_CHECKING:
    from swimnomad.live.rpc.mux import MuxSession

Level = Literal["debug", "info", "warn", "error"]


class RpcLog(Protocol):
    """A log sink for the RPC layer; it must not raise or block."""

    def __call__(self, level: Level, message: str, **pairs: object) -> None:
        """Log a message with key-value pairs."""


def no_log(level: Level, message: str, **pairs: object) -> None:
    """Discard a log message."""


class Peer(Value, frozen=True):
    """The caller of an RPC method.

    Attributes:
        address: The other end of the connection.
        session: On multiplexed connections, the session: the peer can be called back on it.
        certificate_names: The names in its TLS certificate; empty without TLS.
    """

    address: Address
    session: MuxSession | None = None
    certificate_names: tuple[str, ...] = ()


class PeerStalled(trio.BrokenResourceError):
    """The peer has stalled."""


class StreamWriter:
    """The channel through which a streaming method sends to its caller."""

    def __init__(self, send: Callable[[bytes], Awaitable[None]]) -> None:
        self._send_bytes = send
        self._has_failed = False
        self.has_stalled = False

    async def send(self, payload: bytes | None) -> None:
        """Send a payload, or a heartbeat if it is None. Blocks while the caller is slow.

        Raises:
            trio.BrokenResourceError: The caller disconnected or stopped reading.
        """
        assert not self._has_failed, "cannot send after an error"
        await self._send(StreamPayload(payload))

    async def send_event(self, payload: bytes | None) -> None:
        """Send a payload in the event stream's wrapper; see `send`."""
        await self._send(StreamPayload(payload, is_event=True))

    async def fail(self, code: int | None, message: str) -> None:
        """Send an error, which ends the stream."""
        assert not self._has_failed, "cannot send after an error"
        self._has_failed = True
        await self._send(StreamFailure(code, message))

    async def _send(self, wrapper: StreamPayload | StreamFailure) -> None:
        try:
            await self._send_bytes(encode_wrapper(wrapper))
        except PeerStalled:
            self.has_stalled = True
            raise


StreamingHandler = Callable[[bytes, StreamWriter, Peer], Awaitable[None]]
"""A handler for a streaming call, given the encoded request, a writer and the peer.

The stream ends when it returns. It is cancelled when the caller closes. An `RpcFailed` that it
raises is sent to the caller."""


class FileTransfer(Protocol):
    """Raw two-way access to a streaming call, for methods that transfer files."""

    async def receive(self) -> bytes:
        """Return the next bytes after the request, or b"" at EOF.

        Raises:
            trio.BrokenResourceError: The peer disconnected or stalled.
        """

    async def send(self, data: bytes) -> None:
        """Send all of `data`.

        Raises:
            trio.BrokenResourceError: The peer disconnected or stopped reading.
        """


TransferHandler = Callable[[bytes, FileTransfer, Peer], Awaitable[None]]
"""A handler for a file transfer, given the encoded request, the stream and the peer.

The stream ends when it returns. It is cancelled when the caller closes."""


class RpcService(Protocol):
    """A provider of RPC methods."""

    async def answer(self, method: str, arguments: bytes, peer: Peer) -> bytes:
        """Handle a call and return the encoded reply; cancelled if the caller disconnects.

        Raises:
            RpcFailed: Sent to the caller; `UnknownMethod` and `BadArguments` end the stream too.
        """

    def streaming(self, method: str) -> StreamingHandler | None:
        """Return the handler for a streaming method, or None if there is none."""

    def transfer(self, method: str) -> TransferHandler | None:
        """Return the handler for a file transfer method, or None if there is none."""

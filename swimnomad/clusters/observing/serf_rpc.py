"""The client side of a connection to a real Serf agent's RPC port."""

from collections import deque
from typing import Any, Final, cast

import trio

from swimnomad.base.names import Address
from swimnomad.clusters.observing.source import Unavailable
from swimnomad.errors import MalformedMessage
from swimnomad.live.ipc.codec import pack
from swimnomad.protocol.wire.dialect import load_untrusted
from swimnomad.protocol.wire.objects import ObjectSplitter

PORT: Final = 7373
ANSWER_TIME: Final = 10.0
READ_BYTES: Final = 65_536
_REQUEST: Final = 0
"""The sequence number of one-off requests."""


class SerfConnection:
    """An RPC connection to a Serf agent. All failures raise `Unavailable`."""

    def __init__(self, stream: trio.SocketStream) -> None:
        self._stream = stream
        self._splitter = ObjectSplitter()
        self._objects: deque[Any] = deque()
        self._lock = trio.Lock()

    @property
    def local_address(self) -> str:
        """The local address of the connection, as it appears in the agent's log."""
        host, port = self._stream.socket.getsockname()[:2]
        return str(Address(host, port))

    async def send(self, command: str, seq: int, **body: object) -> None:
        """Send a request, whose response will carry the same sequence number."""
        data = pack({"Command": command, "Seq": seq}) + (pack(body) if body else b"")
        try:
            async with self._lock:
                await self._stream.send_all(data)
        except trio.BrokenResourceError, trio.ClosedResourceError:
            raise Unavailable("the agent closed the connection") from None

    async def read(self) -> Any:  # noqa: ANN401 - untrusted input
        """Read the next MessagePack object."""
        while not self._objects:
            try:
                data = await self._stream.receive_some(READ_BYTES)
                if not data:
                    raise Unavailable("the agent closed the connection")
                self._objects += map(load_untrusted, self._splitter.receive(bytes(data)))
            except trio.BrokenResourceError, trio.ClosedResourceError:
                raise Unavailable("the agent closed the connection") from None
            except MalformedMessage as error:
                raise Unavailable(f"the response is not valid Serf RPC ({error})") from None
        return self._objects.popleft()

    async def read_header(self) -> int:
        """Read a response header and return its sequence number."""
        header = await self.read()
        if not isinstance(header, dict) or not isinstance(header.get(b"Seq"), int):
            raise Unavailable("the response is not valid Serf RPC")
        if error := text_of(header.get(b"Error")):
            raise Unavailable(error)
        return cast("int", header[b"Seq"])

    async def ask(
        self, command: str, seq: int = _REQUEST, *, has_body: bool = True, **body: object
    ) -> Any:  # noqa: ANN401 - as `read`
        """Send a request and return its response; no other response may be outstanding."""
        with trio.move_on_after(ANSWER_TIME):
            await self.send(command, seq, **body)
            await self.read_header()
            return await self.read() if has_body else None
        # An HTTP server accepts the connection, then waits for the end of a request line.
        hint = f"; is this Serf's RPC port ({PORT} by default)?" if command == "handshake" else ""
        raise Unavailable(f"no response to Serf's {command} request in {ANSWER_TIME:g} s{hint}")


def text_of(value: object) -> str:
    """Return a string of a response, or an empty one if the value has another type."""
    return value.decode("utf-8", "replace") if isinstance(value, bytes) else ""

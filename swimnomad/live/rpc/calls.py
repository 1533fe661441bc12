"""Sans-I/O framing of RPC requests and responses, for both client and server.

A request is two MessagePack objects: a header and the arguments. A response is a header and the
reply, or an empty map if the header has an error. There are no length prefixes or separators. The
server responds to one request at a time, in order, so concurrent calls need separate streams.
Arguments and replies are opaque bytes here.

Source: hashicorp/net-rpc-msgpackrpc, codec.go.
"""

from collections import deque
from typing import Final, NamedTuple

from swimnomad.base.values import Value
from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.live.rpc.failures import BadArguments, RpcFailed
from swimnomad.protocol.wire.dialect import TEXT, U64, Field, Schema, pack
from swimnomad.protocol.wire.objects import OBJECT_BYTES_MAX, ObjectSplitter

EMPTY: Final = b"\x80"
"""The empty map, used for empty arguments, empty replies and the body of an error."""

_OUTSTANDING_MAX: Final = 4096


class CallReceived(Value, frozen=True):
    """A method call received from a peer.

    `arguments` is one MessagePack object, and `position` is its byte offset in the stream.
    """

    sequence: int
    method: str
    arguments: bytes
    position: int = 0


class RpcReplyReceived(Value, frozen=True):
    """A response to a call: an encoded reply or an error message."""

    sequence: int
    method: str
    error: str
    body: bytes


class _RequestHeader(NamedTuple):
    sequence: int
    method: str


class _ResponseHeader(NamedTuple):
    sequence: int
    method: str
    error: str


_REQUEST_HEADER: Final = Schema(
    _RequestHeader,
    "ServiceMethod Seq",
    Field("Seq", "sequence", U64),
    Field("ServiceMethod", "method", TEXT),
)
_RESPONSE_HEADER: Final = Schema(
    _ResponseHeader,
    "ServiceMethod Seq Error",
    Field("Seq", "sequence", U64),
    Field("ServiceMethod", "method", TEXT),
    Field("Error", "error", TEXT),
)


class ServerCalls:
    """The server side of one connection or stream.

    Args:
        message_bytes_max: Maximum size of a header or of the arguments.
    """

    def __init__(self, message_bytes_max: int = OBJECT_BYTES_MAX) -> None:
        self._objects = ObjectSplitter(message_bytes_max)
        self._header: _RequestHeader | None = None
        self._position = 0
        self._failure: MalformedMessage | None = None

    @property
    def is_broken(self) -> bool:
        """Whether malformed data follows the requests so far; close after responding to them."""
        return self._failure is not None or self._objects.is_broken

    @property
    def is_idle(self) -> bool:
        """Whether no request is partly received, so that the peer may close cleanly."""
        return self._header is None and not self._objects.buffered_bytes and not self.is_broken

    def receive(self, data: bytes) -> list[CallReceived]:
        """Consume bytes and return the completed requests, in the order to respond to them.

        Raises:
            MalformedMessage: The data is invalid; close without responding. If valid requests
                precede it, `is_broken` is set and the next call raises instead.
        """
        if self._failure is not None:
            raise self._failure
        calls: list[CallReceived] = []
        try:
            for item in self._objects.receive(data):
                if self._header is None:
                    self._header = _REQUEST_HEADER.decode_untrusted(item)
                else:
                    sequence, method = self._header
                    calls.append(CallReceived(sequence, method, item, self._position))
                    self._header = None
                self._position += len(item)
            if self._objects.is_broken and not calls:
                self._objects.receive(b"")  # raises
        except MalformedMessage as error:
            self._failure = error
            if not calls:
                raise
        return calls

    def answer(self, call: CallReceived, body: bytes) -> bytes:
        """Encode a successful response around an already encoded `body`."""
        return b"".join(
            (
                b"\x83\xa5Error\xa0\xa3Seq",
                pack(call.sequence),
                b"\xadServiceMethod",
                pack(call.method),
                body,
            )
        )

    def refuse(self, call: CallReceived, failure: RpcFailed | str) -> bytes:
        """Encode an error response.

        The caller must then close the stream if `failure.ends_conversation` is true.
        """
        if isinstance(failure, BadArguments):
            text = failure.text_at(call.position)
        else:
            text = failure if isinstance(failure, str) else failure.text
        # An empty error would mean success.
        return b"".join(
            (
                b"\x83\xa5Error",
                pack(text or "unknown error"),
                b"\xa3Seq",
                pack(call.sequence),
                b"\xadServiceMethod",
                pack(call.method),
                EMPTY,
            )
        )


class ClientCalls:
    """The client side of one connection or stream.

    Args:
        message_bytes_max: Maximum size of a header or reply.
    """

    def __init__(self, message_bytes_max: int = OBJECT_BYTES_MAX) -> None:
        self._objects = ObjectSplitter(message_bytes_max)
        self._header: _ResponseHeader | None = None
        self._outstanding: deque[int] = deque()
        self._failure: MalformedMessage | None = None

    @property
    def is_idle(self) -> bool:
        """Whether every request has its response, so that the stream can be reused."""
        return not (
            self._outstanding
            or self._objects.buffered_bytes
            or self._objects.is_broken
            or self._failure
        )

    def request(self, sequence: int, method: str, arguments: bytes = EMPTY) -> bytes:
        """Encode a request around already encoded `arguments`.

        Raises:
            UsageError: If too many requests are outstanding.
        """
        if len(self._outstanding) >= _OUTSTANDING_MAX:
            raise UsageError(
                f"at most {_OUTSTANDING_MAX} requests may be outstanding on one stream"
            )
        self._outstanding.append(sequence)
        return b"".join(
            (b"\x82\xa3Seq", pack(sequence), b"\xadServiceMethod", pack(method), arguments)
        )

    def receive(self, data: bytes) -> list[RpcReplyReceived]:
        """Consume bytes and return the completed responses.

        Raises:
            MalformedMessage: A response is invalid or out of sequence, and the stream is unusable.
                If valid responses precede it, the next call raises instead.
        """
        if self._failure is not None:
            raise self._failure
        replies: list[RpcReplyReceived] = []
        try:
            for item in self._objects.receive(data):
                if self._header is None:
                    self._header = self._read_header(item)
                else:
                    sequence, method, text = self._header
                    self._outstanding.popleft()
                    replies.append(RpcReplyReceived(sequence, method, text, item))
                    self._header = None
            if self._objects.is_broken and not replies:
                self._objects.receive(b"")  # raises
        except MalformedMessage as error:
            self._failure = error
            if not replies:
                raise
        return replies

    def _read_header(self, item: bytes) -> _ResponseHeader:
        header = _RESPONSE_HEADER.decode_untrusted(item)
        if not self._outstanding or self._outstanding[0] != header.sequence:
            raise MalformedMessage(f"unexpected response with sequence {header.sequence}")
        return header

"""Sans-I/O framing of streaming calls, for both client and server.

The caller names a method, and the callee either accepts it or returns an error and closes. The
caller then sends one request object, and the callee sends any number of wrappers, each with a
payload or a final error. Either side may close to stop.

    caller  {"Method": "Agent.Monitor"}
    callee  {"Error": ""}
    caller  the request
    callee  {"Error": nil, "Payload": …} …

The event stream has `"Event": {"Data": …}` in place of `Payload`.

Source: nomad v1.0.4, nomad/structs/streaming_rpc.go; client/structs/structs.go, StreamErrWrapper.
"""

from typing import Any, Final, NamedTuple

from swimnomad.base.values import Value
from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire.dialect import BYTES, TEXT, Field, Schema, pack
from swimnomad.protocol.wire.go_dialect import INT, Record, optional
from swimnomad.protocol.wire.objects import OBJECT_BYTES_MAX, ObjectSplitter

HANDSHAKE_BYTES_MAX: Final = 64 * 1024
"""Maximum size of a handshake header or its response."""


class MethodAsked(Value, frozen=True):
    """The caller requested a method; respond with `accept` or `refuse`."""

    method: str


class RpcRequestReceived(Value, frozen=True):
    """The encoded request that follows an accepted handshake.

    `rest` holds any bytes received after it.
    """

    request: bytes
    rest: bytes = b""


class HandshakeAnswered(Value, frozen=True):
    """The handshake response; `error` is empty on success. Pass `rest` to a `WrapperReader`."""

    error: str
    rest: bytes


class StreamPayload(Value, frozen=True):
    """A payload in a streaming call; None is a heartbeat."""

    data: bytes | None
    is_event: bool = False


class StreamFailure(Value, frozen=True):
    """The error that ends a streaming call; `code` is an HTTP status code."""

    code: int | None
    message: str


class _Method(NamedTuple):
    method: str


class _Answer(NamedTuple):
    error: str


class _Wrapper(NamedTuple):
    failure: StreamFailure | None
    payload: bytes | None


_METHOD: Final = Schema(_Method, "Method", Field("Method", "method", TEXT))
_ANSWER: Final = Schema(_Answer, "Error", Field("Error", "error", TEXT))
_FAILURE: Final = Record(
    StreamFailure,
    "Message Code",
    Field("Code", "code", optional(INT)),
    Field("Message", "message", TEXT),
)
_WRAPPER: Final[Record[Any]] = Record(
    _Wrapper,
    "Error Payload",
    Field("Error", "failure", _FAILURE.nullable),
    Field("Payload", "payload", BYTES),
)
_EVENT: Final = Schema(StreamPayload, "Data", Field("Data", "data", BYTES))
_EVENT_WRAPPER: Final[Schema[StreamPayload]] = Schema(
    lambda event: event, "Event", Field("Event", "event", _EVENT.nested)
)
_PAYLOAD_PREFIX: Final = b"\x82\xa5Error\xc0\xa7Payload"


def encode_wrapper(wrapper: StreamPayload | StreamFailure) -> bytes:
    """Encode a stream payload or error."""
    if isinstance(wrapper, StreamFailure):
        return _WRAPPER.encode(_Wrapper(wrapper, None))
    if wrapper.is_event:
        return pack({"Error": None, "Event": {"Data": wrapper.data}})
    return _PAYLOAD_PREFIX + pack(wrapper.data)


class ServerHandshake:
    """The server side of a streaming call, up to and including the request.

    Args:
        request_bytes_max: Maximum size of the request.
    """

    def __init__(self, request_bytes_max: int = OBJECT_BYTES_MAX) -> None:
        self._objects = ObjectSplitter(request_bytes_max)
        self._has_method = False
        self._is_done = False
        self._failure: MalformedMessage | None = None

    def receive(self, data: bytes) -> list[MethodAsked | RpcRequestReceived]:
        """Consume bytes and return events; a caller may send header and request together.

        Raises:
            MalformedMessage: The handshake is invalid; close without responding. If a valid header
                precedes the error, the next call raises instead.
        """
        if self._failure is not None:
            raise self._failure
        events: list[MethodAsked | RpcRequestReceived] = []
        try:
            while not self._is_done and (found := self._objects.receive_first(data)):
                item, data = found
                events.append(self._read(item, data))
        except MalformedMessage as error:
            self._failure = error
            if not events:
                raise
        return events

    def _read(self, item: bytes, rest: bytes) -> MethodAsked | RpcRequestReceived:
        if self._has_method:
            self._is_done = True
            return RpcRequestReceived(item, rest)
        if len(item) > HANDSHAKE_BYTES_MAX:
            raise MalformedMessage(f"header exceeds {HANDSHAKE_BYTES_MAX} bytes")
        self._has_method = True
        return MethodAsked(_METHOD.decode_untrusted(item).method)

    def accept(self) -> bytes:
        """Encode the response that accepts the method."""
        return _ANSWER.encode(_Answer(""))

    def refuse(self, text: str) -> bytes:
        """Encode the response that rejects the method; close the stream after sending it."""
        return _ANSWER.encode(_Answer(text or "unknown error"))


class ClientHandshake:
    """The client side of a streaming handshake: send `header`, then feed `receive`."""

    def __init__(self) -> None:
        self._objects = ObjectSplitter(HANDSHAKE_BYTES_MAX)

    def header(self, method: str) -> bytes:
        """Encode the header that opens a streaming call."""
        return _METHOD.encode(_Method(method))

    def receive(self, data: bytes) -> HandshakeAnswered | None:
        """Consume bytes and return the response once it is complete; do not call again.

        Raises:
            MalformedMessage: The response is invalid.
        """
        found = self._objects.receive_first(data)
        if found is None:
            return None
        return HandshakeAnswered(_ANSWER.decode_untrusted(found[0]).error, found[1])


class WrapperReader:
    """A parser for the wrappers that the server sends after the handshake.

    Args:
        wrapper_bytes_max: Maximum size of a wrapper.
    """

    def __init__(self, wrapper_bytes_max: int = OBJECT_BYTES_MAX) -> None:
        self._objects = ObjectSplitter(wrapper_bytes_max)
        self._is_over = False
        self._failure: MalformedMessage | None = None

    def receive(self, data: bytes) -> list[StreamPayload | StreamFailure]:
        """Consume bytes and return the completed wrappers; nothing follows a failure.

        Raises:
            MalformedMessage: A wrapper is invalid. If valid ones precede it, the next call raises
                instead.
        """
        wrappers: list[StreamPayload | StreamFailure] = []
        if self._is_over:
            return wrappers
        if self._failure is not None:
            raise self._failure
        try:
            for item in self._objects.receive(data):
                failure, payload = _WRAPPER.decode_untrusted(item)
                if failure is not None:
                    self._is_over = True
                    wrappers.append(failure)
                    break
                if payload is None:
                    payload = _EVENT_WRAPPER.decode_untrusted(item).data
                wrappers.append(StreamPayload(payload))
        except MalformedMessage as error:
            self._failure = error
            if not wrappers:
                raise
        return wrappers

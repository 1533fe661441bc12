"""RPC errors, with the exact messages that Nomad peers expect.

Errors are sent as plain strings. Peers check them for a coded prefix (`RPC Error:: 404,…`) and for
well-known phrases, so these messages are part of the protocol.

Source: nomad v1.0.4, nomad/structs/errors.go.
"""

import re
from collections.abc import Container
from typing import Final

from swimnomad.errors import OperationError

UNKNOWN_STREAMING_METHOD: Final = "Unknown rpc method"

CONNECTION_LOST: Final = "rpc error: EOF"
"""The error returned when the connection closes before the response."""
NO_LEAD_THREAD: Final = "rpc error: lead thread didn't get connection"
"""The error returned to a caller that was waiting on another caller's failed dial."""

_CODED_PREFIX: Final = "RPC Error:: "
_CODED: Final = re.compile(r"RPC Error:: ([+-]?[0-9]{1,18}),", re.ASCII)
_RELAYED_PREFIX: Final = "rpc error: "


def parse_coded(text: str) -> tuple[int, str] | None:
    """Return the code and message of a coded error, or None for any other error.

    Only a prefix counts, so nested coded errors yield the outermost code.
    """
    found = _CODED.match(text)
    return None if found is None else (int(found[1]), text[found.end() :])


def relayed(text: str) -> str:
    """Add the prefix that each RPC hop puts on an uncoded remote error."""
    return text if text.startswith(_CODED_PREFIX) else _RELAYED_PREFIX + text


def no_connection(text: str) -> str:
    """Format the error for an unreachable peer, with `text` as the cause."""
    return f"{_RELAYED_PREFIX}failed to get conn: {text}"


def no_stream(text: str) -> str:
    """Format the error for a stream that could not be opened, with `text` as the cause."""
    return f"{_RELAYED_PREFIX}failed to start stream: {text}"


def unknown_streaming_method(method: str) -> str:
    """Format the error for a streaming handshake that names an unknown method."""
    return f"{UNKNOWN_STREAMING_METHOD}: {quoted(method)}"


_ESCAPES: Final = {
    '"': '\\"',
    "\\": "\\\\",
    "\a": "\\a",
    "\b": "\\b",
    "\f": "\\f",
    "\n": "\\n",
    "\r": "\\r",
    "\t": "\\t",
    "\v": "\\v",
}


def _escaped(character: str) -> str:
    if character in _ESCAPES:
        return _ESCAPES[character]
    if character.isprintable():
        return character
    code = ord(character)
    if 0xDC80 <= code <= 0xDCFF:  # a byte that was not UTF-8
        return f"\\x{code - 0xDC00:02x}"
    if code < 0x80:
        return f"\\x{code:02x}"
    return f"\\u{code:04x}" if code < 0x10000 else f"\\U{code:08x}"


def quoted(text: str) -> str:
    """Quote and escape a string like Go's `%q`."""
    return '"' + "".join(map(_escaped, text)) + '"'


class RpcFailed(OperationError):
    """A call did not succeed.

    Attributes:
        text: The error message as sent on the wire.
        code: The status code of a coded or streaming error.
        may_have_happened: False if the call certainly had no effect.
    """

    ends_conversation = False
    """Whether the server closes the stream after it has sent this error."""

    def __init__(
        self, text: str, *, may_have_happened: bool = False, code: int | None = None
    ) -> None:
        super().__init__(text, may_have_happened=may_have_happened)
        self.text = text
        if code is None:
            found = parse_coded(text)
            code = None if found is None else found[0]
        self.code = code


class UnknownMethod(RpcFailed):
    """The peer called an unknown method. An error is sent and the stream is closed."""

    ends_conversation = True


def unknown_method(method: str, services: Container[str]) -> UnknownMethod:
    """Build the error for an unknown method.

    Args:
        method: The `Service.Method` name that the peer sent.
        services: The services that have at least one method.
    """
    service, dot, _ = method.rpartition(".")
    if not dot:
        return UnknownMethod(f"rpc: service/method request ill-formed: {method}")
    missing = "method" if service in services else "service"
    return UnknownMethod(f"rpc: can't find {missing} {method}")


class BadArguments(RpcFailed):
    """A call's arguments cannot be decoded. An error is sent and the stream is closed.

    Args:
        detail: The decoding error.
    """

    ends_conversation = True

    def __init__(self, detail: str) -> None:
        super().__init__(f"msgpack decode error [pos 1]: {detail}")
        self.detail = detail

    def text_at(self, position: int) -> str:
        """Return the wire message, given the arguments' byte offset in the stream."""
        return f"msgpack decode error [pos {position + 1}]: {self.detail}"


class SessionClosed(RpcFailed):
    """The session cannot open streams: it has ended, or the peer sent a go-away."""


class StreamsExhausted(RpcFailed):
    """No stream can be opened: too many are unacknowledged, or the IDs have run out."""


class StreamClosed(RpcFailed):
    """The stream was reset by the peer, or its session has ended."""

    def __init__(self, text: str = "stream closed") -> None:
        super().__init__(text, may_have_happened=True)

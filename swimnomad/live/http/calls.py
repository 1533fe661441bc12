"""The request and response types of HTTP handlers, and query parameter parsing.

Source: nomad v1.0.4, command/agent/http.go, parse, parseWait.
"""

import re
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from typing import NamedTuple
from urllib.parse import unquote_to_bytes

from swimnomad.base.durations import parse_duration
from swimnomad.base.values import Redacted, Value
from swimnomad.errors import UsageError
from swimnomad.nomad.interfaces.failures import ACL_REFUSALS, RequestFailed
from swimnomad.nomad.interfaces.identifiers import uuid_problem

QUERY_FIELDS_MAX = 1000
"""Maximum number of parameters in a query string; any more are ignored."""

_SEPARATOR = re.compile(rb"[&;]")
BROKEN_ESCAPE = re.compile(rb"%(?![0-9A-Fa-f]{2})")
"""Matches a percent sign that does not start a valid escape."""
_INDEX = re.compile(r"[0-9]{1,20}")
_CONTROLS = re.compile(rb"[\x00-\x08\x0b\x0e-\x1a\x1c-\x1f]")
_BOOLEANS = {
    **dict.fromkeys(("1", "t", "T", "TRUE", "true", "True"), True),
    **dict.fromkeys(("0", "f", "F", "FALSE", "false", "False"), False),
}


def parse_bool(text: str) -> bool | None:
    """Parse a boolean like Go's `strconv.ParseBool`; return None if it is invalid."""
    return _BOOLEANS.get(text)


def token_of(headers: Mapping[str, str]) -> str:
    """Return the ACL secret from `X-Nomad-Token`, or else from `Authorization: Bearer`."""
    scheme, _, secret = headers.get("authorization", "").partition(" ")
    # A proxy in front of the agent may pass on its own credentials, which are not UUIDs.
    is_ours = scheme.lower() == "bearer" and not uuid_problem(secret.strip())
    return headers.get("x-nomad-token") or (secret.strip() if is_ours else "")


def read_index(text: str) -> int | None:
    """Parse a Raft index; return None if it is invalid."""
    index = int(text) if _INDEX.fullmatch(text) else 2**64
    return index if index < 2**64 else None


class QueryParameters:
    """Query parameters, parsed as in Go 1.15.

    Semicolons also act as separators, a parameter with an invalid escape (`%zz`) is dropped, and
    bytes that are not UTF-8 are preserved as surrogate escapes.
    """

    def __init__(self, query_string: bytes) -> None:
        self._values: dict[str, list[str]] = {}
        for field in _SEPARATOR.split(query_string, QUERY_FIELDS_MAX)[:QUERY_FIELDS_MAX]:
            if field and not BROKEN_ESCAPE.search(field):
                name, _, value = field.partition(b"=")
                self._values.setdefault(_unescaped(name), []).append(_unescaped(value))

    def first(self, name: str) -> str:
        """Return a parameter's first value, or an empty string if it is absent."""
        values = self._values.get(name)
        return values[0] if values else ""

    def all(self, name: str) -> Sequence[str]:
        """Return all values of a parameter, in order."""
        return self._values.get(name, ())

    def has(self, name: str) -> bool:
        """Return whether a parameter is present, with or without a value."""
        return name in self._values

    @property
    def pretty(self) -> bool:
        """Whether to indent the response: `pretty` is present with any value except `0`."""
        return self.has("pretty") and self.first("pretty") != "0"

    @property
    def stale(self) -> bool:
        """Whether any server may respond: `stale` is present and not set to false."""
        return self.has("stale") and parse_bool(self.first("stale")) is not False

    @property
    def reverse(self) -> bool:
        """Whether a list is requested in reverse order."""
        return parse_bool(self.first("reverse")) is True

    def check_blocking(self) -> None:
        """Check `wait` and `index`.

        Raises:
            RequestFailed: With status 400, if either is malformed.
        """
        if wait := self.first("wait"):
            try:
                parse_duration(wait)
            except UsageError:
                raise RequestFailed("Invalid wait time", status=400) from None
        if (index := self.first("index")) and read_index(index) is None:
            raise RequestFailed("Invalid index", status=400)


def _unescaped(text: bytes) -> str:
    return unquote_to_bytes(text.replace(b"+", b" ")).decode("utf-8", "surrogateescape")


class Call(Redacted, frozen=True):
    """An HTTP request to an endpoint; `name` is the `{name}` path parameter.

    `token` is the secret of the caller's ACL token, or empty for an anonymous caller. `is_remote`
    says whether the connection comes from another machine or container.
    """

    method: str
    query: QueryParameters
    body: bytes = b""
    name: str = ""
    token: str = ""
    is_remote: bool = False


class HttpAnswer(Value, frozen=True):
    """An HTTP response. An empty body has no content type.

    `rest` lazily produces the remainder of a long body in small parts, and must not raise.
    """

    status: int = 200
    body: bytes = b""
    content_type: str = ""
    headers: Mapping[str, str] = {}
    rest: Iterator[bytes] | None = None


TEXT = "text/plain; charset=utf-8"
JSON = "application/json"
BINARY = "application/octet-stream"
GZIP = "application/x-gzip"
"""The content type that Go detects for gzip data; such a body is not compressed again."""


def text_answer(status: int, text: str) -> HttpAnswer:
    """Return a plain-text response, preserving any bytes that were not valid UTF-8.

    Text with control characters is sent as binary, following Go's content sniffing.
    """
    body = text.encode("utf-8", "surrogateescape")
    return HttpAnswer(status, body, (BINARY if _CONTROLS.search(body) else TEXT) if body else "")


def failure_answer(error: Exception) -> HttpAnswer:
    """Return the HTTP response for an exception.

    Source: nomad v1.0.4, command/agent/http.go, errCodeFromHandler.
    """
    text = str(error)
    if isinstance(error, RequestFailed) and error.status != 500:
        return text_answer(error.status, text)
    if coded := re.match(r"RPC Error:: ([0-9]{3}),", text):
        return text_answer(int(coded[1]), text[coded.end() :])
    for refusal in ACL_REFUSALS:
        if text.endswith(refusal):
            return text_answer(403, refusal)
    return text_answer(500, text)


SendPiece = Callable[[bytes], Awaitable[None]]


class AnswerStream(NamedTuple):
    """A streamed response, whose headers are sent with the first piece.

    Attributes:
        content_type: The content type, also used for an error that precedes the first piece.
        run: Sends pieces until the stream ends or is cancelled. Raises `RemoteStreamFailed` if the
            stream cannot be opened or breaks.
    """

    content_type: str
    run: Callable[[SendPiece], Awaitable[None]]

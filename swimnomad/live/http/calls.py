"""One request as a handler sees it, and the rules for query parameters.

Source: nomad v1.0.4, command/agent/http.go, parse, parseWait.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from urllib.parse import unquote_to_bytes

from swimnomad.base.durations import parse_duration
from swimnomad.base.names import Redacted, Value
from swimnomad.errors import UsageError
from swimnomad.nomad.interfaces.failures import ACL_REFUSALS, RequestFailed
from swimnomad.nomad.interfaces.identifiers import uuid_problem

QUERY_FIELDS_MAX = 1000
"""Parameters in one query; further ones are ignored."""

_SEPARATOR = re.compile(rb"[&;]")
BROKEN_ESCAPE = re.compile(rb"%(?![0-9A-Fa-f]{2})")
"""A percent sign in a target that stands for no byte."""
_INDEX = re.compile(r"[0-9]{1,20}")
_CONTROLS = re.compile(rb"[\x00-\x08\x0b\x0e-\x1a\x1c-\x1f]")
_BOOLEANS = {
    **dict.fromkeys(("1", "t", "T", "TRUE", "true", "True"), True),
    **dict.fromkeys(("0", "f", "F", "FALSE", "false", "False"), False),
}


def parse_bool(text: str) -> bool | None:
    """A boolean as Go's ParseBool reads it; None if it is none."""
    return _BOOLEANS.get(text)


def token_of(headers: Mapping[str, str]) -> str:
    """Return the ACL secret from `X-Nomad-Token`, or else from `Authorization: Bearer`."""
    scheme, _, secret = headers.get("authorization", "").partition(" ")
    # A proxy in front of the agent may pass on its own credentials, which are not UUIDs.
    is_ours = scheme.lower() == "bearer" and not uuid_problem(secret.strip())
    return headers.get("x-nomad-token") or (secret.strip() if is_ours else "")


def read_index(text: str) -> int | None:
    """The index of a write; None if it is none."""
    index = int(text) if _INDEX.fullmatch(text) else 2**64
    return index if index < 2**64 else None


class QueryParameters:
    """Query parameters. Only the first value of a parameter counts unless asked for all.

    They are read as Go 1.15 reads them: a semicolon parts them as well, one with a broken escape
    (`%zz`) is not there, and bytes that are not UTF-8 stay what they are, as surrogate escapes.
    """

    def __init__(self, query_string: bytes) -> None:
        self._values: dict[str, list[str]] = {}
        for field in _SEPARATOR.split(query_string, QUERY_FIELDS_MAX)[:QUERY_FIELDS_MAX]:
            if field and not BROKEN_ESCAPE.search(field):
                name, _, value = field.partition(b"=")
                self._values.setdefault(_unescaped(name), []).append(_unescaped(value))

    def first(self, name: str) -> str:
        """First value; empty if there is none."""
        values = self._values.get(name)
        return values[0] if values else ""

    def all(self, name: str) -> Sequence[str]:
        """Every value in order."""
        return self._values.get(name, ())

    def has(self, name: str) -> bool:
        """Whether the parameter is there, with or without a value."""
        return name in self._values

    @property
    def pretty(self) -> bool:
        """Whether the answer shall be indented: present with any value but exactly `0`."""
        return self.has("pretty") and self.first("pretty") != "0"

    @property
    def stale(self) -> bool:
        """Whether any server may answer: `stale` is present, with any value but a false one."""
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
    """A request to an endpoint: its method, query, body, and what stood in for `{name}`.

    `token` is the secret of the caller's ACL token; empty for nobody.
    """

    method: str
    query: QueryParameters
    body: bytes = b""
    name: str = ""
    token: str = ""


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
"""The type that Go finds in compressed files; such a body is not compressed again."""


def text_answer(status: int, text: str) -> HttpAnswer:
    """Plain text; bytes that were not UTF-8 come back as they were.

    Somebody's own words with control characters are no text, by the rules that Go sniffs a type by.
    """
    body = text.encode("utf-8", "surrogateescape")
    return HttpAnswer(status, body, (BINARY if _CONTROLS.search(body) else TEXT) if body else "")


def failure_answer(error: Exception) -> HttpAnswer:
    """The answer to a request that failed.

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

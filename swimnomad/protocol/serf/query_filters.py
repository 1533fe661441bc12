"""Query filters that select nodes by name or tag.

Tag patterns come from peers and use Go's RE2 syntax. Python's `re` differs in details and can take
exponential time on a malicious pattern, whereas RE2 runs in linear time.

Source: serf v0.9.5, serf/query.go, shouldProcessQuery.
"""

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Protocol

lazy import re2

from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.protocol.wire.serf_bodies import NodeFilter
from swimnomad.protocol.wire.serf_messages import decode_filter_untrusted

EXPRESSION_BYTES_MAX = 1024
"""Maximum length of a pattern. A longer one would not fit in a legitimate query."""


class Pattern(Protocol):
    """A compiled regular expression."""

    def search(self, text: str) -> object:
        """Return a truthy value if the pattern matches anywhere in the text."""
        ...


def passes(filters: Sequence[bytes | None], name: str, tags: Mapping[str, str]) -> bool:
    """Return whether a node passes every filter. A malformed filter matches no node."""
    return all(_passes_one(one, name, tags) for one in filters)


def why_invalid(expression: str) -> str:
    """Return RE2's error message for an invalid pattern, or "" if it is valid."""
    found = compile_expression(expression)
    return found if isinstance(found, str) else ""


class WholePattern:
    """A regular expression for filtering member lists, which must match the entire string."""

    def __init__(self, expression: str) -> None:
        """Compile the pattern.

        Raises:
            UsageError: With RE2's error message if the pattern is invalid.
        """
        compiled = compile_expression(f"^{expression}$")
        if isinstance(compiled, str):
            raise UsageError(compiled)
        self._pattern = compiled

    def matches(self, text: str) -> bool:
        """Return whether the pattern matches the entire text."""
        return bool(self._pattern.search(_text(text)))


def _passes_one(data: bytes | None, name: str, tags: Mapping[str, str]) -> bool:
    try:
        found = decode_filter_untrusted(data)
    except MalformedMessage:
        return False
    if isinstance(found, NodeFilter):
        return name in found.nodes
    pattern = compile_expression(found.expression)
    return not isinstance(pattern, str) and bool(pattern.search(_text(tags.get(found.tag, ""))))


@lru_cache(maxsize=64)
def compile_expression(expression: str, most: int = EXPRESSION_BYTES_MAX) -> Pattern | str:
    """Return the compiled pattern, or an error message if it is invalid or longer than `most`."""
    if len(expression) > most:
        return f"an expression has at most {most} characters"
    options = re2.Options()
    options.log_errors = False
    try:
        pattern: Pattern = re2.compile(_text(expression), options)
    except re2.error as error:
        reason = error.args[0]
        return reason.decode("utf-8", "replace") if isinstance(reason, bytes) else str(reason)
    return pattern


def _text(text: str) -> str:
    """Replace invalid UTF-8 bytes with U+FFFD, as Go's regexp package does."""
    return text.encode("utf-8", "surrogateescape").decode("utf-8", "replace")

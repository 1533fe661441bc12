"""Filters of queries: by node name and by tag.

Expressions come from peers and have Go's RE2 syntax. Python's `re` differs in details, and a
hostile pattern can keep it busy for years. RE2 takes time that grows only with the text.

Source: serf v0.9.5, serf/query.go, shouldProcessQuery.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Protocol

from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.protocol.wire.serf_bodies import NodeFilter
from swimnomad.protocol.wire.serf_messages import decode_filter_untrusted

EXPRESSION_BYTES_MAX = 1024
"""Longer ones do not fit into a query that honest nodes send."""


class Pattern(Protocol):
    """A compiled expression."""

    def search(self, text: str) -> object:
        """Something true if the expression matches anywhere in the text."""
        ...


def passes(filters: Sequence[bytes | None], name: str, tags: Mapping[str, str]) -> bool:
    """Whether a node passes every filter. A filter that cannot be read lets nobody pass."""
    return all(_passes_one(one, name, tags) for one in filters)


def why_invalid(expression: str) -> str:
    """What is wrong with an expression, in RE2's words; empty if nothing."""
    found = compile_expression(expression)
    return found if isinstance(found, str) else ""


class WholePattern:
    """An expression for lists of members, which must match a text from beginning to end."""

    def __init__(self, expression: str) -> None:
        """Compile it.

        Raises:
            UsageError: It is not valid; in RE2's words.
        """
        compiled = compile_expression(f"^{expression}$")
        if isinstance(compiled, str):
            raise UsageError(compiled)
        self._pattern = compiled

    def matches(self, text: str) -> bool:
        """Whether the whole text matches."""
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
    """The compiled expression, or what is wrong with it: more than `most` characters, for one."""
    import re2  # Loaded by the first tag filter: most nodes never see one.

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
    """The text with U+FFFD for bytes that were not UTF-8, as Go's expressions see them."""
    return text.encode("utf-8", "surrogateescape").decode("utf-8", "replace")

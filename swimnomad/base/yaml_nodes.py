"""Parses text into YAML nodes with line numbers, within limits on size and depth.

A few lines of YAML can expand to billions of values (aliases of aliases), to an infinite structure
(an alias inside its own anchor), or to one too deep to traverse. Every node is therefore counted as
it is composed, and an alias counts as much as its target.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

import yaml

from swimnomad.base.texts import decode_text, foreign_syntax_in
from swimnomad.errors import MalformedDocument

TEXT_BYTES_MAX = 1024 * 1024
VALUES_MAX = 100_000
"""Maximum number of nodes in a document, with aliases expanded."""
DEPTH_MAX = 64
LONG_TEXT = 64 * 1024
"""Number of characters above which libyaml parses a document. It is ten times as fast."""
MERGE_TAG = "tag:yaml.org,2002:merge"
"""The tag of the merge key `<<`, which YAML 1.2 no longer has."""
_INDENT_OR_TAB = re.compile(r"^([ \t]++)(?![#\r\n\0])|\t", re.MULTILINE)
"""Matches the indentation of a non-blank line, or a tab outside indentation."""
_QUOTED = re.compile(r"""(?:, but found|(?<=handle)|(?<=character)) (['"])(?!<\w).*\1""")
"""Matches the text that PyYAML quotes from the document, which may be a secret."""


class _LimitReached(Exception):
    """An exceeded limit; the arguments are the zero-based line and the message."""


class _LimitedComposer(yaml.composer.Composer, yaml.resolver.Resolver):
    """Composes nodes from the events of a parser, and counts them."""

    def __init__(self, parser: yaml.SafeLoader | yaml.CSafeLoader) -> None:
        yaml.composer.Composer.__init__(self)
        yaml.resolver.Resolver.__init__(self)
        self.check_event, self.peek_event = parser.check_event, parser.peek_event
        self.get_event = parser.get_event
        self._count = 0
        self._depth = 0
        self._sizes: dict[str, int] = {}
        """The expanded size of each anchor; 0 while it is being composed."""

    def compose_node(self, parent: yaml.Node | None, index: yaml.Node | int | None) -> yaml.Node:
        event: Any = self.peek_event()
        line, anchor = event.start_mark.line, event.anchor
        if isinstance(event, yaml.AliasEvent):
            size = self._sizes.get(anchor, 1)
            if not size:
                raise _LimitReached(line, "an alias appears inside its own anchor")
            self._add(size, line)
            return super().compose_node(parent, index)
        self._add(1, line)
        self._depth += 1
        if self._depth > DEPTH_MAX:
            raise _LimitReached(line, f"more than {DEPTH_MAX} levels deep")
        before = self._count - 1
        if anchor:
            self._sizes[anchor] = 0
        node = super().compose_node(parent, index)
        if anchor:
            self._sizes[anchor] = self._count - before
        self._depth -= 1
        return node

    def _add(self, size: int, line: int) -> None:
        self._count += size
        if self._count > VALUES_MAX:
            raise _LimitReached(line, f"more than {VALUES_MAX} values, with aliases expanded")


class _TabParser(yaml.SafeLoader):
    """PyYAML's own parser, with support for tabs."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self._blanked = _tabs_to_spaces(self.buffer) if "\t" in text else self.buffer

    def peek(self, index: int = 0) -> str:
        """Return an upcoming character, with a space in place of a tab that separates tokens.

        YAML allows tabs everywhere except in indentation, but PyYAML's scanner rejects them.
        It takes values from `prefix`, so tabs inside values are preserved.
        """
        character: str = self._blanked[self.pointer + index]
        return " " if character == "\t" and self.flow_level else character


def _tabs_to_spaces(text: str) -> str:
    """Replace each tab outside indentation with one space."""
    return _INDENT_OR_TAB.sub(lambda match: match[1] or " ", text)


def _explain(problem: str, document: str, line: int) -> str:
    """Return the likely cause of a syntax error if it is hard to see, or else PyYAML's message."""
    if "character '\\t'" in problem:
        return "indent with spaces, not tabs"
    if "undefined alias" in problem:
        return "undefined alias; a value that starts with * needs quotes"
    lines = document.split("\n")[:line]
    # YAML allows these characters inside a value, so only the start of a line is a likely cause.
    starts = [text.lstrip()[:3] for text in lines if text.strip()]
    # A template action looks like a key, so the error can be on the next line.
    for start in starts[-2:]:
        if cause := foreign_syntax_in(start):
            return cause
    for number, text in enumerate(lines, 1):
        if re.match(r"[\s-]*([\w-]+:)?\u00a0", text):
            return f"line {number} has a no-break space (U+00A0); replace it with a space"
    return _QUOTED.sub("", problem)


def compose(data: bytes, source: str, what: str = "a scenario") -> yaml.MappingNode:
    """Return the top-level mapping of a YAML document.

    Args:
        data: The document, in an encoding that `decode_text` accepts.
        source: Its name in error messages.
        what: The kind of document, for error messages.

    Raises:
        MalformedDocument: If it is not YAML, is not a mapping, or exceeds a limit.
    """
    if len(data) > TEXT_BYTES_MAX:
        raise MalformedDocument(source, f"expected at most {TEXT_BYTES_MAX} bytes, got {len(data)}")
    document = decode_text(data, source)
    with _syntax_errors(document, source):
        root = _root_of(document)
    if not isinstance(root, yaml.MappingNode):
        raise MalformedDocument(f"{source}:1", f"{what} must be a mapping of keys to values")
    return root


def _root_of(document: str) -> yaml.Node | None:
    if len(document) > LONG_TEXT and yaml.__with_libyaml__:
        with suppress(yaml.YAMLError):  # `_explain` knows only the errors of PyYAML's own parser.
            return _LimitedComposer(yaml.CSafeLoader(document)).get_single_node()
    return _LimitedComposer(_TabParser(document)).get_single_node()


def compose_all(text: str, source: str) -> list[yaml.Node]:
    """Return the root of each document in a YAML stream.

    Raises:
        MalformedDocument: If it is not YAML, or exceeds a limit.
    """
    with _syntax_errors(text, source):
        composer, roots = _LimitedComposer(_TabParser(text)), []
        while composer.check_node() and (root := composer.get_node()):
            roots.append(root)
        return roots


@contextmanager
def _syntax_errors(document: str, source: str) -> Iterator[None]:
    """Convert the parser's exceptions to `MalformedDocument`."""
    try:
        yield
    except _LimitReached as error:
        line, text = error.args
        raise MalformedDocument(f"{source}:{line + 1}", text) from None
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark
        line, column = (mark.line + 1, mark.column + 1) if mark else (1, 1)
        problem = _explain(str(error.problem), document, line)
        raise MalformedDocument(f"{source}:{line}:{column}", f"not YAML: {problem}") from None
    except yaml.YAMLError as error:
        raise MalformedDocument(source, f"not YAML: {error}") from None


def plain_bool(node: yaml.Node) -> bool | None:
    """Return the value of a YAML 1.2 boolean, or None for any other node."""
    if not isinstance(node, yaml.ScalarNode) or node.style:
        return None
    if node.value in ("true", "True", "TRUE"):
        return True
    return False if node.value in ("false", "False", "FALSE") else None


def is_empty(node: yaml.Node) -> bool:
    """Return whether a node has no value, as in `heal:` or `{converged}`."""
    return isinstance(node, yaml.ScalarNode) and not node.style and node.value in ("", "~", "null")

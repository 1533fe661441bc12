"""A lexer for Go's text/template syntax.

`{{- ` trims the preceding whitespace and ` -}}` the following whitespace. Comments (`{{/* … */}}`)
are dropped.

Source: Go's text/template, package documentation.
"""

import re
from collections.abc import Generator, Iterator
from typing import NamedTuple

from swimnomad.nomad.config.sockaddr.syntax import TemplateError


class TemplateToken(NamedTuple):
    """A token of an address template.

    `kind` is `text`, `end` (of an action) or a group name in `_TOKEN`. `at` is the zero-based
    offset in the template. `is_apart` is true if whitespace precedes the token.
    """

    kind: str
    text: str
    at: int
    is_apart: bool = True


_SPACE = re.compile(r"\s*")
_TRIM = re.compile(r"-(?=\s)")
_COMMENT = re.compile(r"\s*/\*.*?\*/(\s+-)?\}\}", re.DOTALL)
_TOKEN = re.compile(
    r"""
      (?P<string>"(?:[^"\\\n]|\\.)*")
    | (?P<raw>`[^`]*`)
    | (?P<number>[+-]?(?:0[xX][0-9a-fA-F]+|0[bB][01]+|[0-9]+)(?![\w.]))
    | (?P<field>\.[^\W\d]\w*)
    | (?P<variable>\$\w*)
    | (?P<word>[^\W\d]\w*)
    | (?P<sign>:=|[.|(),=])
    """,
    re.VERBOSE,
)
_UNREADABLE = {
    '"': "unterminated quoted string",
    "`": "unterminated raw quoted string",
    "'": "unexpected '; use double quotes or backquotes for strings",
}


def tokens_of(template: str) -> Iterator[TemplateToken]:
    """Yield the tokens of a template.

    Raises:
        TemplateError: A character is invalid or an action is unclosed.
    """
    at, trims = 0, False
    while at < len(template):
        start = template.find("{{", at)
        text = template[at:] if start < 0 else template[at:start]
        text = text.lstrip() if trims else text
        if start < 0:
            yield TemplateToken("text", text, at)
            return
        inside = start + 2
        if dash := _TRIM.match(template, inside):
            text, inside = text.rstrip(), dash.end()
        if text:
            yield TemplateToken("text", text, at)
        if comment := _COMMENT.match(template, inside):
            at, trims = comment.end(), comment[1] is not None
        else:
            at, trims = yield from _action(template, inside, start)


def _action(template: str, at: int, start: int) -> Generator[TemplateToken, None, tuple[int, bool]]:
    """Yield an action's tokens; return the next offset and whether to trim whitespace there."""
    while True:
        space = _SPACE.match(template, at)
        assert space is not None
        is_apart, at = bool(space[0]), space.end()
        trims = is_apart and template.startswith("-}}", at)
        if trims or template.startswith("}}", at):
            yield TemplateToken("end", "}}", at)
            return at + (3 if trims else 2), trims
        if at == len(template):
            raise TemplateError(f"{place(template, start)}: unclosed action: }}}} is missing")
        found = _TOKEN.match(template, at)
        if found is None:
            reason = _UNREADABLE.get(template[at], f"unexpected {template[at]!r} in action")
            raise TemplateError(f"{place(template, at)}: {reason}")
        assert found.lastgroup is not None
        yield TemplateToken(found.lastgroup, found[0], at, is_apart)
        at = found.end()


def place(template: str, at: int) -> str:
    """Format an offset as `character 4`, adding the line for a multi-line template."""
    if "\n" not in template:
        return f"character {at + 1}"
    column = at - template.rfind("\n", 0, at)
    return f"line {template.count(chr(10), 0, at) + 1}, character {column}"

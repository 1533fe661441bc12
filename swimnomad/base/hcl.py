"""A parser for HCL 1 and JSON that records the line number of every value.

Nomad's files are HCL 1: keys may be quoted, values cannot contain expressions, `a "b" { … }` is a
nested object, and commas and newlines between items are optional. (Libraries for HCL 2 reject some
of these forms and report no line numbers.) Text that starts with `{` is parsed as JSON, regardless
of the file name. Keys keep their case here; callers match them case-insensitively.

    object = { item [","] }
    item   = key { key } object-in-braces  |  key ("=" | ":" in JSON) value
    value  = string | here-document | number | "true" | "false" | "null" in JSON
           | "[" [ value { "," value } [","] ] "]" | object-in-braces
"""

import json
import re
from bisect import bisect_left
from collections.abc import Callable, Sequence
from typing import NamedTuple

from swimnomad.base.texts import foreign_syntax_in, plain_lines
from swimnomad.base.values import Value
from swimnomad.errors import ConfigError

DEPTH_MAX = 32
"""Maximum nesting depth of objects and lists."""

NUMBER_LENGTH_MAX = 40
"""Maximum length of a number literal, in characters."""

Scalar = str | int | float | bool | None


class Leaf(Value, frozen=True):
    """A scalar. `text` preserves a number's spelling, since 1.10 may be a version."""

    line: int
    value: Scalar
    text: str = ""


class Items(Value, frozen=True):
    """A list."""

    line: int
    items: tuple[Tree, ...]


class HclEntry(Value, frozen=True):
    """A key-value pair in an object. Keys may repeat."""

    line: int
    key: str
    value: Tree


class Object(Value, frozen=True):
    """A block or an object."""

    line: int
    entries: tuple[HclEntry, ...]


Tree = Leaf | Items | Object


def parse(text: str) -> Object:
    """Parse a complete HCL or JSON document.

    Raises:
        ConfigError: `At <line>:<column>: <problem>`, which never quotes the text.
    """
    # ACL policy rules arrive as they were pasted, without `decode_text`.
    text = plain_lines(text.removeprefix("\ufeff"))
    is_json = text.lstrip(" \t\n").startswith("{")
    if is_json:
        _check_json(text)
    elif comments := _COMMENTS_BEFORE_JSON.match(text):
        raise _syntax_error(text, comments.start(1), _COMMENT_IN_JSON)
    return _Parser(text, is_json).document()


def plain(tree: Tree) -> object:
    """Convert a tree to plain Python values; a repeated key becomes a list."""
    match tree:
        case Leaf(value=value):
            return value
        case Items(items=items):
            return [plain(item) for item in items]
        case Object(entries=entries):
            return plain_object(entries)


def plain_object(entries: Sequence[HclEntry]) -> dict[str, object]:
    """Convert an object's entries to a dict; a repeated key becomes a list."""
    values: dict[str, list[object]] = {}
    for entry in entries:
        values.setdefault(entry.key, []).append(plain(entry.value))
    return {key: found[0] if len(found) == 1 else found for key, found in values.items()}


class _Token(NamedTuple):
    kind: str
    text: str
    start: int


_TOKENS = re.compile(
    r"""
    (?P<skip>[\s\ufeff]+ | (?:\#|//)[^\n]* | /\*.*?\*/)
  | (?P<heredoc><<-?(?P<tag>\w+)[ \t\r]*\n)
  | (?P<number>-?(?:0[xX][0-9a-fA-F]+|(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][+-]?[0-9]+)?))
  | (?P<ident>[^\W\d][\w.-]*)
  | (?P<sign>[{}\[\]=,:])
    """,
    re.VERBOSE | re.DOTALL,
)
_COMMENTS_BEFORE_JSON = re.compile(
    r"""\s*+((?:(?:\#|//)[^\n]*+\s*+ | (?>/\*.*?\*/)\s*+)++)\{\s*+["}/\#](?<!\{\#)""",
    re.VERBOSE | re.DOTALL,
)
_COMMENT_IN_JSON = "JSON does not allow comments; remove this one"
_VARIABLE = re.compile(r"[$%][{(]|\$\w")
_ESCAPE = re.compile(
    r"\\(?:x(?P<x>[0-9a-fA-F]{2})|u(?P<u>[0-9a-fA-F]{4})|U(?P<U>[0-9a-fA-F]{8})"
    r"|(?P<o>[0-7]{3})|(?P<c>.))",
    re.DOTALL,
)
_LETTERS = {
    "n": "\n",
    "t": "\t",
    "r": "\r",
    "a": "\a",
    "b": "\b",
    "f": "\f",
    "v": "\v",
    "\\": "\\",
    '"': '"',
}
_NAMES = {"{": "LBRACE", "}": "RBRACE", "[": "LBRACK", "]": "RBRACK", "=": "ASSIGN", ",": "COMMA"}


class _Parser:
    """Recursive descent with one token of lookahead."""

    def __init__(self, text: str, is_json: bool) -> None:
        self._text = text
        self._line_ends = [found.start() for found in re.finditer("\n", text)]
        self._is_json = is_json
        self._at = 0
        self._depth = 0
        self._token = self._next()

    def document(self) -> Object:
        """Parse a top-level JSON object, or HCL entries up to the end of the input."""
        tree = self._value() if self._is_json else Object(1, self._entries("eof"))
        assert isinstance(tree, Object)
        return tree

    def _entries(self, closing: str) -> tuple[HclEntry, ...]:
        entries: list[HclEntry] = []
        while self._token.kind != closing:
            if self._token.kind == "eof":
                raise self._error("object expected closing RBRACE got: EOF")
            entries.append(self._entry())
            if self._token.kind == ",":
                self._token = self._next()
        return tuple(entries)

    def _entry(self) -> HclEntry:
        first = self._token
        keys: list[str] = []
        while self._token.kind in ("ident", "string"):
            keys.append(self._take().text)
        if not keys:
            raise self._error(f"expected: IDENT | STRING got: {self._found()}")
        line = self._line(first)
        if self._token.kind in ("=", ":" if self._is_json else "=") and len(keys) == 1:
            self._token = self._next()
            return HclEntry(line, keys[0], self._value())
        if self._token.kind != "{":
            raise self._error("expected start of object ('{') or assignment ('=') after a key")
        value = self._value()
        for key in reversed(keys[1:]):
            value = Object(line, (HclEntry(line, key, value),))
        return HclEntry(line, keys[0], value)

    def _value(self) -> Tree:
        token = self._token
        line = self._line(token)
        match token.kind:
            case "string" | "heredoc":
                return Leaf(line, self._take().text)
            case "number" if len(token.text) <= NUMBER_LENGTH_MAX:
                self._token = self._next()
                return Leaf(line, _number(token.text), token.text)
            case "ident" if token.text in _WORDS and (token.text != "null" or self._is_json):
                self._token = self._next()
                return Leaf(line, _WORDS[token.text])
            case "{":
                return self._nested(self._object)
            case "[":
                return self._nested(self._list)
            case _:
                hint = "; a string needs double quotes" if token.kind == "ident" else ""
                raise self._error(f"Unknown token: {self._found()}{hint}")

    def _object(self) -> Tree:
        line = self._line(self._take())
        entries = self._entries("}")
        self._token = self._next()
        return Object(line, entries)

    def _list(self) -> Tree:
        line = self._line(self._take())
        items: list[Tree] = []
        while self._token.kind != "]":
            items.append(self._value())
            if self._token.kind == ",":
                self._token = self._next()
            elif self._token.kind != "]":
                raise self._error(
                    f"error parsing list, expected comma or list end, got: {self._found()}"
                )
        self._token = self._next()
        return Items(line, tuple(items))

    def _nested(self, read: Callable[[], Tree]) -> Tree:
        if self._depth >= DEPTH_MAX:
            raise self._error(f"objects and lists are nested more than {DEPTH_MAX} levels deep")
        self._depth += 1
        tree = read()
        self._depth -= 1
        return tree

    def _take(self) -> _Token:
        token, self._token = self._token, self._next()
        return token

    def _next(self) -> _Token:
        while True:
            start = self._at
            if start == len(self._text):
                return _Token("eof", "", start)
            if self._text[start] == '"':
                return self._string(start)
            match = _TOKENS.match(self._text, start)
            if match is None:
                raise self._error("illegal character", start)
            self._at = match.end()
            if match["heredoc"]:
                return self._heredoc(match)
            if match["skip"] is None:
                kind = match.lastgroup
                assert kind is not None
                return _Token(match[0] if kind == "sign" else kind, match[0], start)

    def _string(self, start: int) -> _Token:
        """Scan a quoted string, allowing nested quotes inside `${…}`."""
        at, depth = start + 1, 0
        while at < len(self._text):
            char = self._text[at]
            if char == "\\":
                at += 1
            elif char == '"' and not depth:
                break
            elif char == "\n" and not depth:
                raise self._error("literal not terminated", start)
            elif not self._is_json:
                if self._text.startswith("${", at):
                    depth += 1
                elif char == "}" and depth:
                    depth -= 1
            at += 1
        else:
            raise self._error("literal not terminated", start)
        self._at = at + 1
        raw = self._text[start : at + 1]
        if self._is_json:
            return _Token("string", json.loads(raw), start)
        try:
            return _Token("string", _ESCAPE.sub(_unescape, raw[1:-1]), start)
        except ValueError as error:
            raise self._error(str(error), start) from None

    def _heredoc(self, opening: re.Match[str]) -> _Token:
        end = re.compile(rf"^[ \t]*{re.escape(opening['tag'])}[ \t\r]*$", re.MULTILINE).search(
            self._text, self._at
        )
        if end is None:
            raise self._error("heredoc not terminated", opening.start())
        body = self._text[self._at : end.start()]
        self._at = end.end()
        if opening["heredoc"].startswith("<<-"):
            # Strip the closing marker's indentation, but only if every line has it.
            indent = end[0][: len(end[0]) - len(end[0].lstrip())]
            lines = [f"{line}\n" for line in body.split("\n")[:-1]]
            if all(line.startswith(indent) for line in lines):
                body = "".join(line.removeprefix(indent) for line in lines)
        return _Token("heredoc", body, opening.start())

    def _found(self) -> str:
        """Return the kind of the current token. Its text may be a secret."""
        return _NAMES.get(self._token.kind, self._token.kind.upper())

    def _line(self, token: _Token) -> int:
        return bisect_left(self._line_ends, token.start) + 1

    def _error(self, what: str, at: int | None = None) -> ConfigError:
        return _syntax_error(self._text, self._token.start if at is None else at, what)


def _syntax_error(text: str, at: int, problem: str) -> ConfigError:
    """Return the error for a position in the text. A recognized cause replaces `problem`."""
    start = text.rfind("\n", 0, at) + 1
    cause = foreign_syntax_in(text[start:].partition("\n")[0])
    if _VARIABLE.match(text, at):
        cause = "unexpanded variable; render the template first"
    line = text.count("\n", 0, at) + 1
    return ConfigError(f"At {line}:{at - start + 1}: {cause or problem}")


_WORDS: dict[str, Scalar] = {"true": True, "false": False, "null": None}


def _unescape(match: re.Match[str]) -> str:
    """Decode an escape sequence, or raise ValueError if it is invalid."""
    for base, digits in ((16, match["x"] or match["u"] or match["U"]), (8, match["o"])):
        if digits:
            if int(digits, base) > 0x10FFFF:
                raise ValueError("escape sequence is invalid Unicode code point")
            return chr(int(digits, base))
    if match["c"] not in _LETTERS:
        raise ValueError("illegal char escape")
    return _LETTERS[match["c"]]


def _number(text: str) -> int | float:
    if "x" in text.lower():
        return int(text, 16)
    return float(text) if any(char in text for char in ".eE") else int(text)


_JSON_STRING_OR_LAST_COMMA = re.compile(r'("(?:[^"\\]|\\.)*")|,(?=\s*[}\]])', re.DOTALL)


def _check_json(text: str) -> None:
    """Validate JSON with the standard parser, since ours accepts the looser HCL syntax.

    Trailing commas are allowed, as in Nomad.
    """
    text = _JSON_STRING_OR_LAST_COMMA.sub(lambda match: match[1] or " ", text)
    try:
        json.loads(text)
    except json.JSONDecodeError as error:
        is_comment = text.startswith(("//", "/*", "# "), error.pos)
        raise _syntax_error(
            text, error.pos, _COMMENT_IN_JSON if is_comment else error.msg
        ) from None
    except ValueError as error:  # an integer exceeds Python's digit limit
        raise ConfigError(str(error)) from None
    except RecursionError:
        raise ConfigError(
            f"objects and lists are nested more than {DEPTH_MAX} levels deep"
        ) from None

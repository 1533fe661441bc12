"""Parses and evaluates the `filter` query parameter on JSON rows.

Go evaluates filters on typed structs. JSON does not distinguish a struct from a map, so only an
unknown top-level field is an error; a missing or null nested field is treated as a missing map key.

Source: go-bexpr v0.1.12, grammar/grammar.peg and evaluate.go.
"""

import codecs
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from swimnomad.live.http.calls import parse_bool
from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.protocol.serf.query_filters import compile_expression

FILTER_CHARACTERS_MAX = 4096
DEPTH_MAX = 32
"""Maximum nesting depth of parentheses and `not`."""
PATTERNS_MAX = 8
"""Maximum uses of `matches` per filter, because a short pattern can compile to megabytes."""
PATTERN_CHARACTERS_MAX = 512

RowFilter = Callable[[Mapping[str, Any]], bool]

_NAME = r"[A-Za-z][A-Za-z0-9_/]*"
_STRING = r'"[^"]*"|`[^`]*`'
_STEP = rf"\.({_NAME}|[0-9]+)|\[\s*({_STRING})\s*\]"
_OPERAND = rf"{_NAME}(?:{_STEP})*|{_STRING}|-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?![^\s)])"
_OPERATOR = (
    r"\s*[=!]=\s*|\s+is\s+(?:not\s+)?(?:empty|nil)\b|\s+(?:not\s+)?(?:in|contains|matches)\s+"
)
_ESCAPE = r"\\(?:[abfnrtv\\]|[0-3][0-7]{2}|x[0-9A-Fa-f]{2}|u[0-9A-Fa-f]{4}|U[0-9A-Fa-f]{8})"


def compile_filter(expression: str) -> RowFilter:
    """Compile a filter expression into a predicate on rows.

    Raises:
        RequestFailed: With status 400, if the expression is malformed or exceeds a limit. The
            predicate raises it for an unknown field or an operator that does not suit the field.
    """
    if len(expression) > FILTER_CHARACTERS_MAX:
        raise _malformed(f"more than {FILTER_CHARACTERS_MAX} characters")
    return _Parser(expression).parse()


class _Parser:
    """A recursive-descent parser. Precedence, lowest first: `or`, `and`, `not`, comparison."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._position = 0
        self._patterns = 0

    def parse(self) -> RowFilter:
        result = self._disjunction(0)
        self._expect(r"\s*\Z", '"and", "or" or the end')
        return result

    def _disjunction(self, depth: int) -> RowFilter:
        terms = [self._conjunction(depth)]
        while self._accept(r"\s+or\b"):
            terms.append(self._conjunction(depth))
        return lambda row: any(term(row) for term in terms)

    def _conjunction(self, depth: int) -> RowFilter:
        factors = [self._factor(depth)]
        while self._accept(r"\s+and\b"):
            factors.append(self._factor(depth))
        return lambda row: all(factor(row) for factor in factors)

    def _factor(self, depth: int) -> RowFilter:
        if depth > DEPTH_MAX:
            raise _malformed(f"nested more than {DEPTH_MAX} levels deep")
        self._accept(r"\s+")
        if self._accept(r"not(?=[\s(])"):
            negated = self._factor(depth + 1)
            return lambda row: not negated(row)
        if self._accept(r"\("):
            group = self._disjunction(depth + 1)
            self._expect(r"\s*\)", '")"')
            return group
        return self._comparison()

    def _comparison(self) -> RowFilter:
        selector = self._expect(_OPERAND, "a selector or a value")
        words = self._expect(_OPERATOR, "an operator").split()
        operator, is_negated = words[-1], "not" in words or "!=" in words
        is_unary = operator in ("empty", "nil")
        value = "" if is_unary else self._expect(_OPERAND, "a selector or a value")
        if operator == "in":
            selector, value = value, selector
        path, test = _path(selector), self._test(operator, _literal(value))

        def compare(row: Mapping[str, Any]) -> bool:
            try:
                field = _look_up(row, path)
                return (is_unary if field is None else test(field)) != is_negated
            except ValueError as error:
                text = f"failed to read result page: {selector}: {error}"
                raise RequestFailed(text, status=400) from None

        return compare

    def _test(self, operator: str, value: str) -> Callable[[object], bool]:
        if operator == "empty":
            return _is_empty
        if operator == "nil":
            # Nomad filters on the full job, and a list shows its nil blocks as false.
            return lambda field: field is False
        if operator != "matches":
            return partial(_contains if operator in ("in", "contains") else _equals, value)
        self._patterns += 1
        if self._patterns > PATTERNS_MAX:
            raise _malformed(f"more than {PATTERNS_MAX} regular expressions")
        pattern = compile_expression(value, PATTERN_CHARACTERS_MAX)
        if isinstance(pattern, str):
            raise _malformed(f"invalid regular expression: {pattern}")
        return partial(_matches, pattern.search)

    def _accept(self, pattern: str) -> re.Match[str] | None:
        if found := re.compile(pattern, re.ASCII).match(self._text, self._position):
            self._position = found.end()
        return found

    def _expect(self, pattern: str, what: str) -> str:
        if found := self._accept(pattern):
            return found[0]
        raise _malformed(f"expected {what} at character {self._position + 1}")


def _malformed(reason: str) -> RequestFailed:
    text = f"failed to create result paginator: failed to read filter expression: {reason}"
    return RequestFailed(text, status=400)


def _literal(operand: str) -> str:
    """Return a literal's text, processing Go's escapes only inside double quotes."""
    if operand.startswith("`"):
        return operand[1:-1]
    if not operand.startswith('"'):
        return operand
    if "\\" not in re.sub(_ESCAPE, "", operand):
        with suppress(UnicodeError):
            quoted = operand[1:-1].encode("utf-8", "surrogateescape")
            return re.sub(_ESCAPE.encode(), _unescape, quoted).decode("utf-8", "surrogateescape")
    raise _malformed(f"invalid escape in {operand}")


def _unescape(escape: re.Match[bytes]) -> bytes:
    # In Go, \u and \U denote a character and every other escape denotes one byte.
    encoding = "utf-8" if escape[0][1] in b"uU" else "latin-1"
    return codecs.decode(escape[0], "unicode_escape").encode(encoding)


def _path(selector: str) -> list[str]:
    """Split a selector, `A.b["c"].0` or the JSON pointer `"/A/b/c/0"`, into keys."""
    if selector.startswith('"/'):
        return [key.replace("~1", "/").replace("~0", "~") for key in selector[2:-1].split("/")]
    if not selector[0].isalpha():
        raise _malformed(f"{selector} is not a selector")
    return [name or _literal(quoted) for name, quoted in re.findall(_STEP, f".{selector}")]


def _look_up(row: Mapping[str, Any], path: Sequence[str]) -> object:
    if path[0] not in row:
        raise ValueError("this list has no such field")
    field: object = row
    for key in path:
        if isinstance(field, Mapping):
            field = field.get(key)
        elif isinstance(field, list | tuple) and key.isdecimal():
            field = field[int(key)] if int(key) < len(field) else None
        elif field is not None:
            raise ValueError(f'cannot select "{key}" from a value that is not a map')
    return field


def _equals(value: str, field: object) -> bool:
    """Compare a field with a literal, which is parsed according to the field's type."""
    if isinstance(field, str):
        return field == value
    if isinstance(field, bool):
        if (wanted := parse_bool(value)) is None:
            raise ValueError(f'"{value}" is not a boolean')
        return field == wanted
    if isinstance(field, int | float):
        with suppress(ValueError):
            return field == int(value, 0)  # A float would round a time in nanoseconds.
        with suppress(ValueError):
            return field == float(value)
        raise ValueError(f'"{value}" is not a number')
    raise ValueError("only strings, numbers and booleans can be compared")


def _contains(value: str, field: object) -> bool:
    if isinstance(field, str | Mapping):
        return value in field
    if isinstance(field, list | tuple):
        return any(_equals(value, item) for item in field if item is not None)
    raise ValueError('"in" and "contains" need a string, a list or a map')


def _is_empty(field: object) -> bool:
    if not isinstance(field, str | Mapping | list | tuple):
        raise ValueError('"is empty" needs a string, a list or a map')
    return not field


def _matches(search: Callable[[str], object], field: object) -> bool:
    if not isinstance(field, str):
        raise ValueError('"matches" needs a string')
    return bool(search(field.encode("utf-8", "surrogateescape").decode("utf-8", "replace")))

"""The built-in functions of Go templates that are useful in address templates.

Source: Go's text/template, package documentation.
"""

import operator
import re
from collections.abc import Callable
from typing import Any

from swimnomad.nomad.config.sockaddr.syntax import EvaluationError
from swimnomad.nomad.config.sockaddr.values import is_true, kind_of, written

_VERB = re.compile(r"%(?P<flags>[-+ 0#]*)(?P<width>[0-9]*)(?P<verb>.?)", re.DOTALL)
_WIDTH_MAX = 1000


def either(*values: object) -> object:
    """Implement `or`: return the first truthy value, or else the last."""
    return next(filter(is_true, values), values[-1])


def both(*values: object) -> object:
    """Implement `and`: return the first falsy value, or else the last."""
    return next((value for value in values if not is_true(value)), values[-1])


def length(value: object) -> int:
    """Implement `len`: count the bytes of a string or the items of a list."""
    if isinstance(value, str):
        return len(value.encode())
    if isinstance(value, tuple):
        return len(value)
    raise EvaluationError(f"{kind_of(value)} has no length")


def index(value: object, *places: object) -> object:
    """Implement `index`: return the list item at a zero-based position."""
    for place in places:
        if not isinstance(value, tuple):
            raise EvaluationError(f"cannot index {kind_of(value)}")
        if isinstance(place, bool) or not isinstance(place, int):
            raise EvaluationError(f"a list index must be a number, got {kind_of(place)}")
        if not 0 <= place < len(value):
            raise EvaluationError(f"index out of range: {place} of {len(value)}")
        value = value[place]
    return value


def equals(first: object, *others: object) -> bool:
    """Implement `eq`: return whether the first value equals any of the others."""
    for other in others:
        _check_comparable(first, other)
    return first in others


def differs(first: object, second: object) -> bool:
    """Implement `ne`."""
    return not equals(first, second)


def _order(compare: Callable[[Any, Any], bool]) -> Callable[[object, object], bool]:
    def ordered(first: object, second: object) -> bool:
        _check_comparable(first, second)
        if isinstance(first, bool):
            raise EvaluationError("booleans cannot be ordered")
        return compare(first, second)

    return ordered


def _check_comparable(first: object, second: object) -> None:
    kinds = {type(first), type(second)}
    if len(kinds) != 1 or not kinds <= {str, int, bool}:
        raise EvaluationError(
            f"incompatible types for comparison: {kind_of(first)} and {kind_of(second)}"
        )


def joined(*values: object) -> str:
    """Implement `print`: concatenate values, with a space between adjacent non-strings."""
    text = ""
    for number, value in enumerate(values):
        if number and not isinstance(value, str) and not isinstance(values[number - 1], str):
            text += " "
        text += written(value)
    return text


def formatted(pattern: object, *values: object) -> str:
    """Implement `printf` with the verbs %v, %s, %d, %q, %t, %x and %%."""
    if not isinstance(pattern, str):
        raise EvaluationError(f"expected a string, got {kind_of(pattern)}")
    rest = list(values)

    def fill(found: re.Match[str]) -> str:
        verb = found["verb"]
        if verb == "%":
            return "%"
        if not rest:
            raise EvaluationError(f"missing printf argument for {found[0]}")
        return _field(found, rest.pop(0))

    text = _VERB.sub(fill, pattern)
    if rest:
        raise EvaluationError(f"too many arguments for the printf format ({len(rest)} unused)")
    return text


def _field(found: re.Match[str], value: object) -> str:
    verb, flags = found["verb"], found["flags"]
    width = int(found["width"][:5] or 0)
    if width > _WIDTH_MAX:
        raise EvaluationError(f"printf field width must be at most {_WIDTH_MAX}")
    is_number = isinstance(value, int) and not isinstance(value, bool)
    if verb in "vst" and verb:
        text = written(value)
    elif verb == "q" and isinstance(value, str):
        text = '"' + value.replace("\\", "\\\\").replace('"', '\\"') + '"'
    elif verb in ("d", "x") and is_number:
        text = format(value, verb)
    else:
        raise EvaluationError(f"printf cannot format {kind_of(value)} as {found[0]}")
    if "+" in flags and is_number and not text.startswith("-"):
        text = f"+{text}"
    if "-" in flags:
        return text.ljust(width)
    return text.zfill(width) if "0" in flags and is_number else text.rjust(width)


BUILTINS: dict[str, tuple[Callable[..., object], int, int | None]] = {
    "and": (both, 1, None),
    "or": (either, 1, None),
    "not": (lambda value: not is_true(value), 1, 1),
    "len": (length, 1, 1),
    "index": (index, 1, None),
    "eq": (equals, 2, None),
    "ne": (differs, 2, 2),
    "lt": (_order(operator.lt), 2, 2),
    "le": (_order(operator.le), 2, 2),
    "gt": (_order(operator.gt), 2, 2),
    "ge": (_order(operator.ge), 2, 2),
    "print": (joined, 0, None),
    "println": (lambda *values: " ".join(map(written, values)) + "\n", 0, None),
    "printf": (formatted, 1, None),
}
"""Each built-in with its minimum and maximum argument count; None means unlimited."""

"""Reads single lines of a journal, which may be damaged."""

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from swimnomad.errors import UsageError
from swimnomad.journal.types import read_struct

LATEST = 1e10
"""Largest accepted timestamp in seconds, about 300 years."""


@contextmanager
def errors_at(where: str) -> Iterator[None]:
    """Convert any error caused by a malformed line into a `UsageError` with its location."""
    try:
        yield
    except UsageError as error:
        raise UsageError(f"{where}: {error}") from None
    except (KeyError, TypeError, ValueError, AttributeError, OverflowError) as error:
        found = f"{type(error).__name__}: {error}"[:200]
        raise UsageError(f"{where}: invalid journal line: {found}") from None


def parse_line(text: str, where: str) -> dict[str, Any]:
    """Parse one line. An error starts with `where`."""
    try:
        line = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise UsageError(f"{where}: invalid journal line: {error}") from None
    if not isinstance(line, dict):
        raise UsageError(f"{where}: invalid journal line")
    return line


def time_of(value: float) -> float:
    """Validate a timestamp. Extreme values would break the core's tick calculation."""
    time = float(value)
    if not abs(time) <= LATEST:
        raise ValueError(f"{value!r} is not a valid time in seconds")
    return time


def read_fields(kind: type, line: Mapping[str, Any]) -> object:
    """Return the input or the effect of this type that a line holds."""
    return read_struct(kind, {key.removesuffix("_"): value for key, value in line.items()})

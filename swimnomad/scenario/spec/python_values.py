"""Converts the scalar arguments of the Python API to the syntax of scenario files."""

import os
from datetime import timedelta
from decimal import Decimal
from numbers import Integral, Real

from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.spec.units import parse_duration

Duration = str | float | timedelta
"""A time span: text with a unit, such as `"200ms"` or `"1m30s"`, a number of seconds, or a
`timedelta`. Inside a mapping, a duration needs a unit or must be a `timedelta`."""


def timed(value: object) -> object:
    """Add the unit to a number of seconds, and return any other value unchanged."""
    is_number = isinstance(value, Real) and not isinstance(value, bool)
    return f"{scalar_text(value)}s" if is_number else value


def scalar_text(value: object) -> str:
    """Return a value as it is written in a scenario file.

    Raises:
        TypeError: If the value is not text, a number, a boolean, a path or a `timedelta`.
    """
    match value:
        case bool():
            return str(value).lower()
        case str() | os.PathLike():
            # YAML cannot write a subclass, such as NumPy's strings or a member of a `StrEnum`.
            return str.__str__(os.fsdecode(value))
        case timedelta():
            return f"{scalar_text(value.total_seconds())}s"
        case Integral():
            return str(int(value))
        case Real():
            return format(Decimal(repr(float(value))), "f").removesuffix(".0")
        case _:
            raise TypeError(f"expected text or a number, got {type(value).__name__}")


def seconds_of(name: str, duration: object) -> float:
    """Return the seconds of a `Duration` argument.

    Raises:
        ConfigError: If it is invalid.
    """
    try:
        return parse_duration(scalar_text(timed(duration)))
    except UsageError as error:
        raise ConfigError(f"{name}: {error}") from None

"""Parsing and formatting of Go durations such as `1h2m3.5s`, `250ms` and `0s`.

Source: Go's time package, ParseDuration, Duration.String.
"""

import re

from swimnomad.errors import UsageError

_UNITS = {
    "h": 3600.0,
    "m": 60.0,
    "s": 1.0,
    "ms": 1e-3,
    "us": 1e-6,
    "µs": 1e-6,
    "\u03bcs": 1e-6,  # Greek mu. Go accepts both it and the micro sign above.
    "ns": 1e-9,
}
_PART = re.compile("([0-9]+(?:[.][0-9]*)?|[.][0-9]+)(h|ms|m|s|us|µs|\u03bcs|ns)")
_SECONDS_MAX = 2**63 / 1e9
"""The longest Go duration (64-bit nanoseconds) in seconds, about 292 years."""


def parse_duration(text: str) -> float:
    """Parse a Go duration into seconds: an optional sign, then numbers with units, or `0`.

    Raises:
        UsageError: If the text is not a duration or exceeds Go's range.
    """
    rest = text[1:] if text[:1] in ("+", "-") else text
    if rest == "0":
        return 0.0
    total, end = 0.0, 0
    for part in _PART.finditer(rest):
        if part.start() != end:
            break
        total += float(part[1]) * _UNITS[part[2]]
        end = part.end()
    if not rest or end != len(rest) or total >= _SECONDS_MAX:
        raise UsageError(
            f'{text!r} is not a duration; expected a value like "30s", "1.5h" or "2m30s"'
        )
    return -total if text[0] == "-" else total


def duration_text(seconds: float) -> str:
    """Format seconds as a Go duration, with nanosecond precision."""
    nanoseconds = round(seconds * 1e9)
    if nanoseconds == 0:
        return "0s"
    sign, nanoseconds = ("-", -nanoseconds) if nanoseconds < 0 else ("", nanoseconds)
    for unit, size in (("ns", 1), ("µs", 1_000), ("ms", 1_000_000)):
        if nanoseconds < size * 1000:
            return f"{sign}{_decimal(nanoseconds, size)}{unit}"
    minutes, rest = divmod(nanoseconds, 60 * 10**9)
    hours, minutes = divmod(minutes, 60)
    text = f"{hours}h{minutes}m" if hours else f"{minutes}m" if minutes else ""
    return f"{sign}{text}{_decimal(rest, 10**9)}s"


class Duration(float):
    """A number of seconds that prints as a Go duration."""

    def __str__(self) -> str:
        return duration_text(self)


def _decimal(value: int, size: int) -> str:
    whole, fraction = divmod(value, size)
    digits = f"{fraction:0{len(str(size)) - 1}d}".rstrip("0") if size > 1 else ""
    return f"{whole}.{digits}" if digits else str(whole)

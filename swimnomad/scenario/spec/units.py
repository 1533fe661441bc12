"""Parsing and formatting of quantities in scenario files, such as `200ms`, `5s` and `10%`."""

import re
from decimal import Decimal

from swimnomad.base.latency import Latency
from swimnomad.errors import UsageError

_UNIT_NAMES = {
    86400.0: ("d", "day", "days"),
    3600.0: ("h", "hr", "hour", "hours"),
    60.0: ("m", "min", "mins", "minute", "minutes"),
    1.0: ("s", "sec", "secs", "second", "seconds"),
    1e-3: ("ms",),
    1e-6: ("us", "\u00b5s", "\u03bcs"),  # the micro sign and the Greek letter
    1e-9: ("ns",),
}
UNITS = {name: seconds for seconds, names in _UNIT_NAMES.items() for name in names}
DURATION_MAX = 7 * 24 * 3600.0
PERIOD_MAX = 3653 * 24 * 3600.0
NUMBER_PATTERN = r"(\d+(?:\.\d+)?|\.\d+)"
_DURATION_PART = rf"{NUMBER_PATTERN}\s*({'|'.join(sorted(UNITS, key=len, reverse=True))})\s*"
DURATION_PATTERN = rf"(?:{_DURATION_PART})+"
_DURATION = re.compile(DURATION_PATTERN)
_SHARE = re.compile(rf"{NUMBER_PATTERN}\s*(%?)")

_DECIMAL = {"k": 1e3, "K": 1e3, "M": 1e6, "G": 1e9}
BYTE_UNITS = {
    "B": 1.0,
    **{f"{prefix}B": size for prefix, size in _DECIMAL.items()},
    **{"KiB": 2.0**10, "MiB": 2.0**20, "GiB": 2.0**30},
    **{prefix + bits: size / 8 for prefix, size in _DECIMAL.items() for bits in ("bit", "bps")},
}
"""Bytes per unit. `kb` and `Mb` are missing because they are used for both bits and bytes."""
BYTES_PATTERN = rf"{NUMBER_PATTERN}\s*({'|'.join(BYTE_UNITS)})(?:/s)?"
_BYTES = re.compile(BYTES_PATTERN)
_COMMA = re.compile(r"(-?\d{1,12}),(\d{1,12})(\s*[^\d\s,.]{0,8})")
BYTES_ALLOWED = "a size or a rate per second, such as 1500B, 64kB, 1MB or 10Mbit"
DURATION_ALLOWED = "a duration such as 200ms, 5s, 2m or 1h"
SHARE_ALLOWED = "a percentage or fraction such as 5% or 0.05"


def comma_advice(text: str) -> str:
    """Return a hint for a number with a comma, such as `1,5s`; otherwise an empty string."""
    match = _COMMA.fullmatch(text.strip())
    if match is None:
        return ""
    whole, digits, unit = match.groups()
    decimal = f"write `{whole}.{digits}{unit}`"
    may_be_thousands = len(digits) == 3 and int(whole) != 0
    return f"{decimal} or `{whole}{digits}{unit}`" if may_be_thousands else decimal


def invalid(text: str, allowed: str) -> UsageError:
    """Return the error for text that is not the expected kind of number."""
    if advice := comma_advice(text):
        return UsageError(f"a number cannot contain a comma, got {text!r}; {advice}")
    return UsageError(f"expected {allowed}, got {text[:80]!r}")


def parse_duration(text: str) -> float:
    """Parse a duration such as `200ms`, `5min` or `1m30s` into seconds; `0` needs no unit.

    Raises:
        UsageError: If the text is not a duration, or is longer than a week.
    """
    if text.strip() == "0":
        return 0.0
    seconds = duration_seconds(text)
    if seconds is None or seconds > DURATION_MAX:
        raise invalid(text, f"{DURATION_ALLOWED}, at most a week")
    return seconds


def parse_period(text: str) -> float:
    """Parse a duration that may be longer than a week into seconds.

    Raises:
        UsageError: If the text is not a duration, or is longer than ten years.
    """
    seconds = 0.0 if text.strip() == "0" else duration_seconds(text)
    if seconds is None or seconds > PERIOD_MAX:
        raise invalid(text, f"{DURATION_ALLOWED}, at most ten years")
    return seconds


def duration_seconds(text: str) -> float | None:
    """Parse a duration into seconds with no upper limit; return None if it is invalid."""
    if not is_duration(text):
        return None
    parts = [(float(number), UNITS[unit]) for number, unit in re.findall(_DURATION_PART, text)]
    units = [unit for _, unit in parts]
    if units != sorted(set(units), reverse=True):  # `5s5s` and `30s1m` are probably typos.
        return None
    seconds = sum(number * unit for number, unit in parts)
    # Round so that 200ms is exactly 0.2. Plain seconds are not rounded, so that every float
    # survives `write_duration`.
    return seconds if units == [1.0] else round(seconds, 9)


def is_duration(text: str) -> bool:
    """Return whether the text has the form of a duration with a unit."""
    return _DURATION.fullmatch(text.strip()) is not None


def parse_signed(text: str) -> float:
    """Parse a possibly negative duration into seconds.

    Raises:
        UsageError: If the text is not a duration.
    """
    text = text.strip()
    return -parse_duration(text[1:]) if text.startswith("-") else parse_duration(text)


def write_signed(seconds: float) -> str:
    """Return text that `parse_signed` parses to exactly this value."""
    return f"-{write_duration(-seconds)}" if seconds < 0 else write_duration(seconds)


def parse_share(text: str) -> float:
    """Parse a probability such as `5%` or `0.05`.

    Raises:
        UsageError: If the text is not a rate, or is above 100%.
    """
    match = _SHARE.fullmatch(text.strip())
    if match:
        share = float(match[1]) / 100 if match[2] else float(match[1])
        if share <= 1:
            return share
    raise invalid(text, f"{SHARE_ALLOWED}, at most 100%")


def parse_bytes(text: str) -> float:
    """Parse a size or rate such as `1500B`, `64kB` or `10Mbit` into bytes or bytes per second.

    Raises:
        UsageError: If the text is not a size.
    """
    match = _BYTES.fullmatch(text.strip())
    if match:
        return float(match[1]) * BYTE_UNITS[match[2]]
    raise invalid(text, BYTES_ALLOWED)


def parse_size(text: str) -> int:
    """Parse a size such as `300B` or `1MB` into whole bytes.

    Raises:
        UsageError: If the text is not a size.
    """
    if not _BYTES.fullmatch(text.strip()) or "/" in text or len(text) > 40:
        raise invalid(text, "a size such as 300B, 64kB or 1MB")
    return round(parse_bytes(text))


def write_bytes(count: float) -> str:
    """Return text that `parse_bytes` parses to exactly this value."""
    return f"{_positional(float(count))}B"


def write_duration(seconds: float) -> str:
    """Return text that `parse_duration` parses to exactly this value, in ms below one second."""
    plain = f"{_positional(seconds)}s"
    short = f"{_positional(round(seconds * 1000, 6))}ms"
    return short if 0 < seconds < 1 and parse_duration(short) == seconds else plain


def write_share(share: float) -> str:
    """Return text that `parse_share` parses to exactly this value, preferably a percentage."""
    percent = f"{_positional(round(share * 100, 6))}%"
    return percent if parse_share(percent) == share else _positional(share)


def _positional(number: float) -> str:
    """Return the shortest representation of a float that has no exponent."""
    text = format(Decimal(repr(number)), "f")
    return text.removesuffix(".0")


def show_seconds(seconds: float) -> str:
    """Format a measured duration with three significant digits: `2.5 ms`, `4.87 s`, `60 min`."""
    if 0 < seconds < 0.9995:
        return f"{round(seconds * 1000, 2):.3g} ms"
    if seconds < 999.5:
        return f"{seconds:.3g} s"
    return f"{seconds / 60:.3g} min" if seconds < 36_000 else f"{seconds / 3600:.3g} h"


def show_fraction(fraction: float, below: float = 1.0) -> str:
    """Format a fraction as a percentage, with enough digits to show that it is `below` another."""
    digits = 3
    while fraction < below and digits < 15 and float(f"{fraction:.{digits}g}") >= below:
        digits += 1
    return f"{_positional(float(f'{100 * fraction:.{digits}g}'))}%"


def show_short(seconds: float) -> str:
    """Format a duration from a scenario file without rounding it: `200 ms`, `5 s`."""
    return f"{seconds * 1000:g} ms" if 0 < seconds < 1 else f"{seconds:g} s"


def show_latency(delay: Latency) -> str:
    """Describe a delay distribution for use in a sentence."""
    match delay.kind:
        case "trace":
            return "recorded amounts"
        case "constant":
            return show_short(delay.a)
        case "uniform":
            return f"{show_short(delay.a)} to {show_short(delay.b)}"
        case "quantiles":
            return f"about {show_short(delay.quantile(0.5))}"
        case _:
            return f"about {show_short(delay.a)}"

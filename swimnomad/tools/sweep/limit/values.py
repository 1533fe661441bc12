"""The range of `--limit KEY=LOW..HIGH`, and the round values in it that a search may run."""

import math
import re
from collections.abc import Callable
from dataclasses import dataclass
from decimal import Decimal

from swimnomad.errors import UsageError
from swimnomad.scenario.spec.units import (
    BYTE_UNITS,
    NUMBER_PATTERN,
    duration_seconds,
    write_duration,
)
from swimnomad.tools.report.axes import nice_step
from swimnomad.tools.sweep.settings import Setting, checked_setting

DECADE = (
    *(1.0, 1.1, 1.2, 1.3, 1.4, 1.5, 1.6, 1.8, 2.0, 2.2, 2.4, 2.6, 2.8),
    *(3.0, 3.3, 3.6, 4.0, 4.5, 5.0, 5.5, 6.0, 6.5, 7.0, 7.5, 8.0, 9.0),
)
"""The values in each power of ten of a wide range. Neighbours differ by about a tenth."""
WIDE_RATIO = 4
"""Ratio of the ends from which a range is divided geometrically."""
STEPS_MAX = 50
"""Maximum number of equal steps in a narrow range."""
ZERO_RATIO = 1000
"""In a range from zero, the ratio of the high end to the smallest other value."""
_QUANTITY = re.compile(rf"([a-z]+ )?{NUMBER_PATTERN} ?([A-Za-z%/]*)", re.ASCII)
_LENGTH_MAX = 24


@dataclass(frozen=True)
class Quantity:
    """A number with the text around it, as in `5%` or `random 20`.

    Durations have the unit `s`, sizes `B`, and bandwidths that were written per second `B/s`.
    """

    number: float
    unit: str = ""
    prefix: str = ""

    def write(self, number: float) -> str:
        """Return another number of this kind as a scenario file has it."""
        if self.unit == "s":
            return write_duration(number)
        unit = self.unit
        if unit in ("B", "B/s"):
            multiple = next((one for one in ("GB", "MB", "kB") if number >= BYTE_UNITS[one]), "B")
            number, unit = number / BYTE_UNITS[multiple], multiple + unit.removeprefix("B")
        return f"{self.prefix}{Decimal(f'{number:.12g}'):f}{unit}"


def read_quantity(text: str) -> Quantity | None:
    """Parse a number, duration, percentage or size; return None for any other text."""
    text = text.strip()
    if len(text) > _LENGTH_MAX:
        return None
    if (seconds := duration_seconds(text)) is not None:
        return Quantity(seconds, "s")
    match = _QUANTITY.fullmatch(text)
    if match is None:
        return None
    number, unit = float(match[2]), match[3]
    if (size := unit.removesuffix("/s")) in BYTE_UNITS:
        return Quantity(number * BYTE_UNITS[size], "B" + unit.removeprefix(size))
    return Quantity(number, unit, match[1] or "")


@dataclass(frozen=True)
class Range:
    """A key of the scenario file, and the ends between which its limit is searched."""

    key: str
    low: float
    high: Quantity

    @property
    def ends(self) -> Setting:
        """The key with its lowest and its highest value."""
        return Setting(self.key, (self.high.write(self.low), self.high.write(self.high.number)))

    @property
    def argument(self) -> str:
        """The value of `--limit`."""
        return f"{self.key}={'..'.join(self.ends.values)}"

    def number(self, text: str) -> float | None:
        """Return a value in the unit of the range, or None if it is of another kind."""
        quantity = read_quantity(text)
        if quantity is None or quantity.prefix != self.high.prefix:
            return None
        if quantity.unit.removesuffix("/s") == self.high.unit.removesuffix("/s"):
            return quantity.number
        # A file may give a rate as a fraction or as a percentage.
        factor = {("", "%"): 100, ("%", ""): 0.01}.get((quantity.unit, self.high.unit))
        return None if factor is None else quantity.number * factor

    def values(self, accepts: Callable[[str], bool]) -> list[str]:
        """Return the candidates in ascending order, including both ends.

        Args:
            accepts: Returns whether a value is valid. It reveals keys that take only integers.
        """
        low, high = self.low, self.high.number
        numbers = _geometric(low, high) if high >= low * WIDE_RATIO else _linear(low, high)
        is_whole = self.high.unit == "B" or (
            low.is_integer() and high.is_integer() and not accepts(self.high.write(low + 0.5))
        )
        rounded = {float(round(one) if is_whole else f"{one:.12g}") for one in numbers}
        inner = sorted(number for number in rounded if low < number < high)
        return [self.high.write(number) for number in (low, *inner, high)]


def _geometric(low: float, high: float) -> list[float]:
    low = low or high / ZERO_RATIO
    powers = range(math.floor(math.log10(low)), math.floor(math.log10(high)) + 1)
    numbers = (digits * 10.0**power for power in powers for digits in DECADE)
    return [number for number in numbers if number >= low]


def _linear(low: float, high: float) -> list[float]:
    step = nice_step(high - low, STEPS_MAX)
    return [count * step for count in range(math.floor(low / step), math.ceil(high / step))]


def parse_range(text: str) -> Range:
    """Parse `KEY=LOW..HIGH`.

    Raises:
        UsageError: If the text is malformed, the ends have different units, or are out of order.
    """
    key, _, ends = text.partition("=")
    first, _, last = ends.partition("..")
    low, high = read_quantity(first), read_quantity(last)
    if low is None or high is None or last.startswith("."):
        raise UsageError(
            "expected KEY=LOW..HIGH with numbers, durations, percentages or sizes that are not"
            f" negative, such as cluster.nodes=10..500 or steps[0].pause.for=1s..2m,"
            f" got {text[:80]!r}"
        )
    key = checked_setting(key.strip(), (first, last)).key
    if low != Quantity(0.0) and (low.unit, low.prefix) != (high.unit, high.prefix):
        raise UsageError(f"{key}: expected the same kind of unit at both ends, got {ends!r}")
    if low.number >= high.number:
        raise UsageError(f"{key}: expected LOW to be less than HIGH, got {ends!r}")
    return Range(key, low.number, high)

"""The settings of a sweep: keys of the scenario file, each with the values to try."""

import re
from collections.abc import Iterator, Sequence
from itertools import pairwise

from swimnomad.base.redaction import KnownSecrets, redact_variable
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.scenario.spec.units import comma_advice, duration_seconds

_KEY = re.compile(r"[^\s.\[\]]+(\[\d{1,6}\])*(\.[^\s.\[\]]+(\[\d{1,6}\])*)*")
_PART = re.compile(r"\[(\d+)\]|([^.\[\]]+)")
_CONDITION = re.compile(r"cluster\.(nodes|clients)|.*\.loss(\.rate)?")
_OPENING, _CLOSING = "[{", "]}"


class SettingError(UsageError):
    """A setting is invalid. The message names it as the command line does.

    Attributes:
        key: The key, or the part of it that is invalid. It is empty if no single one is.
        problem: The message without the option and the key.
    """

    def __init__(self, key: str, problem: str) -> None:
        super().__init__(key, problem)
        self.key, self.problem = key, problem

    def __str__(self) -> str:
        option = f"--set {self.key}" if self.key else "--set"
        return f"{option}: {self.problem}"


class Setting(Value, frozen=True):
    """A key of the scenario file, such as `cluster.overrides.probe_interval`, and its values."""

    key: str
    values: tuple[str, ...]

    @property
    def masked(self) -> Setting:
        """The setting as it is shown and saved. A number distinguishes values with a secret."""
        values = []
        for number, value in enumerate(self.values, 1):
            with KnownSecrets({"": value} if ".env." in self.key else {}):
                shown = redact_variable(self.key, value)
            values.append(f"{shown}#{number}" if shown != value and len(self.values) > 1 else shown)
        return type(self)(self.key, tuple(values))

    @property
    def argument(self) -> str:
        """The value of `--set` in a command that is shown or saved."""
        return f"{self.key}={','.join(self.masked.values)}"

    @property
    def numbers(self) -> list[float] | None:
        """The values as numbers, if all are counts, rates or durations."""
        numbers = [number for value in self.values if (number := _number(value)) is not None]
        return numbers if len(numbers) == len(self.values) else None

    @property
    def is_condition(self) -> bool:
        """Whether it is a size or a loss rate, which a cluster has rather than chooses."""
        return _CONDITION.fullmatch(self.key) is not None and self.numbers is not None


def _number(text: str) -> float | None:
    if match := re.fullmatch(r"(\d{1,12}(?:\.\d+)?) ?(%?)", text):
        return float(match[1]) / (100 if match[2] else 1)
    return duration_seconds(text)


def parse_setting(text: str) -> Setting:
    """Parse `KEY=VALUE,VALUE,…`, ignoring commas inside brackets or quotes.

    Raises:
        UsageError: If the text is malformed.
    """
    key, equals, rest = text.partition("=")
    key = key.strip()
    if not equals or _KEY.fullmatch(key) is None:
        raise UsageError(
            "expected KEY=VALUE,VALUE,…, such as cluster.nodes=5,50 or steps[0].loss.rate=1%,5%,"
            f" got {text[:80]!r}"
        )
    parts = list(_split(key, rest))
    _check_decimal_comma(key, parts)
    values = [value.strip() for value in parts]
    if not all(values):
        raise UsageError(f"{key}: empty value in {rest[:80]!r}")
    if again := next((value for value in values if values.count(value) > 1), None):
        raise UsageError(f"{key}: duplicate value {again[:80]!r}")
    return Setting(key, tuple(values))


def checked_setting(key: str, values: Sequence[str]) -> Setting:
    """Return a setting whose values are already separate.

    Raises:
        UsageError: If the key is malformed or a value is missing.
    """
    if _KEY.fullmatch(key) is None:
        raise UsageError(f"expected a key such as cluster.nodes or steps[0].loss.rate, got {key!r}")
    if not values or not all(values):
        raise UsageError(f"{key}: expected at least one value, and no empty one")
    return Setting(key, tuple(values))


def _check_decimal_comma(key: str, values: Sequence[str]) -> None:
    """Reject likely decimal commas, such as `1,5%` and `0,05`; `0,5%` means 0% and 5%."""
    for first, second in pairwise(values):
        # Keep leading spaces in `digits`: `1, 5s` is clearly two values.
        whole, digits = first.strip(), second.rstrip()
        unit = digits.lstrip("0123456789").strip()
        has_leading_zero = re.match(r"0\d", digits) is not None
        advice = comma_advice(f"{whole},{digits}")
        if advice and (has_leading_zero or (unit and int(whole))):
            two = f"`{whole}{unit},{digits}`" if unit else f"`{whole}, {digits}`"
            raise UsageError(
                f"{key}: '{whole},{digits}' is ambiguous; {advice} for one value, {two} for two"
            )
    stripped = [value.strip() for value in values]
    if "1" in stripped and any(value.endswith("%") for value in stripped):
        raise UsageError(f"{key}: 1 is ambiguous in a list of percentages; write `1%` or `100%`")


def _split(key: str, text: str) -> Iterator[str]:
    """Split `text` at commas that are outside brackets and quotes."""
    depth, quote, start = 0, "", 0
    for place, letter in enumerate(text):
        if quote:
            quote = "" if letter == quote else quote
        elif letter in "\"'":
            quote = letter
        elif letter in _OPENING:
            depth += 1
        elif letter in _CLOSING:
            depth -= 1
        elif letter == "," and depth == 0:
            yield text[start:place]
            start = place + 1
    if depth or quote:
        raise UsageError(f"{key}: unclosed bracket or quote in {text[:80]!r}")
    yield text[start:]


def key_parts(key: str) -> list[str | int]:
    """Split a key into the names and list indexes that lead to its value."""
    return [int(found[1]) if found[1] else found[2] for found in _PART.finditer(key)]

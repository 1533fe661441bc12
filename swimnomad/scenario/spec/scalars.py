"""Parsers for the single values of a scenario file. Each raises `UsageError` for invalid text."""

from collections.abc import Callable
from functools import partial
from typing import Any

from swimnomad.errors import KeyringError, UsageError
from swimnomad.scenario.spec.quantities import NODES_MAX
from swimnomad.scenario.spec.units import (
    comma_advice,
    invalid,
    parse_duration,
    parse_period,
    parse_share,
    parse_signed,
    parse_size,
)
lazy from swimnomad.products.catalog import product_named
lazy from swimnomad.protocol.gossip_keys import decode_key


def parse_or(parse: Callable[[str], float], others: str) -> Callable[[str], float]:
    """Wrap a parser so that its errors also mention the alternatives in `others`."""

    def read(text: str) -> float:
        try:
            return parse(text)
        except UsageError as error:
            if comma_advice(text):
                raise
            raise UsageError(f"{error}; {others}") from None

    return read


def parse_product(text: str) -> str:
    """Return the name of a product, if there is one of this name."""
    product_named(text)
    return text


def _parse_bool(text: str) -> bool:
    # Accept only YAML 1.2's booleans, so that editors using the schema agree with us.
    if text in ("true", "True", "TRUE"):
        return True
    if text in ("false", "False", "FALSE"):
        return False
    raise UsageError(f"expected true or false, got {text!r}")


def parse_key(text: str) -> bool | str:
    """Parse a gossip key, or a boolean that says whether to use the default key."""
    if text.lower() in ("true", "false", ""):
        return text.lower() == "true"
    try:
        decode_key(text)
    except KeyringError:
        raise UsageError("expected true, false, or a key of 16, 24 or 32 bytes in Base64") from None
    return text


def parse_int(text: str, allowed: str = "a whole number of up to 9 digits") -> int:
    """Parse a whole number. `allowed` describes the valid values in an error."""
    # `validate.py` checks the range of each field; this limit applies to all of them.
    if not (text.isascii() and text.isdigit() and len(text) <= 9):
        raise UsageError(f"expected {allowed}, got {text[:80]!r}")
    return int(text)


parse_count = partial(parse_int, allowed=f"a number from 1 to {NODES_MAX} or a list of names")


def _parse_number(text: str) -> float:
    try:
        number = float(text)
    except ValueError:
        number = -1.0
    if not 0 <= number <= 1e12:
        raise invalid(text, "a number, 0 to 1e12")
    return number


SCALARS: dict[Any, Callable[[str], Any]] = {
    str: str,
    int: parse_int,
    float: _parse_number,
    bool: _parse_bool,
}
"""The parser for each plain type."""
QUANTITIES: dict[str, Callable[[str], float]] = {
    "duration": parse_duration,
    "period": parse_period,
    "signed": parse_signed,
    "share": parse_share,
    "bytes": parse_size,
    "number": _parse_number,
}
"""The parser for each marker of an annotated number; see `spec/quantities.py`."""

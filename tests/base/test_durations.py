"""Parsing and formatting of Go durations."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.base.durations import duration_text, parse_duration
from swimnomad.errors import UsageError


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("0", 0.0),
        ("10s", 10.0),
        ("1.5h", 5400.0),
        ("-5s", -5.0),
        ("+1m30s", 90.0),
        (".5s", 0.5),
        ("1us1µs1ns", 2.001e-6),
        ("100ms", 0.1),
    ],
)
def test_duration_components_are_summed(text: str, seconds: float) -> None:
    assert parse_duration(text) == pytest.approx(seconds)


@pytest.mark.parametrize(
    "text", ["", "10", "60foo", "s", "-", "1 s", "1s ", "1sx", "300000000h", "."]
)
def test_invalid_duration_is_rejected(text: str) -> None:
    with pytest.raises(UsageError):
        parse_duration(text)


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (0.0, "0s"),
        (3723.5, "1h2m3.5s"),
        (60.0, "1m0s"),
        (3600.0, "1h0m0s"),
        (0.023456, "23.456ms"),
        (7.5e-6, "7.5µs"),
        (5e-9, "5ns"),
        (-1.5, "-1.5s"),
        (30.0, "30s"),
    ],
)
def test_durations_are_formatted_like_go(seconds: float, text: str) -> None:
    assert duration_text(seconds) == text


@settings(deadline=None)
@given(st.integers(-(10**15), 10**15))
def test_formatted_duration_round_trips(nanoseconds: int) -> None:
    seconds = nanoseconds / 1e9
    assert parse_duration(duration_text(seconds)) == pytest.approx(seconds, abs=1e-9, rel=1e-12)

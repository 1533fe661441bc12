"""Sweep statistics and their confidence intervals."""

import random

import pytest

from swimnomad.scenario.results.measures import Quantity
from swimnomad.tools.batch.measures import NEVER, estimate, show_interval, show_number
from swimnomad.tools.batch.statistics import Estimate, is_changed, mean_count


def test_counts_have_poisson_confidence_intervals() -> None:
    """Exact bounds (Garwood) for 0, 3 and 20 events: 0 to 3.69, 0.62 to 8.77, 12.2 to 30.9."""
    for events, low, high in ((0, 0, 3.69), (3, 0.62, 8.77), (20, 12.2, 30.9)):
        found = mean_count([1] * events + [0] * (1000 - events))
        assert found.value == events / 1000
        assert found.low == pytest.approx(low / 1000, rel=0.03)
        assert found.high == pytest.approx(high / 1000, rel=0.03)


def test_clustered_events_widen_the_interval() -> None:
    apart, together = mean_count([1] * 10 + [0] * 90), mean_count([10] + [0] * 99)
    assert apart.value == together.value
    assert (together.low or 0) < (apart.low or 0) / 5
    assert (together.high or 0) > 2 * (apart.high or 0)


def test_interval_has_nominal_coverage() -> None:
    """Events occur in bursts of 1 to 5, with a mean of 0.6 per run."""
    draw, held = random.Random(7), 0
    for _ in range(400):
        counts = [draw.randint(1, 5) if draw.random() < 0.2 else 0 for _ in range(60)]
        found = mean_count(counts)
        held += (found.low or 0) <= 0.6 <= (found.high or 0)
    assert 0.92 <= held / 400 <= 0.99


def test_median_includes_runs_without_the_event() -> None:
    found = estimate([3.0, 1.0, 2.0, NEVER, NEVER, 4.0, 5.0], Quantity.SECONDS)
    assert found == Estimate(4.0, 1.0, NEVER)
    assert show_number(found.value, Quantity.SECONDS) == "4.00 s"
    assert show_interval(found, Quantity.SECONDS) == "1.00 … never"


def test_only_significant_changes_are_reported() -> None:
    assert is_changed([1.0] * 5, [2.0] * 5) == 0  # p = 1/16 in the sign test
    assert is_changed([1.0] * 6, [2.0] * 6) == 1
    assert is_changed([1.0] * 9, [0.0] * 8 + [2.0]) == -1
    assert is_changed([1.0] * 2000, [2.0] * 1000 + [0.0] * 1000) == 0
    assert is_changed([1.0] * 2000, [2.0] * 1100 + [0.0] * 900) == 1
    assert is_changed([0.0] * 50, [0.0] * 50) == 0


def test_numbers_have_three_significant_digits_and_one_unit() -> None:
    assert show_number(1234.5, Quantity.BYTES) == "1.23 kB/s"
    assert show_number(0.0, Quantity.COUNT) == "0"
    assert show_number(None, Quantity.RATE) == "–"
    assert show_interval(Estimate(5.0, 4.5, 1200.0), Quantity.BYTES) == "0.004 … 1.20 kB/s"
    assert show_interval(Estimate(5.0, None, 12.0), Quantity.SECONDS) == "– … 12.0 s"


@pytest.mark.parametrize("runs", [1, 3, 10, 1000])
def test_constant_count_has_no_interval(runs: int) -> None:
    found = estimate([1.0] * runs, Quantity.COUNT)
    assert (found.value, show_interval(found, Quantity.COUNT)) == (1, "–")
    assert {found.low, found.high} == ({1} if runs >= 6 else {None})


def test_event_that_was_never_seen_keeps_its_upper_bound() -> None:
    assert show_interval(estimate([0.0] * 10, Quantity.COUNT), Quantity.COUNT) == "0 … 0.367"

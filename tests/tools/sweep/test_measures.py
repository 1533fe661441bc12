"""Numbers of many runs, and how sure they are."""

from __future__ import annotations

import random

import pytest

from swimnomad.tools.batch.statistics import Estimate, is_changed, mean_count
from swimnomad.tools.sweep.measures import NEVER, Quantity, estimate, show_interval, show_number


def test_counts_have_the_interval_of_a_poisson_distribution() -> None:
    """Exact ends for 0, 3 and 20 events (Garwood): 0 to 3.69, 0.62 to 8.77, 12.2 to 30.9."""
    for events, low, high in ((0, 0, 3.69), (3, 0.62, 8.77), (20, 12.2, 30.9)):
        found = mean_count([1] * events + [0] * (1000 - events))
        assert found.value == events / 1000
        assert found.low == pytest.approx(low / 1000, rel=0.03)
        assert found.high == pytest.approx(high / 1000, rel=0.03)


def test_events_that_come_together_are_worth_less() -> None:
    apart, together = mean_count([1] * 10 + [0] * 90), mean_count([10] + [0] * 99)
    assert apart.value == together.value
    assert (together.low or 0) < (apart.low or 0) / 5
    assert (together.high or 0) > 2 * (apart.high or 0)


def test_the_interval_covers_the_truth_as_often_as_it_says() -> None:
    """Counts in bursts of 1 to 5, 0.6 a run on average; drawn from a seed."""
    draw, held = random.Random(7), 0
    for _ in range(400):
        counts = [draw.randint(1, 5) if draw.random() < 0.2 else 0 for _ in range(60)]
        found = mean_count(counts)
        held += (found.low or 0) <= 0.6 <= (found.high or 0)
    assert 0.92 <= held / 400 <= 0.99


def test_the_median_of_times_knows_runs_that_never_came_to_it() -> None:
    found = estimate([3.0, 1.0, 2.0, NEVER, NEVER, 4.0, 5.0], Quantity.SECONDS)
    assert found == Estimate(4.0, 1.0, NEVER)
    assert show_number(found.value, Quantity.SECONDS) == "4.00 s"
    assert show_interval(found, Quantity.SECONDS) == "1.00 … never"


def test_only_sure_changes_count() -> None:
    assert is_changed([1.0] * 5, [2.0] * 5) == 0  # one of 16 for a coin
    assert is_changed([1.0] * 6, [2.0] * 6) == 1
    assert is_changed([1.0] * 9, [0.0] * 8 + [2.0]) == -1
    assert is_changed([1.0] * 2000, [2.0] * 1000 + [0.0] * 1000) == 0
    assert is_changed([1.0] * 2000, [2.0] * 1100 + [0.0] * 900) == 1
    assert is_changed([0.0] * 50, [0.0] * 50) == 0


def test_numbers_have_three_digits_and_their_unit_once() -> None:
    assert show_number(1234.5, Quantity.BYTES) == "1.23 kB/s"
    assert show_number(0.0, Quantity.COUNT) == "0"
    assert show_number(None, Quantity.RATE) == "–"
    assert show_interval(Estimate(5.0, 4.5, 1200.0), Quantity.BYTES) == "0.004 … 1.20 kB/s"
    assert show_interval(Estimate(5.0, None, 12.0), Quantity.SECONDS) == "– … 12.0 s"

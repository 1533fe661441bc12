"""Probabilities of rare events: exact bounds, and the coverage of extrapolated bounds."""

import math
import random

import pytest

from swimnomad.tools.batch.statistics import upper_bound
from swimnomad.tools.tune.probability import Episode, estimate_probability


def test_count_based_bounds_are_exact() -> None:
    # With no events observed, the bound is 1 - 0.05 ** (1 / n).
    assert upper_bound(0, 100, 0.95) == pytest.approx(1 - 0.05**0.01)
    assert upper_bound(3, 100, 0.95) == pytest.approx(0.0757, abs=1e-4)
    assert upper_bound(7, 7, 0.95) == 1.0
    assert upper_bound(0, 5000, 0.95) == pytest.approx(3 / 5000, rel=0.01)


def test_upper_bound_is_1_without_trials() -> None:
    assert estimate_probability([]).upper == 1.0


def test_events_are_counted() -> None:
    episodes = [Episode(True)] * 2 + [Episode(False, 5.0)] * 38
    chance = estimate_probability(episodes)
    assert chance.is_counted
    assert chance.best == pytest.approx(0.05)


def test_trials_without_a_reserve_are_not_extrapolated() -> None:
    assert estimate_probability([Episode(False)] * 50).is_counted


@pytest.mark.parametrize("least", [6.0, 10.0])
def test_extrapolated_bounds_have_nominal_coverage(least: float) -> None:
    """With the assumed exponential tail, 95% of the bounds must cover the true value."""
    rng = random.Random(f"reserves {least}")
    held = 0
    for _ in range(200):
        reserves = [least - rng.expovariate(1.0) for _ in range(60)]
        episodes = [Episode(one < 0, None if one < 0 else one) for one in reserves]
        held += estimate_probability(episodes).upper >= math.exp(-least)
    assert held >= 190


def test_unobserved_mechanism_limits_the_extrapolation() -> None:
    rng = random.Random("unseen")
    episodes = [Episode(False, 8 - rng.expovariate(5.0)) for _ in range(40)]
    assert 0.01 < estimate_probability(episodes, unseen=0.01).upper < 0.011
    assert estimate_probability(episodes, unseen=0.5).is_counted


def test_large_reserves_tighten_the_bound() -> None:
    rng = random.Random("reserve")
    episodes = [Episode(False, 8 - rng.expovariate(5.0)) for _ in range(40)]
    chance = estimate_probability(episodes)
    assert not chance.is_counted
    assert chance.best < 1e-6
    # Extrapolation is limited to three orders of magnitude.
    assert chance.upper == pytest.approx(upper_bound(0, 40, 0.95) / 1000)

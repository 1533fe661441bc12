"""The values and the search of `sweep --limit`, on synthetic outcomes with a known answer."""

from __future__ import annotations

import math
import random
from functools import cache

import pytest

from swimnomad.errors import UsageError
from swimnomad.tools.batch.statistics import CONFIDENCE
from swimnomad.tools.sweep.limit.search import STRIDE_MAX, Finding, Search
from swimnomad.tools.sweep.limit.values import parse_range

COUNT, SEEDS = 53, range(1, 21)
TRIALS = 1000
OUTCOMES = {True: "passed", False: "failed", None: "unknown"}


def search(passes, seeds=SEEDS, count=COUNT, *, checks_far_end=True):
    """Return the finding, and each distinct run. `passes` returns None for an unknown outcome."""
    steps, runs = Search(count, seeds, checks_far_end=checks_far_end).steps(), {}
    try:
        position, wanted = next(steps)
        while True:
            run = position, wanted[0]
            if run not in runs:
                runs[run] = passes(*run)
            position, wanted = steps.send(OUTCOMES[runs[run]])
    except StopIteration as end:
        return end.value, list(runs)


@pytest.mark.parametrize("edge", range(1, COUNT))
def test_sharp_limit_is_found_from_either_end(edge):
    upper, runs = search(lambda position, seed: position < edge)
    lower, _ = search(lambda position, seed: position >= edge)
    assert upper == Finding("limit", True, edge - 1, edge)
    assert lower == Finding("limit", False, edge, edge - 1)
    assert len(runs) <= 27


def test_runs_stay_near_the_limit_unless_the_far_end_is_cheap():
    _, runs = search(lambda position, seed: position < 10, checks_far_end=False)
    assert max(position for position, _ in runs) < 10 + STRIDE_MAX
    _, runs = search(lambda position, seed: position < 10)
    assert [run for run in runs if run[0] >= 10 + STRIDE_MAX] == [(COUNT - 1, 1)]


@pytest.mark.parametrize(
    ("passes", "shape"),
    [
        (lambda position, seed: True, "passes"),
        (lambda position, seed: False, "fails"),
        (lambda position, seed: 20 < position < 30, "not-monotonic"),
        (lambda position, seed: not 20 < position < 30, "not-monotonic"),
        (lambda position, seed: (position, seed) != (8, 1), "passes"),
        (lambda position, seed: seed % 2 == 1, "unconfirmed"),
    ],
)
def test_range_without_a_limit(passes, shape):
    assert search(passes)[0].shape == shape


def test_unknown_values_next_to_the_limit_are_inside_the_interval():
    finding, runs = search(lambda position, seed: None if 30 <= position < 33 else position < 30)
    assert finding == Finding("limit", True, 29, 33)
    assert len(runs) <= 27


def test_search_for_a_failure_beyond_unknown_values_is_bounded():
    finding, runs = search(lambda position, seed: position < 30 or None, checks_far_end=False)
    assert (finding.passing, finding.failing) == (29, 30)
    assert max(position for position, _ in runs) <= 30 + STRIDE_MAX


def test_unlucky_first_seed_only_widens_the_interval():
    finding, _ = search(lambda position, seed: position < 30 and seed != 1)
    assert finding.shape == "limit"
    assert finding.passing < 30 <= finding.failing


@pytest.mark.parametrize(("last", "shape"), [(1, "unconfirmed"), (8, "unconfirmed"), (9, "limit")])
def test_interval_needs_nine_seeds(last, shape):
    assert search(lambda position, seed: position < 30, range(1, last + 1))[0].shape == shape


def test_two_values_suffice():
    assert search(lambda position, seed: position == 0, count=2)[0] == Finding("limit", True, 0, 1)


def noisy(rng, pass_rate, *, shares_luck):
    """Return outcomes that are independent, or in which a seed is equally lucky at all values."""
    luck = cache(lambda *run: rng.random())
    return lambda position, seed: luck(0 if shares_luck else position, seed) < pass_rate(position)


def misses(finding, limit):
    too_far = finding.passing is not None and finding.passing > limit
    return too_far or (finding.failing is not None and finding.failing < limit)


@pytest.mark.parametrize("shares_luck", [False, True])
@pytest.mark.parametrize("width", [0.3, 1, 3])
def test_interval_covers_a_known_limit_as_often_as_it_claims(width, shares_luck):
    rng, covered = random.Random(1), 0
    for _ in range(TRIALS):
        limit = rng.uniform(22, 30)

        def pass_rate(position, limit=limit):
            return 1 / (1 + math.exp((position - limit) / width))

        finding, _ = search(noisy(rng, pass_rate, shares_luck=shares_luck))
        covered += finding.shape == "limit" and not misses(finding, limit)
    print(f"covered {covered} of {TRIALS}")
    assert covered >= CONFIDENCE * TRIALS


@pytest.mark.parametrize("seeds", [SEEDS, range(1, 41)])
def test_confidence_holds_if_many_values_pass_about_half_of_the_time(seeds):
    def pass_rate(position):
        return 1 if position < 5 else 0.501 if position < 26 else 0.499 if position < 48 else 0

    rng = random.Random(1)
    findings = [search(noisy(rng, pass_rate, shares_luck=False), seeds)[0] for _ in range(TRIALS)]
    missed = sum(misses(finding, 25.5) for finding in findings)
    print(f"missed {missed} of {TRIALS}")
    assert missed <= (1 - CONFIDENCE) * TRIALS


@pytest.mark.parametrize(
    ("ends", "first", "last"),
    [
        ("0.1..10", ["0.1", "0.11", "0.12"], ["8", "9", "10"]),
        ("1..2", ["1", "1.02", "1.04"], ["1.96", "1.98", "2"]),
        ("500ms..2m", ["500ms", "550ms", "600ms"], ["100s", "110s", "120s"]),
        ("0..50%", ["0%", "0.05%", "0.055%"], ["40%", "45%", "50%"]),
        ("10B..1MB", ["10B", "11B", "12B"], ["800kB", "900kB", "1MB"]),
        ("8kbit/s..8Mbit/s", ["1kB/s", "1.1kB/s", "1.2kB/s"], ["800kB/s", "900kB/s", "1MB/s"]),
    ],
)
def test_values_are_round_and_include_both_ends(ends, first, last):
    values = parse_range(f"key={ends}").values(lambda value: True)
    assert (values[:3], values[-3:]) == (first, last)
    assert len(set(values)) == len(values)


def test_key_that_rejects_fractions_gets_integers():
    def values(ends):
        return parse_range(f"key={ends}").values(lambda value: "." not in value)

    assert values("1..8") == list("12345678")
    assert values("random 4..random 6") == ["random 4", "random 5", "random 6"]


def test_own_value_is_converted_to_the_unit_of_the_range():
    assert parse_range("key=1%..50%").number("0.05") == 5
    assert parse_range("key=0.01..0.5").number("5%") == 0.05
    assert parse_range("key=1s..5m").number("1m30s") == 90
    assert parse_range("key=1s..5m").number("forever") is None


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("key=5", "expected KEY=LOW..HIGH"),
        ("key=-1..5", "expected KEY=LOW..HIGH"),
        ("key=1...5", "expected KEY=LOW..HIGH"),
        ("key=1.." + "9" * 400, "expected KEY=LOW..HIGH"),
        ("=1..5", "expected a key"),
        ("key=1..5s", "same kind of unit"),
        ("key=5..5", "LOW to be less than HIGH"),
    ],
)
def test_invalid_range_is_rejected(text, error):
    with pytest.raises(UsageError, match=error):
        parse_range(text)

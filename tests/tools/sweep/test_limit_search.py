"""The values and the search of `sweep --limit`, on synthetic outcomes with a known answer."""

import math
import random
from contextlib import suppress
from functools import cache
from statistics import median

import pytest

from swimnomad.errors import UsageError
from swimnomad.tools.batch.statistics import CONFIDENCE
from swimnomad.tools.sweep.limit.search import STRIDE_MAX, TARGET_RATE, Search
from swimnomad.tools.sweep.limit.values import parse_range

COUNT, SEEDS = 53, range(1, 10_001)
TRIALS = 100
OUTCOMES = {True: "passed", False: "failed", None: "unknown"}


def search(passes, seeds=SEEDS, count=COUNT, *, checks_far_end=True, runs_max=math.inf):
    """Return the finding, and each distinct run. `passes` returns None for an unknown outcome."""
    searching, runs = Search(count, seeds, checks_far_end=checks_far_end), {}
    steps = searching.steps()
    position, wanted = next(steps)
    with suppress(StopIteration):
        while len(runs) < runs_max:
            run = position, wanted[0]
            if run not in runs:
                runs[run] = passes(*run)
            position, wanted = steps.send(OUTCOMES[runs[run]])
    return searching.finding, list(runs)


def bounds(finding):
    return finding.shape, finding.passes_low, finding.passing, finding.failing


@pytest.mark.parametrize("edge", range(1, COUNT))
def test_sharp_limit_is_found_from_either_end(edge):
    upper, runs = search(lambda position, seed: position < edge)
    lower, _ = search(lambda position, seed: position >= edge)
    assert bounds(upper) == ("limit", True, edge - 1, edge)
    assert bounds(lower) == ("limit", False, edge, edge - 1)
    assert upper.pass_rate >= TARGET_RATE
    assert len(runs) <= 108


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
        (lambda position, seed: position > 40 and seed % 5 == 0, "unconfirmed"),
    ],
)
def test_range_without_a_limit(passes, shape):
    assert search(passes)[0].shape == shape


def test_range_fails_only_if_twenty_seeds_fail_at_both_ends():
    _, runs = search(lambda position, seed: False)
    assert {(end, seed) for end in (0, COUNT - 1) for seed in range(1, 21)} <= set(runs)
    assert search(lambda position, seed: False, range(1, 20))[0].shape == "unconfirmed"


def test_unknown_values_lie_between_the_limit_and_the_first_failure():
    finding, _ = search(lambda position, seed: None if 30 <= position < 33 else position < 30)
    assert bounds(finding) == ("limit", True, 29, 33)


def test_search_for_a_failure_beyond_unknown_values_is_bounded():
    finding, runs = search(lambda position, seed: position < 30 or None, checks_far_end=False)
    assert (finding.passing, finding.failing) == (29, 30)
    assert max(position for position, _ in runs) <= 30 + STRIDE_MAX


def test_unlucky_first_seed_does_not_lower_the_limit():
    finding, _ = search(lambda position, seed: position < 30 and seed != 1)
    assert bounds(finding) == ("limit", True, 29, 30)


def test_end_at_which_the_first_seeds_fail_can_still_have_a_limit():
    finding, _ = search(lambda position, seed: position == 0 and seed > 3)
    assert bounds(finding) == ("limit", True, 0, 1)


def test_low_end_that_only_seemed_to_pass_gives_a_lower_limit():
    finding, _ = search(lambda position, seed: position >= 5 or seed <= 3)
    assert (finding.shape, finding.passes_low) == ("limit", False)
    assert finding.failing < 5 <= finding.passing


def test_seeds_that_prove_a_value_were_not_run_at_another():
    finding, runs = search(lambda position, seed: position < 20 or (position < 30 and seed % 4 > 0))
    proving = [seed for position, seed in runs if position == finding.passing]
    others = {seed for position, seed in runs if position != finding.passing}
    assert finding.passing < 20
    assert others.isdisjoint(proving[-finding.proof.seeds :])


@pytest.mark.parametrize(
    ("last", "rate"), [(1, None), (8, None), (9, 0.532), (20, 0.792), (96, 0.95)]
)
def test_proved_rate_grows_with_the_seeds(last, rate):
    finding, _ = search(lambda position, seed: position < 30, range(1, last + 1))
    assert finding.shape == ("limit" if rate else "unconfirmed")
    assert finding.pass_rate == pytest.approx(rate, abs=0.001)


def test_rare_failures_at_all_values_do_not_lower_the_limit():
    finding, _ = search(lambda position, seed: position < 30 and seed % 40 != 10)
    assert bounds(finding) == ("limit", True, 29, 30)
    assert finding.pass_rate >= TARGET_RATE
    assert finding.proof.passed < finding.proof.seeds


def test_two_values_suffice():
    finding, _ = search(lambda position, seed: position == 0, count=2)
    assert bounds(finding) == ("limit", True, 0, 1)


def noisy(rng, pass_rate, *, shares_luck):
    """Return outcomes that are independent, or in which a seed is equally lucky at all values."""
    luck = cache(lambda *run: rng.random())
    return lambda position, seed: luck(0 if shares_luck else position, seed) < pass_rate(position)


def claims_too_much(finding, pass_rate):
    positions = [0, COUNT - 1] if finding.shape == "passes" else [finding.passing]
    return finding.pass_rate is not None and min(map(pass_rate, positions)) < finding.pass_rate


@pytest.mark.slow
@pytest.mark.parametrize("shares_luck", [False, True])
@pytest.mark.parametrize("width", [0.3, 1, 3])
def test_limit_is_near_the_value_at_which_the_target_rate_passes(width, shares_luck):
    rng, wrong, distances, lengths = random.Random(1), 0, [], []
    for _ in range(TRIALS):
        middle = rng.uniform(22, 30)

        def pass_rate(position, middle=middle):
            return 1 / (1 + math.exp((position - middle) / width))

        finding, runs = search(noisy(rng, pass_rate, shares_luck=shares_luck))
        assert finding.shape == "limit"
        wrong += claims_too_much(finding, pass_rate)
        distances.append(middle - width * math.log(19) - finding.passing)
        lengths.append(len(runs))
    print(f"{wrong} wrong; {median(distances):.1f} values short; {median(lengths):.0f} runs")
    assert wrong <= (1 - CONFIDENCE) * TRIALS
    assert median(distances) <= 1 + width


@pytest.mark.slow
@pytest.mark.parametrize(("plateau", "runs_max"), [(0.949, 600), (0.9, 60), (0.8, 35), (0.5, 25)])
def test_confidence_holds_if_many_values_are_just_below_the_claimed_rate(plateau, runs_max):
    def pass_rate(position):
        return 1 if position < 5 else plateau if position < 48 else 0

    rng, wrong = random.Random(1), 0
    for _ in range(TRIALS):
        finding, _ = search(noisy(rng, pass_rate, shares_luck=False), runs_max=runs_max)
        wrong += claims_too_much(finding, pass_rate)
    print(f"{wrong} wrong")
    assert wrong <= (1 - CONFIDENCE) * TRIALS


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

"""Selecting which runs keep their records."""

import random
from itertools import permutations

import pytest

from swimnomad.tools.report.worst_runs import FAILED_MAX, WorstRuns
from tests.tools.report.results import result


def kept(runs: WorstRuns, results: list) -> set[int]:
    """Add the results and return the seeds that were not evicted."""
    left = set()
    for one in results:
        left.add(one.seed)
        left -= runs.add(one)
    return left


def test_failed_runs_and_worst_run_per_metric_are_kept() -> None:
    results = [result(seed, last=5.0 + seed / 100) for seed in range(1, 51)]
    results[9] = result(10, passed=False)
    results[19] = result(20, left=0.1)
    results[29] = result(30, false_positives=1)
    runs = WorstRuns(50)
    assert kept(runs, results) == {10, 20, 30, 48, 49, 50}
    reasons = runs.reasons()
    assert list(reasons) == [10, 30, 50, 49, 48, 20]
    assert reasons[50] == ["slow detection"]


def test_fast_convergence_is_not_notable() -> None:
    runs = WorstRuns(4)
    results = [result(seed, convergence=seconds) for seed, seconds in enumerate([0.02, 0, 4, 0.9])]
    assert kept(runs, results) == {2}
    assert runs.reasons() == {2: ["slow convergence"]}


def test_selection_is_order_independent() -> None:
    results = [result(seed, last=float(last)) for seed, last in enumerate([7, 7, 9, 7, 8], 1)]
    assert {frozenset(kept(WorstRuns(5), list(order))) for order in permutations(results)} == {
        frozenset({1, 3, 5})
    }


def test_all_runs_are_kept_in_a_small_batch() -> None:
    assert kept(WorstRuns(2), [result(1), result(2)]) == {1, 2}
    assert kept(WorstRuns(4), [result(seed) for seed in range(4)]) == set()


@pytest.mark.parametrize("seed", [1, 2])
def test_lowest_seeds_are_kept_among_many_failures(seed: int) -> None:
    results = [result(number, passed=False) for number in range(3 * FAILED_MAX)]
    random.Random(seed).shuffle(results)
    assert kept(WorstRuns(len(results)), results) == set(range(FAILED_MAX))

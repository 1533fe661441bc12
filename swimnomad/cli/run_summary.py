"""The text that sums up many runs of one scenario."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from swimnomad.scenario.flap_text import describe_flaps
from swimnomad.scenario.prose import plural
from swimnomad.scenario.statistics import Percentile, percentile, wilson_interval
from swimnomad.scenario.units import show_seconds

if TYPE_CHECKING:
    from swimnomad.scenario.result import Result

PERCENTILES = (0.5, 0.9, 0.99)
LEGEND = "Ranges in parentheses are 95% confidence intervals."


def seed_line(result: Result) -> str:
    """Return the outcome of one run with its seed and its failed checks."""
    line = f"seed {result.seed}: {outcome(result)}"
    return line if result.passed else f"{line}; {failed_checks(result)}"


def outcome(result: Result) -> str:
    """Return the status of a run and its number of flaps."""
    status = "FAILED" if not result.passed else "passed" if result.checks else "finished"
    return f"{status}, {plural(result.flaps, 'flap')}"


def failed_checks(result: Result) -> str:
    """Return the name and the measured value of each failed check."""
    return "; ".join(f"{one.name}: {one.measured}" for one in result.checks if not one.passed)


def summary_lines(results: Sequence[Result]) -> Iterator[str]:
    """Yield the answer in sentences, then the statistics. `results` must not be empty."""
    yield from _flaps(results)
    lasts = [run.detection.max_s for run in results if run.detection.max_s is not None]
    if lasts:
        yield (
            f"The slowest peer detected a crash after {show_seconds(percentile(lasts, 0.5).value)} "
            f"in the median run, and after {show_seconds(max(lasts))} in the worst."
        )
    yield from _convergence(results)
    if any(result.checks for result in results):
        passed, count = sum(result.passed for result in results), len(results)
        low, high = wilson_interval(passed, count)
        yield f"passed: {passed} of {plural(count, 'seed')} ({_percent(low)} to {_percent(high)})"
    if false_positives := [run.false_positives for run in results if run.false_positives]:
        yield f"false positives: {sum(false_positives):,} in {plural(len(false_positives), 'run')}"
    calls = [(run.closest_call.left_s, run.seed) for run in results if run.closest_call]
    if calls:
        total, (left, seed) = sum(run.close_calls or 0 for run in results), min(calls)
        closest = f"the closest with {show_seconds(left)} to spare (seed {seed})"
        yield f"close calls: {total:,} in {plural(len(calls), 'run')}, {closest}"
    if lasts:
        medians = [run.detection.p50_s for run in results if run.detection.p50_s is not None]
        for title, values in (("median", medians), ("slowest", lasts)):
            yield f"detection by the {title} peer, over runs:"
            for fraction in PERCENTILES:
                yield f"  p{fraction * 100:g} {_with_interval(percentile(values, fraction))}"


def _flaps(results: Sequence[Result]) -> Iterator[str]:
    runs = plural(len(results), "run")
    episodes = [flap for result in results for flap in result.flap_episodes]
    counts = [result.flaps for result in results]
    if not any(counts):
        but = ", except across a partition" if episodes else ""
        yield f"No live node was marked failed in {runs}{but}."
        return
    yield f"In {runs}, {describe_flaps([one for one in episodes if not one.across_partition])}."
    if min(counts) == max(counts):
        yield f"That is {plural(counts[0], 'flap')} in each run."
        return
    worst = max(results, key=lambda result: result.flaps)
    yield (
        f"{sum(map(bool, counts)):,} of {runs} had flaps: {sum(counts) / len(counts):,.3g} per run "
        f"on average, at most {worst.flaps:,} (seed {worst.seed})."
    )


def _convergence(results: Sequence[Result]) -> Iterator[str]:
    if diverged := [result.seed for result in results if result.convergence_s is None]:
        runs = f"{len(diverged):,} of {plural(len(results), 'run')}"
        yield f"Membership had not converged at the end of {runs} (first: seed {diverged[0]})."


def _percent(fraction: float) -> str:
    return f"{fraction * 100:.3g}%" if fraction >= 1e-6 else "0%"


def _with_interval(found: Percentile) -> str:
    value = show_seconds(found.value)
    if found.low is None or found.high is None:
        return f"{value} (too few runs for a confidence interval)"
    return f"{value} ({show_seconds(found.low)} to {show_seconds(found.high)})"

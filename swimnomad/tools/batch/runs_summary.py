"""Summary text for a batch of runs, shared by the terminal output and the overview page."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from swimnomad.scenario.runtime.flap_text import describe_flaps
from swimnomad.scenario.spec.prose import plural
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.batch.statistics import Estimate, percentile

if TYPE_CHECKING:
    from swimnomad.scenario.runtime.result import Result


def summarize_runs(results: Sequence[Result]) -> Iterator[str]:
    """Yield summary lines for flaps, detection and convergence. `results` must not be empty."""
    yield from _flaps(results)
    lasts = [run.detection.max_s for run in results if run.detection.max_s is not None]
    if lasts:
        yield (
            f"The slowest peer detected a crash after {show_seconds(percentile(lasts, 0.5).value)} "
            f"in the median run, and after {show_seconds(max(lasts))} in the worst."
        )
    yield from _convergence(results)


def show_interval(found: Estimate) -> str:
    """Format a percentile of durations with its confidence interval."""
    value = show_seconds(found.value)
    if found.low is None or found.high is None:
        return f"{value} (too few runs for a confidence interval)"
    return f"{value} ({show_seconds(found.low)} to {show_seconds(found.high)})"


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
        yield f"Each run had {plural(counts[0], 'flap')}."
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

"""Summary text for a batch of runs, shared by the terminal output and the overview page."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from swimnomad.base.prose import plural
from swimnomad.scenario.flap_text import describe_flaps
from swimnomad.scenario.results.availability import was_unavailable
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.batch.statistics import Estimate, percentile

if TYPE_CHECKING:
    from swimnomad.scenario.runtime.result import Result, SkippedTime


def summarize_runs(results: Sequence[Result]) -> Iterator[str]:
    """Yield sentences on the flaps, availability, detection and convergence of one or more runs."""
    yield from _clients(results)
    topics = (_flaps, _leaders, _writes)
    for topic in reversed(topics) if any(map(was_unavailable, results)) else topics:
        yield from topic(results)
    lasts = [run.detection.max_s for run in results if run.detection.max_s is not None]
    if lasts:
        yield (
            f"The slowest peer detected a crash after {show_seconds(percentile(lasts, 0.5).value)} "
            f"in the median run, and after {show_seconds(max(lasts))} in the worst."
        )
    if failed := [run.failed_members for run in results if run.failed_members]:
        most = ("" if min(failed) == max(failed) else "up to ") + plural(max(failed), "member")
        runs = f"{len(failed):,} of {plural(len(results), 'run')}"
        yield f"{runs} ended with {most} listed as failed."
    yield from _convergence(results)
    if skipping := describe_skipping([run.skipped for run in results if run.skipped]):
        yield skipping


def describe_skipping(skipped: Collection[SkippedTime]) -> str | None:
    """Return a sentence on the effect of `skip-idle` on some runs; None if no run used it."""
    if any(one.jumps for one in skipped):
        return "Idle time was skipped, and the traffic in it is computed."
    reasons = sorted({one.reason for one in skipped if one.reason})
    return f"No idle time was skipped, because {reasons[0]}." if reasons else None


def show_interval(found: Estimate) -> str:
    """Format a percentile of durations with its confidence interval."""
    value = show_seconds(found.value)
    if found.low is None or found.high is None:
        return f"{value} (too few runs for a confidence interval)"
    return f"{value} ({show_seconds(found.low)} to {show_seconds(found.high)})"


def _clients(results: Sequence[Result]) -> Iterator[str]:
    """Yield a sentence on Nomad's clients, if the runs have any."""

    def span(counts: Sequence[int]) -> str:
        low, high = min(counts), max(counts)
        return f"{low:,}" if low == high else f"{low:,} to {high:,}"

    if downs := [run.clients_down for run in results if run.clients_down is not None]:
        running = [run.running_clients_down or 0 for run in results]
        yield f"Clients marked down per run: {span(downs)}; while running: {span(running)}."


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


def _leaders(results: Sequence[Result]) -> Iterator[str]:
    gaps = {run.seed: run.leaderless_s for run in results if run.leaderless_s is not None}
    changes = [run.leader_changes for run in results if run.leader_changes]
    runs = plural(len(gaps), "run")
    if changes:
        total = plural(sum(changes), "leader change")
        yield f"{len(changes):,} of {runs} had a new election, with {total} in all."
    elif gaps:
        yield f"There was no leader change in {runs}."
    if any(gaps.values()):
        yield f"The longest time without a leader was {_median_and_worst(gaps)}."


def _writes(results: Sequence[Result]) -> Iterator[str]:
    by_step: dict[tuple[str, str | None], dict[int, float]] = {}
    for run in results:
        for one in run.write_outages:
            by_step.setdefault((one.step, one.source), {})[run.seed] = one.outage_s
    for (step, source), outages in by_step.items():
        whose = f" from {source}" if source else ""
        whose += f" in step {step}" if len(by_step) > 1 else ""
        yield f"The longest write outage{whose} was {_median_and_worst(outages)}."
    reasoned = [(one, run.seed) for run in results for one in run.write_outages if one.reason]
    if reasoned:
        reasoned.sort(key=lambda pair: pair[0].outage_s)
        typical, seed = reasoned[(len(reasoned) - 1) // 2]
        yield f"In a typical outage (seed {seed}), {typical.reason}."
    if endless := sum(outage.is_lower_bound for outage, _ in reasoned):
        yield f"In {plural(endless, 'run')}, the outage had not ended when the simulation did."


def _median_and_worst(seconds: Mapping[int, float]) -> str:
    """Describe durations that are keyed by seed."""
    median = show_seconds(percentile(list(seconds.values()), 0.5).value)
    seed = max(seconds, key=seconds.__getitem__)
    return (
        f"{median} in the median run, and {show_seconds(seconds[seed])} in the worst (seed {seed})"
    )


def _convergence(results: Sequence[Result]) -> Iterator[str]:
    if diverged := [result.seed for result in results if result.convergence_s is None]:
        runs = f"{len(diverged):,} of {plural(len(results), 'run')}"
        yield f"Membership had not converged at the end of {runs} (first: seed {diverged[0]})."

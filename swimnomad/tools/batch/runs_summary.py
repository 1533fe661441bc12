"""Summary text for a batch of runs, shared by the terminal output and the overview page."""

from collections.abc import Collection, Iterator, Sequence

from swimnomad.base.prose import plural
from swimnomad.scenario.expect.flap_text import describe_flaps
from swimnomad.scenario.results.executed import describe_timings
from swimnomad.scenario.results.measures import all_figures
from swimnomad.scenario.results.result import Result, SkippedTime
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.batch.harm import harms_in
from swimnomad.tools.batch.rollouts import describe_safety
from swimnomad.tools.batch.sample import Sample, sample_of
from swimnomad.tools.batch.statistics import Estimate


def summarize_runs(results: Sequence[Result], *, is_rollout: bool = False) -> Iterator[str]:
    """Yield sentences on what happened in one or more runs, in the order of `HARMS`."""
    sample = sample_of(results, cites_seeds=True)
    if is_rollout:
        yield _sentence(describe_safety(results))
    yield from harm_sentences(sample) or [f"No harm was observed in {plural(len(results), 'run')}."]
    for kind in all_figures():
        yield from kind.describe_runs([(run.seed, run.of(kind)) for run in results])
    yield from _flaps(results)
    if failed := [run.failed_members for run in results if run.failed_members]:
        most = ("" if min(failed) == max(failed) else "up to ") + plural(max(failed), "member")
        runs = f"{len(failed):,} of {plural(len(results), 'run')}"
        yield f"{runs} ended with {most} listed as failed."
    if skipping := describe_skipping([run.skipped for run in results if run.skipped]):
        yield skipping
    yield from describe_timings((run.product, run.profile) for run in results)


def harm_sentences(sample: Sample) -> list[str]:
    """Return a sentence for each harm that a sample shows."""
    return [_sentence(harm.describe(sample)) for harm in harms_in(sample)]


def _sentence(clause: str) -> str:
    return f"{clause[0].upper()}{clause[1:]}."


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


def _flaps(results: Sequence[Result]) -> Iterator[str]:
    if flaps := [one for run in results for one in run.flap_episodes if not one.across_partition]:
        yield f"In {plural(len(results), 'run')}, {describe_flaps(flaps)}."

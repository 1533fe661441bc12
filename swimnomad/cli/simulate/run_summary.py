"""The text summary of many runs of one scenario."""

from collections.abc import Iterator, Sequence
from itertools import groupby

from swimnomad.base.prose import abbreviated, plural
from swimnomad.scenario.results.check_text import RUN_STATUS
from swimnomad.scenario.results.result import Result, figures_in
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.batch import measures, sample
from swimnomad.tools.batch.measures import (
    CONVERGENCE,
    MEASURES,
    UNKNOWN,
    Measure,
    estimate,
    measures_with,
    own_figures,
    show_number,
)
from swimnomad.tools.batch.runs_summary import show_interval, summarize_runs
from swimnomad.tools.batch.statistics import percentile, wilson_interval

PERCENTILES = (0.5, 0.9, 0.99)
PLAIN_MEASURES = tuple(MEASURES)[tuple(MEASURES).index(CONVERGENCE) :]
"""The measures that get a line with only their mean, or their median and worst run."""
LEGEND = "Ranges in parentheses are 95% confidence intervals."


def seed_line(result: Result) -> str:
    """Return the outcome of one run with its seed, and the checks that decided it."""
    line = f"seed {result.seed}: {outcome(result)}"
    return line if result.passed else f"{line}; {deciding_checks(result)}"


def seed_lines(results: Sequence[Result]) -> Iterator[str]:
    """Yield one line for each group of seeds with the same outcome in the same checks.

    Failed runs come first, and then unknown ones.
    """
    groups: dict[tuple[str, ...], list[Result]] = {}
    for result in results:
        names = (check.name for check in result.deciding_checks)
        groups.setdefault((result.outcome, *names), []).append(result)
    for first, *others in sorted(
        groups.values(), key=lambda runs: (runs[0].passed, runs[0].unknown)
    ):
        seeds = _ranges([result.seed for result in (first, *others)])
        if not others:
            yield seed_line(first)
        elif first.passed:
            yield f"seeds {seeds}: {_status(first)}"
        else:
            yield f"seeds {seeds}: {_status(first)}; in seed {first.seed}, {deciding_checks(first)}"


def _ranges(seeds: Sequence[int]) -> str:
    """Format ascending seeds, such as `1..4, 7 and 9`."""
    runs = groupby(enumerate(seeds), key=lambda pair: pair[1] - pair[0])
    groups = [[seed for _, seed in run] for _, run in runs]
    return abbreviated([f"{one[0]}..{one[-1]}" if one[1:] else str(one[0]) for one in groups])


def _status(result: Result) -> str:
    return "finished" if result.passed and not result.checks else RUN_STATUS[result.outcome]


def outcome(result: Result) -> str:
    """Return the status of a run, its flaps, and the main figures of its features."""
    parts = [_status(result), plural(result.flaps, "flap")]
    parts += (text for figures in figures_in(result) for text in figures.in_brief())
    return ", ".join(parts)


def deciding_checks(result: Result) -> str:
    """Return the name and the measured value of each check that made a run failed or unknown."""
    return "; ".join(f"{one.name}: {one.measured}" for one in result.deciding_checks)


def summary_lines(results: Sequence[Result], *, is_rollout: bool = False) -> Iterator[str]:
    """Yield a prose summary followed by statistics. `results` must not be empty."""
    yield from summarize_runs(results, is_rollout=is_rollout)
    if any(result.checks for result in results):
        passed, count = sum(result.passed for result in results), len(results)
        low, high = wilson_interval(passed, count)
        yield f"passed: {passed} of {plural(count, 'seed')} ({_percent(low)} to {_percent(high)})"
        if unknown := sum(result.unknown for result in results):
            yield f"failed: {count - passed - unknown}, unknown: {unknown}"
    if false_positives := [run.false_positives for run in results if run.false_positives]:
        yield f"false positives: {sum(false_positives):,} in {plural(len(false_positives), 'run')}"
    calls = [(run.closest_call.left_s, run.seed) for run in results if run.closest_call]
    if calls:
        left, seed = min(calls)
        # Real Serf agents do not report close calls, so a run with them has no count.
        counts = [run.close_calls for run in results if run.closest_call]
        total = f"{'at least ' if None in counts else ''}{sum(one or 1 for one in counts):,}"
        closest = f"the closest with {show_seconds(left)} to spare (seed {seed})"
        yield f"close calls: {total} in {plural(len(calls), 'run')}, {closest}"
    runs = sample.sample_of(results)
    for name in filter(runs.runs_with, PLAIN_MEASURES):
        measure = MEASURES[name]
        if name == UNKNOWN or not measure.is_shown or max(runs.observed(name)) < measure.shown_from:
            continue
        value = show_number(estimate(runs.values(name), measure.quantity).value, measure.quantity)
        how = "in the median run" if measure.is_time else "on average"
        yield f"{measure.label}: {value} {how}{_worst(measure, results)}"
    own = own_figures(results[0])
    for name, measure in measures_with(own).items():
        if name in own:
            found = estimate([measure.value(run) for run in results], measure.quantity)
            value, interval = (
                show_number(found.value, measure.quantity),
                measures.show_interval(found, measure.quantity),
            )
            how = "on average" if measure.quantity.is_whole else "in the median run"
            how += "" if interval == "–" else f" ({interval})"
            yield f"{name}: {value} {how}{_worst(measure, results)}"
    lasts = [run.detection.max_s for run in results if run.detection.max_s is not None]
    if lasts:
        medians = [run.detection.p50_s for run in results if run.detection.p50_s is not None]
        for title, values in (("median", medians), ("slowest", lasts)):
            yield f"detection by the {title} peer, over runs:"
            for fraction in PERCENTILES:
                yield f"  p{fraction * 100:g} {show_interval(percentile(values, fraction))}"
            yield f"  worst {show_seconds(max(values))}"


def _worst(measure: Measure, results: Sequence[Result]) -> str:
    """Return the end of a line on a time, with its worst run; empty for any other measure."""
    if not measure.is_time or len(results) == 1:
        return ""
    worst = max(results, key=measure.value)
    if (value := measure.value(worst)) == measures.NEVER:
        return f", and not observed with seed {worst.seed}"
    return f", and {show_number(value, measure.quantity)} in the worst (seed {worst.seed})"


def _percent(fraction: float) -> str:
    return f"{fraction * 100:.3g}%" if fraction >= 1e-6 else "0%"

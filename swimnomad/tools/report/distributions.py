"""Histograms of durations across many runs.

Failure events within a run are correlated, because they depend on the same suspicion. Each run
therefore contributes one value, as in the terminal summary.
"""

import math
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from operator import attrgetter
from xml.etree.ElementTree import Element

from swimnomad.scenario.facts.events import Outcome
from swimnomad.scenario.results.measures import Quantity
from swimnomad.scenario.results.result import Result, declared_figures
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.batch.runs_summary import show_interval
from swimnomad.tools.batch.statistics import Estimate, percentile
from swimnomad.tools.report.axes import Axis, Frame, Plot, nice_step
from swimnomad.tools.report.markup import tag

BINS_MAX, TICKS_MAX, SEEDS_NAMED_MAX = 28, 6, 8
FRAME = Frame(420, 150, left=30, right=374, top=30, floor=124)
"""Runs without a value are drawn to the right of the plot area, and percentile labels above it."""


@dataclass(frozen=True)
class Distribution:
    """The values of one duration metric across runs.

    Attributes:
        title: Name of the metric.
        values: Duration in seconds, by seed.
        without: Seeds of the runs in which the event never occurred.
        outcomes: The outcome of each run, by seed.
        shares: The quantiles to mark; low quantiles if smaller values are worse.
    """

    title: str
    values: Mapping[int, float]
    without: frozenset[int]
    outcomes: Mapping[int, Outcome]
    shares: Sequence[float] = (0.5, 0.9, 0.99)

    @cached_property
    def percentiles(self) -> Mapping[str, Estimate]:
        """The marked percentiles with their confidence intervals, by name."""
        found = list(self.values.values())
        return {f"p{share * 100:g}": percentile(found, share) for share in self.shares}


def distributions_of(results: Sequence[Result]) -> list[Distribution]:
    """Return the distributions to plot for the runs of one scenario, without duplicates."""
    outcomes = {result.seed: result.outcome for result in results}
    found: list[Distribution] = []

    def add(title: str, value_of: Callable[[Result], float | None], *, is_due: bool) -> None:
        values = {result.seed: value_of(result) for result in results}
        known = {seed: value for seed, value in values.items() if value is not None}
        without = frozenset(values.keys() - known.keys()) if is_due else frozenset()
        is_new = not any(one.without == without and _is_same(one.values, known) for one in found)
        if is_new and (any(known.values()) or (without and known)):
            found.append(Distribution(title, known, without, outcomes))

    add("Detection time of the slowest peer", lambda result: result.detection.max_s, is_due=False)
    add("Detection time of the median peer", lambda result: result.detection.p50_s, is_due=False)
    add("Convergence after the last change", lambda result: result.convergence_s, is_due=True)
    add("Longest flap", _longest_flap, is_due=False)
    for field, figure in declared_figures().items():
        if figure.quantity in (Quantity.SECONDS, Quantity.PERIOD):
            is_due = figure.quantity is Quantity.SECONDS
            add(figure.title, attrgetter(field), is_due=is_due)
    for place, title in _timed_checks(results):
        add(title, partial(_time_of, place=place), is_due=True)
    calls = {one.seed: one.closest_call.left_s for one in results if one.closest_call is not None}
    if calls:
        title = "Time left at the closest call"
        found.append(Distribution(title, calls, frozenset(), outcomes, (0.01, 0.1, 0.5)))
    return found


def _longest_flap(result: Result) -> float | None:
    """Return the longest flap in seconds, counting unfinished flaps up to the run's end."""
    lengths = (
        (result.cluster_seconds if flap.end_s is None else flap.end_s) - flap.start_s
        for flap in result.flap_episodes
        if not flap.across_partition
    )
    return max(lengths, default=None)


def _is_same(one: Mapping[int, float], other: Mapping[int, float]) -> bool:
    return one.keys() == other.keys() and all(
        math.isclose(value, other[seed], abs_tol=0.002) for seed, value in one.items()
    )


def _timed_checks(results: Sequence[Result]) -> Iterator[tuple[int, str]]:
    """Yield the negative index and title of each check that has a time limit.

    Indexes count from the end because failed steps are listed before the checks.
    """
    seen: dict[int, str] = {}
    for result in results:
        for place in range(-len(result.checks), 0):
            check = result.checks[place]
            if check.after_s is not None:
                seen.setdefault(place, f"{check.name}: {check.expected}")
    yield from sorted(seen.items())


def _time_of(result: Result, place: int) -> float | None:
    return result.checks[place].after_s if len(result.checks) >= -place else None


def histogram(
    distribution: Distribution, pages: Container[int], address_of: Callable[[int], str]
) -> Element:
    """Draw a histogram of the runs by outcome, with percentiles and runs without a value.

    Args:
        distribution: The data; at least one run must have a value.
        pages: Seeds of the runs that have a report. Each bar links to its first one.
        address_of: Returns the URL of a seed's report.
    """
    values, without = distribution.values, sorted(distribution.without)
    low, high = min(values.values()), max(values.values())
    step = nice_step(max(high - low, high / 100, 0.001), BINS_MAX)
    first, last = math.floor(low / step), math.floor(high / step) + 1
    bins: dict[int, list[int]] = {}
    for seed, value in values.items():
        bins.setdefault(math.floor(value / step), []).append(seed)
    tallest = max(len(without), *map(len, bins.values()))

    tick_step = nice_step((last - first) * step, TICKS_MAX)
    across = Axis.between(
        first * step, last * step, tick_step, lambda tick: f"{_short(tick, tick_step)} s"
    )
    plot = Plot(FRAME, across, Axis(0, tallest, {0: "", tallest: str(tallest)}))

    def bar(x: float, width: float, seeds: Sequence[int], words: str) -> Element:
        parts, top = [], plot.y(0)
        for kind in ("passed", "unknown", "failed"):
            count = sum(distribution.outcomes[seed] == kind for seed in seeds)
            height = plot.y(0) - plot.y(count)
            top -= height
            if count:
                size = max(width - 1, 1)
                parts.append(tag("rect", class_=kind, x=x, y=top, width=size, height=height))
        address = next((address_of(seed) for seed in seeds if seed in pages), None)
        title = tag("title", f"{words}: {_seeds(seeds)}")
        return tag("a" if address else "g", title, *parts, href=address)

    picture = plot.picture(*plot.axes(), role="group", description=_describe(distribution))
    for place, seeds in sorted(bins.items()):
        span = f"{_short(place * step, step)} to {_short((place + 1) * step, step)} s"
        width = (FRAME.right - FRAME.left) / (last - first)
        picture.append(bar(plot.x(place * step), width, seeds, span))
    picture.extend(_marks(distribution.percentiles, plot.x))
    if without:
        place = FRAME.right + 14
        picture.append(bar(place, 19, without, "never"))
        picture.append(tag("text", "never", class_="tick", x=place + 9, y=FRAME.floor + 19))
    return picture


def _marks(found: Mapping[str, Estimate], across: Callable[[float], float]) -> Iterator[Element]:
    """Draw a line for each percentile, shifting labels right to avoid overlap."""
    free = 0.0
    for name, one in found.items():
        x = across(one.value)
        at = max(x, free)
        free = at + 26
        title = tag("title", f"{name}: {show_interval(one)}")
        line = tag("line", class_="percentile", x1=x, x2=x, y1=FRAME.top - 8, y2=FRAME.floor)
        lead = tag("line", class_="percentile", x1=x, x2=at, y1=FRAME.top - 8, y2=FRAME.top - 12)
        word = tag("text", name, class_="tick", x=at, y=FRAME.top - 15)
        yield tag("g", title, line, lead if at > x else None, word)


def _describe(distribution: Distribution) -> str:
    figures = (
        f"{name} {show_seconds(one.value)}" for name, one in distribution.percentiles.items()
    )
    return f"{distribution.title}, {_runs(len(distribution.values))}: {', '.join(figures)}"


def _seeds(seeds: Sequence[int]) -> str:
    named = ", ".join(map(str, seeds[:SEEDS_NAMED_MAX]))
    rest = len(seeds) - SEEDS_NAMED_MAX
    more = f" and {rest} more" if rest > 0 else ""
    return f"{_runs(len(seeds))}, {'seed' if len(seeds) == 1 else 'seeds'} {named}{more}"


def _runs(count: int) -> str:
    return f"{count} run" if count == 1 else f"{count} runs"


def _short(seconds: float, step: float) -> str:
    """Format a duration with as many decimal places as `step` has."""
    return f"{seconds:.{max(0, -math.floor(math.log10(step) + 1e-9))}f}"

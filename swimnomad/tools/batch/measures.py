"""The measures that are taken from each of many runs, and how they are formatted.

Each run contributes one value per measure, because events within a run are correlated: all failure
events for a crash depend on the same suspicion, and a stall misleads several nodes at once.

Times and rates use the median over runs. Counts and sums of rare events use the mean, since their
median is often 0. The methods are in `statistics.py`.
"""

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from operator import attrgetter

from swimnomad.errors import UsageError
from swimnomad.scenario.facts.queues import QUEUE_NAMES
from swimnomad.scenario.results.measures import Figure, FigureDefinition, Quantity
from swimnomad.scenario.results.result import Result, declared_figures, figure_of, figures_in
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.batch.statistics import Estimate, mean_count, percentile, wilson_interval

NEVER = math.inf
"""The time recorded for an event that never occurred."""
_PERCENTAGES = (Quantity.FRACTION, Quantity.PEERS, Quantity.RATIO)

FLAPS, DETECTION, TRAFFIC = "flaps", "detection_p99_s", "bytes_per_node_second"
CLIENTS_DOWN = "running_clients_down"
LEADER_CHANGES, LEADERLESS, WRITE_OUTAGE = "leader_changes", "leaderless_s", "write_outage_s"
FAILED_MEMBERS, SKIPPED = "failed_members", "skipped_s"
LOST_DATA, UNRECOVERED, UNCONVERGED = "lost_data", "not_recovered", "not_converged"
LOST_QUORUM, OUTAGES, OUTAGE_TOTAL = "lost_quorum", "write_outages", "write_outage_total_s"
HEALTHY_FLAPS, FAULTY_FLAPS = "healthy_flaps", "faulty_flaps"
CONVERGENCE, EVENT_SPREAD = "convergence_s", "event_spread_all_s"
RING_WRITE_OUTAGE, ALL_DOWN = "ring_write_outage_s", "all_down_s"
MISTAKEN_LEAVES, UNSETTLED = "leaves_taken_for_crashes", "disturbed_to_the_end"
FALSE_POSITIVE_RATE, UNKNOWN = "false_positives_per_node_hour", "unknown"
"""Names of the measures that summaries and charts use."""


@dataclass(frozen=True)
class Measure:
    """A metric with one value per run.

    Attributes:
        title: Display name.
        quantity: The kind of value.
        about: A one-sentence description, without the final period.
        read: Extracts the value from a result.
        unended: The measure that says whether the value is only a lower bound, if it can be.
        is_shown: Whether it appears in tables and charts, and not only in files.
        is_always_written: Whether files have its column even if no run has a value.
        shown_from: The value that some run must reach for it to appear in tables and charts.
    """

    title: str
    quantity: Quantity
    about: str
    read: Callable[[Result], float | None]
    unended: str = ""
    is_shown: bool = True
    is_always_written: bool = False
    shown_from: int = 0

    def value(self, result: Result) -> float:
        """Return the value in a run, or `NEVER` if it has none."""
        found = self.read(result)
        return NEVER if found is None else float(found)

    @property
    def is_time(self) -> bool:
        """Whether it is a duration whose median and worst run are given."""
        return self.quantity in (Quantity.SECONDS, Quantity.PERIOD)

    @property
    def label(self) -> str:
        """The axis label: the title followed by "per run" or "per node" where that applies."""
        per = dict.fromkeys((Quantity.COUNT, Quantity.TOTAL), " per run")
        per |= dict.fromkeys((Quantity.RATE, Quantity.BYTES, Quantity.HOURLY), " per node")
        return self.title + per.get(self.quantity, "")


def _gossip(ours: int | None, app: float | None) -> float | None:
    """Return the application's traffic if it has taken the place of our gossip."""
    return app if ours == 0 and app else ours


def _per_node_second(total: float | None, result: Result) -> float | None:
    seconds = result.nodes * result.cluster_seconds
    return total / seconds if total is not None and seconds else None


def _traffic(result: Result, counter: str) -> float | None:
    """Return the rate of `messages` or `bytes`; with updates, in the time of their sending."""
    if figure_of(result, "updates_sent") and result.load:
        return _of_load(counter, result)
    total = _gossip(getattr(result, counter), figure_of(result, f"app_{counter}"))
    return _per_node_second(total, result)


def _of_load(counter: str, result: Result) -> float | None:
    rate: float | None = getattr(result.load, counter) if result.load else None
    return rate


def _of_membership(value: float | None, result: Result) -> float | None:
    """Return a figure, unless the run had no member lists or the application cut it short."""
    return value if result.has_membership and not result.app_errors else None


def _negated(flag: float | None) -> bool | None:
    return None if flag is None else not flag


def _faulty_flaps(result: Result) -> int:
    return sum(one.fault_node == one.node for one in result.flap_episodes)


def _unended_column(figure: Figure) -> str:
    return figure.lower_bound.replace("_is_lower_bound", "_unended")


def _declared(*fields: str) -> dict[str, Measure]:
    """Return the measures of these figures of a result, by column, if their features exist."""
    figures = {field: figure for field in fields if (figure := declared_figures().get(field))}
    return {
        figure.column or field: Measure(
            figure.heading or figure.label,
            figure.quantity,
            figure.about,
            attrgetter(field),
            unended=_unended_column(figure),
            is_shown=field != FLAPS,  # Tables divide them into healthy and faulty flaps.
            shown_from=figure.shown_from,
        )
        for field, figure in figures.items()
    }


def _unended(
    field: str, about: str = "runs in which its end was not observed"
) -> dict[str, Measure]:
    """Return the measure that says whether a figure is only a lower bound, by column."""
    if (figure := declared_figures().get(field)) is None:
        return {}

    def read(result: Result) -> bool | None:
        return None if getattr(result, field) is None else getattr(result, figure.lower_bound)

    title = f"{figure.heading or figure.label} unended"
    return {_unended_column(figure): Measure(title, Quantity.FRACTION, about, read, is_shown=False)}


def _every_figure() -> Iterator[tuple[str, Measure]]:
    for field, figure in declared_figures().items():
        yield from _declared(field).items()
        if figure.lower_bound:
            yield from _unended(field).items()


def _queue_measures() -> Iterator[tuple[str, Measure]]:
    for name in QUEUE_NAMES:
        for field, quantity, about in (
            ("peak", Quantity.PEAK, f"the most {name} that were queued on a node"),
            ("drained_s", Quantity.PERIOD, f"time from the last step until no {name} were queued"),
        ):
            title, read = f"{name} {field.removesuffix('_s')}", attrgetter(f"queues.{name}.{field}")
            yield f"{name}_{field}", Measure(title, quantity, about, read, is_shown=False)


_DEFINED: Mapping[str, Measure] = {
    "detection_p50_s": Measure(
        "detection by half",
        Quantity.SECONDS,
        "time from a crash until half of the peers have marked the node failed",
        lambda result: result.detection.p50_s,
    ),
    "detection_p99_s": Measure(
        "detection",
        Quantity.SECONDS,
        "time from a crash until 99% of the peers have marked the node failed",
        lambda result: result.detection.p99_s,
    ),
    **_declared("false_positives", "close_calls"),
    "messages_per_node_second": Measure(
        "messages",
        Quantity.RATE,
        "messages sent per node per second",
        lambda result: _traffic(result, "messages"),
    ),
    "bytes_per_node_second": Measure(
        "bytes",
        Quantity.BYTES,
        "bytes sent per node per second",
        lambda result: _traffic(result, "bytes"),
    ),
    **_declared(FLAPS, LEADER_CHANGES, LEADERLESS, WRITE_OUTAGE, FAILED_MEMBERS),
    SKIPPED: Measure(
        "skipped",
        Quantity.PERIOD,
        "idle time that was skipped, in which traffic is extrapolated",
        lambda result: result.skipped.seconds if result.skipped else None,
    ),
    **_declared(CLIENTS_DOWN),
    LOST_DATA: Measure(
        "lost data",
        Quantity.FRACTION,
        "runs in which a check found a lost or duplicated write, or a stale read",
        lambda result: (
            None if figure_of(result, WRITE_OUTAGE) is None else figure_of(result, LOST_DATA)
        ),
    ),
    UNRECOVERED: Measure(
        "not recovered",
        Quantity.FRACTION,
        "runs that ended without a leader, or with writes failing",
        lambda result: _negated(figure_of(result, "recovered")),
    ),
    UNCONVERGED: Measure(
        "not converged",
        Quantity.FRACTION,
        "runs that ended with a wrong member list",
        lambda result: result.convergence_s is None if result.has_membership else None,
        is_always_written=True,
    ),
    LOST_QUORUM: Measure(
        "lost quorum",
        Quantity.FRACTION,
        "runs in which too few voters caused an outage",
        lambda result: figure_of(result, LOST_QUORUM),
    ),
    **_declared("write_outage_count", OUTAGE_TOTAL),
    HEALTHY_FLAPS: Measure(
        "healthy flaps",
        Quantity.COUNT,
        "episodes in which a node without a fault of its own was marked failed",
        lambda result: result.flaps - _faulty_flaps(result),
    ),
    FAULTY_FLAPS: Measure(
        "faulty flaps",
        Quantity.COUNT,
        "episodes in which a live node was marked failed because of its own fault, such as a pause",
        _faulty_flaps,
    ),
    **_unended(WRITE_OUTAGE, "runs with a write outage whose end was not observed"),
    **_unended(LEADERLESS, "runs that ended without a leader"),
    CONVERGENCE: Measure(
        "convergence",
        Quantity.PERIOD,
        "time from the last change of membership or faults until all member lists were right",
        lambda result: _of_membership(result.convergence_s, result),
    ),
    "event_spread_half_s": Measure(
        "event to half",
        Quantity.SECONDS,
        "time from sending an event until a node has received it, in the median delivery",
        lambda result: result.event_spread.half_s if result.event_spread else None,
    ),
    EVENT_SPREAD: Measure(
        "event to all",
        Quantity.SECONDS,
        "the longest time from sending an event until all nodes have received it",
        lambda result: result.event_spread.all_s if result.event_spread else None,
    ),
    "failure_spread_half_s": Measure(
        "failure to half",
        Quantity.PERIOD,
        "time from the first failure event about a crash until half of the peers know of it",
        lambda result: result.failure_spread.half_s if result.failure_spread else None,
    ),
    "failure_spread_all_s": Measure(
        "failure to all",
        Quantity.PERIOD,
        "time from the first failure event about a crash until all peers know of it",
        lambda result: result.failure_spread.all_s if result.failure_spread else None,
    ),
    FALSE_POSITIVE_RATE: Measure(
        "false positive rate",
        Quantity.HOURLY,
        "false positives per node and hour",
        lambda result: _of_membership(
            _per_node_second(3600 * result.false_positives, result), result
        ),
    ),
    **dict(_queue_measures()),
    **_declared("events_lost", "events_replayed", "tag_spread_s", "queue_peak"),
    UNKNOWN: Measure(
        "unknown",
        Quantity.FRACTION,
        "runs in which no check failed, but one could not be decided",
        attrgetter("unknown"),
    ),
}
"""The first columns. Measures that are not figures of a result are defined here."""
MEASURES: Mapping[str, Measure] = {
    **_DEFINED,
    **{name: measure for name, measure in _every_figure() if name not in _DEFINED},
    "connections_per_node_second": Measure(
        "connections",
        Quantity.RATE,
        "TCP connections opened per node per second",
        partial(_of_load, "connections"),
        shown_from=1,
    ),
    "cross_zone_bytes_per_node_second": Measure(
        "bytes to other zones",
        Quantity.BYTES,
        "bytes sent to other zones per node per second",
        partial(_of_load, "cross_zone_bytes"),
    ),
    UNSETTLED: Measure(
        "disturbed to the end",
        Quantity.FRACTION,
        "runs that ended during a fault, and in which live nodes were suspected",
        lambda result: bool(result.flaps or result.close_calls) if result.ends_in_fault else None,
        is_shown=False,
    ),
}
"""The measures by column name in JSON, CSV and Parquet output, in column order."""


def own_figures(result: Result) -> dict[str, FigureDefinition]:
    """Return the declarations of the user's figures in a result, by name."""
    return {name: one for fields in figures_in(result) for name, one in fields.declared().items()}


def measures_with(figures: Mapping[str, FigureDefinition]) -> Mapping[str, Measure]:
    """Return `MEASURES`, followed by the user's figures.

    Raises:
        UsageError: If one of those has the name of a built-in column.
    """
    for name in figures:
        if name in MEASURES or name in ("seed", "runs", "passed", "failed", "rank", "slowest_seed"):
            raise UsageError(f"the figure `{name}` has the name of a built-in column; rename it")
    own = {
        name: Measure(
            name, one.quantity, one.about, partial(_own_value, name), is_always_written=True
        )
        for name, one in figures.items()
    }
    return {**MEASURES, **own} if own else MEASURES


def _own_value(name: str, result: Result) -> float | None:
    return result.figures.get(name)


_DISPLAY_FIRST = (
    UNKNOWN,
    *(LOST_DATA, UNRECOVERED, UNCONVERGED, LOST_QUORUM, WRITE_OUTAGE, OUTAGE_TOTAL, OUTAGES),
    *(RING_WRITE_OUTAGE, ALL_DOWN, "update_p99_s", "updates_missed", "queue_growth"),
    *(LEADERLESS, CLIENTS_DOWN, HEALTHY_FLAPS, "false_positives", DETECTION, FAULTY_FLAPS),
    LEADER_CHANGES,
    *(MISTAKEN_LEAVES, EVENT_SPREAD, TRAFFIC, FALSE_POSITIVE_RATE),
)


def display_order(names: Iterable[str]) -> list[str]:
    """Return the measures to display, with the user's own first, and then the most harmful."""
    places = {name: place for place, name in enumerate(_DISPLAY_FIRST)}
    shown = (name for name in names if name not in MEASURES or MEASURES[name].is_shown)
    return sorted(shown, key=lambda name: (name in MEASURES, places.get(name, len(places))))


def show_number(number: float | None, quantity: Quantity) -> str:
    """Format a number with its unit, or as `–` if it is unknown."""
    if number == NEVER and quantity is not Quantity.SECONDS:
        return "–"
    if quantity in _PERCENTAGES and number is not None:
        return f"{100 * number:.3g}%"
    if quantity.is_whole and number is not None and 0 < number < 100:
        return f"{number:.3g}" if number >= 0.001 else f"{number:.6f}"
    scale, unit = _unit(quantity, number)
    return f"{_digits(number, scale)}{unit}"


def show_figure(number: float, quantity: Quantity, *, is_lower_bound: bool = False) -> str:
    """Format a figure of one run as the run's summary does."""
    if quantity in (Quantity.SECONDS, Quantity.PERIOD, Quantity.TOTAL):
        text = show_seconds(number)
    else:
        text = f"{number:,}" if quantity.is_whole else show_number(number, quantity)
    return f"at least {text}" if is_lower_bound else text


def show_round(number: float, quantity: Quantity) -> str:
    """Format a round number with its unit, for an axis label."""
    scale, unit = _unit(quantity, number)
    return f"{number / scale:g}{unit}"


def show_interval(found: Estimate, quantity: Quantity) -> str:
    """Format an interval with a single unit, or as `–` if it is unknown or has no width."""
    is_unobserved = found.value == NEVER and quantity is not Quantity.SECONDS
    if is_unobserved or found.low == found.high:
        return "–"
    scale, unit = _unit(quantity, found.high or found.low)
    return f"{_digits(found.low, scale)} … {_digits(found.high, scale)}{unit}"


def _unit(quantity: Quantity, number: float | None) -> tuple[float, str]:
    """Return the divisor and unit suffix for a number of this magnitude."""
    if number is None or quantity.is_whole or math.isinf(number):
        return 1.0, ""
    if quantity in _PERCENTAGES:
        return 0.01, "%"
    if quantity is Quantity.BYTES:
        return (1000.0, " kB/s") if number >= 1000 else (1.0, " B/s")
    units = {Quantity.RATE: "/s", Quantity.HOURLY: "/h", Quantity.NUMBER: ""}
    return 1.0, units.get(quantity, " s")


def _digits(number: float | None, scale: float) -> str:
    """Format a scaled number with three significant digits."""
    if number is None:
        return "–"
    if math.isinf(number):
        return "never"
    number /= scale
    if number >= 99.95:
        return f"{number:,.0f}"
    return f"{number:#.3g}" if number >= 1 else f"{number:.3f}" if number else "0"


def estimate(values: Sequence[float], quantity: Quantity) -> Estimate:
    """Estimate the median over runs, or the mean if the values are counts, sums or flags.

    Args:
        values: One value per run, possibly `NEVER`. Must not be empty.
        quantity: The kind of value.
    """
    if quantity in (Quantity.FRACTION, Quantity.PEERS, Quantity.TOTAL, Quantity.HOURLY):
        mean, count = sum(values) / len(values), len(values)
        if quantity is not Quantity.FRACTION or mean == NEVER:
            return Estimate(mean, None, None)
        return Estimate(mean, *wilson_interval(round(sum(values)), count))
    # A count that never varies, such as that of killed nodes, does not come from rare events.
    if quantity is not Quantity.COUNT or 0 < min(values) == max(values) < NEVER:
        return percentile(values, 0.5)
    return Estimate(NEVER, None, None) if NEVER in values else mean_count(values)

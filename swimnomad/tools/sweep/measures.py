"""What a sweep measures of each run, and what many runs of one combination say together.

Each run gives one number of each kind, since what happens within a run is not independent: all
reports of a crash wait for the same suspicion, and a stall makes several nodes wrong at once.

Times and rates: the median over runs, between two order statistics (`tools/batch/statistics.py`).

Counts of rare events: the mean over runs. Its interval is that of a Poisson distribution (Byar's
approximation of the exact one), for as many independent events as the counts are worth: they are
divided by their variance over their mean, if that is above 1. So three false positives in one run
count as about one event. Without any event the upper end is that of no event in so many runs.

Comparisons are paired by seed: the exact sign test, on the seeds whose numbers differ.

Source: N. E. Breslow, N. E. Day, Statistical Methods in Cancer Research II, §2.3 (Byar);
P. McCullagh, J. A. Nelder, Generalized Linear Models, §6.2 (counts that vary more than Poisson's).
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from functools import lru_cache

from swimnomad.base.names import Value
from swimnomad.scenario.runtime.result import Result
from swimnomad.tools.batch.statistics import CONFIDENCE, Z, percentile

NEVER = math.inf
"""In place of a time, where it never came to that."""

FLAPS, DETECTION, TRAFFIC = "flaps", "detection_p99_s", "bytes_per_node_second"
"""Names of the measures that the conclusion and the trade-off chart use."""

EXACT_SIGNS_MAX = 1000
"""Seeds up to which the sign test is exact; above, the normal distribution is as good."""


class Quantity(Enum):
    """What the numbers of a measure are."""

    SECONDS = "s"
    COUNT = "in a run"
    RATE = "1/s"
    BYTES = "B/s"


@dataclass(frozen=True)
class Measure:
    """One number of each run.

    Attributes:
        title: For people.
        quantity: What it is.
        about: What it means, in a sentence without an end.
        read: Takes it from a result.
    """

    title: str
    quantity: Quantity
    about: str
    read: Callable[[Result], float | None]

    @property
    def label(self) -> str:
        """The title with what it is counted over, for an axis."""
        per = {Quantity.SECONDS: "", Quantity.COUNT: " per run"}.get(self.quantity, " per node")
        return self.title + per


def _per_node_second(total: float | None, result: Result) -> float | None:
    seconds = result.nodes * result.cluster_seconds
    return total / seconds if total is not None and seconds else None


MEASURES: Mapping[str, Measure] = {
    "detection_p50_s": Measure(
        "detection p50",
        Quantity.SECONDS,
        "time from a crash until half of the peers have marked the node failed",
        lambda result: result.detection.p50_s,
    ),
    "detection_p99_s": Measure(
        "detection p99",
        Quantity.SECONDS,
        "time from a crash until 99% of the peers have marked the node failed",
        lambda result: result.detection.p99_s,
    ),
    "false_positives": Measure(
        "false positives",
        Quantity.COUNT,
        "failure events about live nodes that were not paused, partitioned or just restarted",
        lambda result: result.false_positives,
    ),
    "close_calls": Measure(
        "close calls",
        Quantity.COUNT,
        "suspicions of live nodes that were refuted in time",
        lambda result: result.close_calls,
    ),
    "messages_per_node_second": Measure(
        "messages",
        Quantity.RATE,
        "messages that one node sends per second",
        lambda result: _per_node_second(result.messages, result),
    ),
    "bytes_per_node_second": Measure(
        "bytes",
        Quantity.BYTES,
        "bytes that one node sends per second",
        lambda result: _per_node_second(result.bytes, result),
    ),
    FLAPS: Measure(
        "flaps",
        Quantity.COUNT,
        "episodes in which at least one peer marked a live node failed, except across a partition",
        lambda result: result.flaps,
    ),
}
"""Name in JSON, CSV and Parquet to each measure, in the order of the columns there."""


def display_order(names: Iterable[str]) -> list[str]:
    """Return the names of measures in the order for people: flaps first."""
    return sorted(names, key=lambda name: name != FLAPS)


class Estimate(Value, frozen=True):
    """A number with its interval; an end is None where the runs are too few to know it."""

    value: float
    low: float | None
    high: float | None


def show_number(number: float | None, quantity: Quantity) -> str:
    """A number with its unit; `–` if it is not known."""
    if quantity is Quantity.COUNT and number is not None and 0 < number < 100:
        return f"{number:.3g}" if number >= 0.001 else f"{number:.6f}"
    scale, unit = _unit(quantity, number)
    return f"{_digits(number, scale)}{unit}"


def show_round(number: float, quantity: Quantity) -> str:
    """A round number with its unit, as axes have them."""
    scale, unit = _unit(quantity, number)
    return f"{number / scale:g}{unit}"


def show_interval(found: Estimate, quantity: Quantity) -> str:
    """Both ends of an interval, the unit once; `–` if neither is known."""
    if found.low is None and found.high is None:
        return "–"
    scale, unit = _unit(quantity, found.high or found.low)
    return f"{_digits(found.low, scale)} … {_digits(found.high, scale)}{unit}"


def _unit(quantity: Quantity, number: float | None) -> tuple[float, str]:
    """What numbers of this size are divided by, and what stands behind them."""
    if number is None or quantity is Quantity.COUNT or math.isinf(number):
        return 1.0, ""
    if quantity is Quantity.BYTES:
        return (1000.0, " kB/s") if number >= 1000 else (1.0, " B/s")
    return 1.0, " s" if quantity is Quantity.SECONDS else "/s"


def _digits(number: float | None, scale: float) -> str:
    """Three digits."""
    if number is None:
        return "–"
    if math.isinf(number):
        return "never"
    number /= scale
    if number >= 100:
        return f"{number:,.0f}"
    return f"{number:#.3g}" if number >= 1 else f"{number:.3f}" if number else "0"


def estimate(values: Sequence[float], quantity: Quantity) -> Estimate:
    """What the runs of one combination say: the median, or of counts the mean.

    Args:
        values: One of each run, at least one; `NEVER` is possible.
        quantity: What they are.
    """
    if quantity is Quantity.COUNT:
        return mean_count(values)
    found = percentile(values, 0.5)
    return Estimate(found.value, found.low, found.high)


def mean_count(counts: Sequence[float]) -> Estimate:
    """The mean of counts, one a run, with the interval that the head of this file describes."""
    runs, total = len(counts), sum(counts)
    mean = total / runs
    variance = sum((count - mean) ** 2 for count in counts) / max(runs - 1, 1)
    size = max(variance / mean, 1.0) if total else 1.0
    if runs == 1:
        size = max(total, 1.0)  # they may all be one event
    events = total / size
    low = 0.0
    if events:
        low = events * max(1 - 1 / (9 * events) - Z / (3 * math.sqrt(events)), 0.0) ** 3
    above = events + 1
    high = above * (1 - 1 / (9 * above) + Z / (3 * math.sqrt(above))) ** 3
    return Estimate(mean, low * size / runs, high * size / runs)


def is_changed(before: Sequence[float], after: Sequence[float]) -> int:
    """Whether runs with the same seeds are surely different: −1 lower, 1 higher, 0 not sure."""
    higher = sum(new > old for old, new in zip(before, after, strict=True))
    lower = sum(new < old for old, new in zip(before, after, strict=True))
    if _sign_test(min(higher, lower), higher + lower) > 1 - CONFIDENCE:
        return 0
    return 1 if higher > lower else -1


@lru_cache(maxsize=4096)
def _sign_test(fewer: int, count: int) -> float:
    """Chance that a fair coin falls at most so often on one of its sides, whichever it is."""
    if count > EXACT_SIGNS_MAX:
        return math.erfc(max(count - 2 * fewer - 1, 0) / math.sqrt(2 * count))
    ways: int = sum(math.comb(count, k) for k in range(fewer + 1))
    return min(2.0 * ways / (1 << count), 1.0)

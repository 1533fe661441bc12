"""The measures that a sweep takes from each run, and how they are formatted.

Each run contributes one value per measure, because events within a run are correlated: all failure
events for a crash depend on the same suspicion, and a stall misleads several nodes at once.

Times and rates use the median over runs, and counts of rare events the mean. The methods are in
`tools/batch/statistics.py`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum

from swimnomad.scenario.runtime.result import Result
from swimnomad.tools.batch.statistics import Estimate, mean_count, percentile

NEVER = math.inf
"""The time recorded for an event that never occurred."""

FLAPS, DETECTION, TRAFFIC = "flaps", "detection_p99_s", "bytes_per_node_second"
CLIENTS_DOWN = "running_clients_down"
LEADER_CHANGES, LEADERLESS, WRITE_OUTAGE = "leader_changes", "leaderless_s", "write_outage_s"
FAILED_MEMBERS, SKIPPED = "failed_members", "skipped_s"
"""Names of the measures that the conclusion and the trade-off chart use."""


class Quantity(Enum):
    """The kind of value that a measure produces."""

    SECONDS = "s"
    PERIOD = "s, if observed"
    """Seconds too, but a missing value means that it was not observed, rather than "never"."""
    COUNT = "in a run"
    RATE = "1/s"
    BYTES = "B/s"


@dataclass(frozen=True)
class Measure:
    """A metric with one value per run.

    Attributes:
        title: Display name.
        quantity: The kind of value.
        about: A one-sentence description, without the final period.
        read: Extracts the value from a result.
    """

    title: str
    quantity: Quantity
    about: str
    read: Callable[[Result], float | None]

    @property
    def label(self) -> str:
        """The axis label: the title followed by "per run" or "per node" where that applies."""
        per = {Quantity.COUNT: " per run", Quantity.RATE: " per node", Quantity.BYTES: " per node"}
        return self.title + per.get(self.quantity, "")


def _gossip(ours: int | None, app: int | None) -> int | None:
    """Return the application's traffic if it has taken the place of our gossip."""
    return app if ours == 0 and app else ours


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
        "messages sent per node per second",
        lambda result: _per_node_second(_gossip(result.messages, result.app_messages), result),
    ),
    "bytes_per_node_second": Measure(
        "bytes",
        Quantity.BYTES,
        "bytes sent per node per second",
        lambda result: _per_node_second(_gossip(result.bytes, result.app_bytes), result),
    ),
    FLAPS: Measure(
        "flaps",
        Quantity.COUNT,
        "episodes in which at least one peer marked a live node failed, except across a partition",
        lambda result: result.flaps,
    ),
    LEADER_CHANGES: Measure(
        "leader changes",
        Quantity.COUNT,
        "elections after the first",
        lambda result: result.leader_changes,
    ),
    LEADERLESS: Measure(
        "leaderless",
        Quantity.PERIOD,
        "the longest time without a leader",
        lambda result: result.leaderless_s,
    ),
    WRITE_OUTAGE: Measure(
        "write outage",
        Quantity.PERIOD,
        "the longest time without a successful write",
        lambda result: result.write_outage_s,
    ),
    FAILED_MEMBERS: Measure(
        "failed members",
        Quantity.COUNT,
        "members that are listed as failed at the end",
        lambda result: result.failed_members,
    ),
    SKIPPED: Measure(
        "skipped",
        Quantity.PERIOD,
        "idle time that was skipped, in which traffic is extrapolated",
        lambda result: result.skipped.seconds if result.skipped else None,
    ),
    CLIENTS_DOWN: Measure(
        "clients down",
        Quantity.COUNT,
        "Nomad clients that were marked down while they were running",
        lambda result: result.running_clients_down,
    ),
}
"""The measures by column name in JSON, CSV and Parquet output, in column order."""


def display_order(names: Iterable[str]) -> list[str]:
    """Sort the names of measures for display, with flaps and availability first."""
    first = CLIENTS_DOWN, FLAPS, LEADER_CHANGES, LEADERLESS, WRITE_OUTAGE
    return sorted(names, key=lambda name: first.index(name) if name in first else len(first))


def show_number(number: float | None, quantity: Quantity) -> str:
    """Format a number with its unit, or as `–` if it is unknown."""
    if number == NEVER and quantity is not Quantity.SECONDS:
        return "–"
    if quantity is Quantity.COUNT and number is not None and 0 < number < 100:
        return f"{number:.3g}" if number >= 0.001 else f"{number:.6f}"
    scale, unit = _unit(quantity, number)
    return f"{_digits(number, scale)}{unit}"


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
    if number is None or quantity is Quantity.COUNT or math.isinf(number):
        return 1.0, ""
    if quantity is Quantity.BYTES:
        return (1000.0, " kB/s") if number >= 1000 else (1.0, " B/s")
    return 1.0, "/s" if quantity is Quantity.RATE else " s"


def _digits(number: float | None, scale: float) -> str:
    """Format a scaled number with three significant digits."""
    if number is None:
        return "–"
    if math.isinf(number):
        return "never"
    number /= scale
    if number >= 100:
        return f"{number:,.0f}"
    return f"{number:#.3g}" if number >= 1 else f"{number:.3f}" if number else "0"


def estimate(values: Sequence[float], quantity: Quantity) -> Estimate:
    """Estimate the median over runs, or the mean if the values are counts.

    Args:
        values: One value per run, possibly `NEVER`. Must not be empty.
        quantity: The kind of value.
    """
    # A count that never varies, such as that of killed nodes, does not come from rare events.
    if quantity is not Quantity.COUNT or 0 < min(values) == max(values) < NEVER:
        return percentile(values, 0.5)
    return Estimate(NEVER, None, None) if NEVER in values else mean_count(values)

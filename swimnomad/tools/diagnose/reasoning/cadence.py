"""Infers the probe interval and the failure rate from the times at which probes failed."""

import math
from collections.abc import Sequence
from itertools import pairwise
from statistics import fmean, median, variance

from swimnomad.tools.diagnose.model import FAILED_PROBES, LogEvent, NodeLog
from swimnomad.tools.diagnose.reasoning.symptoms import PLENTY

INTERVALS = (10.0, 5.0, 3.0, 2.0, 1.0)
"""The probe intervals that are tried, in seconds."""
JITTER = 0.3
"""Seconds by which a line may miss its tick."""
REGULAR_GAPS_MIN = 5
"""Minimum number of gaps between warnings that can show a regular beat."""
SHORT_INTERVAL = 2.0
"""Longest interval, in seconds, of which a gap is often a multiple by chance."""
DRIFT_FREE = 300.0
"""Seconds over which a probe timer keeps its phase; a longer gap may include a restart."""
ALIGNED_MIN, ON_BEAT_MIN = 0.9, 0.85
"""Minimum fractions of the gaps that must fit a probe interval, and that must fit a regular beat.

Both are below 1 because timers are sometimes late.
"""
MISFIT_MAX = 1 / 3
"""The fraction of the gaps that may miss the default interval before it counts as changed."""
ODDS_MIN = 20
"""Minimum odds against the gaps fitting an interval by chance. 20 is a significance level of 5%."""
BEAT_TOLERANCE = 0.25
"""The fraction of a beat by which a failure may be early or late."""
ALL_FAILED_VARIANCE = 1 / 6
"""Relative variance of the gaps between failures if every probe of a node fails.

Each pass over the members probes the node once, at a random position.
"""
RATE_MIN = 0.01
"""Lower limit of the estimated failure rate. The rate cannot be 0, because some probes failed."""


def probe_interval(events: Sequence[LogEvent], logs: Sequence[NodeLog], default: float) -> float:
    """Return the product's default probe interval, unless the logs show another.

    A node's probes end on the ticks of one timer, so the gaps are multiples of the interval.
    """
    gaps: list[tuple[float, float]] = []
    previous: dict[int, float] = {}
    for event in events:
        if event.kind in FAILED_PROBES and not logs[event.log].mixed:
            gap = event.time - previous.get(event.log, -math.inf)
            previous[event.log] = event.time
            if gap < DRIFT_FREE:
                gaps.append((gap, logs[event.log].resolution))

    def ticks(interval: float, *, is_strict: bool) -> list[int]:
        return [
            round(gap / interval)
            for gap, resolution in gaps
            if abs(math.remainder(gap, interval)) < JITTER + (0 if is_strict else resolution)
            and gap > interval / 2
        ]

    is_refuted = len(gaps) - len(ticks(default, is_strict=False)) > MISFIT_MAX * len(gaps)
    for interval in INTERVALS:
        aligned = ticks(interval, is_strict=True)
        # Count equal gaps once: a node in trouble always probes on every eighth tick.
        coincidences = len(set(aligned))
        if len(aligned) > PLENTY and interval > SHORT_INTERVAL:
            coincidences += 1
        odds = (interval / (1.0 if is_refuted else default)) ** coincidences
        if len(aligned) >= ALIGNED_MIN * len(gaps) and odds > ODDS_MIN:
            return interval
    return min(default, INTERVALS[-1]) if is_refuted else default


def is_regular(times: Sequence[float]) -> bool:
    """Return whether times follow a fixed beat, as failures do if every probe fails."""
    gaps = [later - earlier for earlier, later in pairwise(times)]
    if len(gaps) < REGULAR_GAPS_MIN:
        return False
    beat = median(gaps)
    return sum(abs(gap - beat) <= BEAT_TOLERANCE * beat for gap in gaps) >= ON_BEAT_MIN * len(gaps)


def failure_rate_from_gaps(failures: Sequence[tuple[str, float]]) -> float | None:
    """Estimate the fraction of failed probes of one node from each prober's failure times.

    A prober visits the node once per pass, at a random position. If every probe fails, the gaps
    have a relative variance of 1/6. The fewer fail, the closer it gets to 1.
    """
    gaps: list[float] = []
    previous: dict[str, float] = {}
    for prober, time in failures:
        if prober in previous:
            gaps.append(time - previous[prober])
        previous[prober] = time
    if len(gaps) < PLENTY or not any(gaps):
        return None
    rate = (1 - variance(gaps) / fmean(gaps) ** 2) / (1 - ALL_FAILED_VARIANCE)
    return min(max(rate, RATE_MIN), 1.0)

"""Estimate latency, packet loss and stalls from ping replies.

A few consecutive losses are a burst. A long gap, or replies that arrive seconds late and all at
once, indicate a stall: a period in which no packets got through.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from statistics import fmean, median

from swimnomad.base.faults import DELAY_MAX, Latency
from swimnomad.scenario.spec.cluster import NetworkSpec, Stalled, StallSpec
from swimnomad.scenario.spec.units import show_short, write_share
from swimnomad.tools.measure.finding import Finding, distribution, one_way, rounded
from swimnomad.tools.measure.ping import PingRun

STALL_MIN = 1.0
"""Minimum duration of a stall, in seconds."""
STALL_PINGS_MIN = 3
"""Minimum number of consecutive lost pings in a stall; fewer may be random loss."""
LATE_FACTOR = 10
"""A reply slower than this multiple of the typical round-trip time was delayed by a stall."""
BURST_MIN = 1.5
"""Minimum mean number of consecutive losses for loss to count as bursty."""
BURSTS_MIN = 5
"""Minimum number of loss events needed to estimate the burst length."""
LENGTHS_MIN = 3
"""Minimum number of stalls needed to estimate the distribution of their durations."""
MISSED_MAX = 3.0
"""The 95% upper bound on the expected count of an event never observed (the rule of three)."""


@dataclass
class _Record:
    """Round-trip times, losses and stalls accumulated from ping runs."""

    trips: list[float] = field(default_factory=list)
    """Round-trip times in seconds, excluding stalls."""
    gaps: list[int] = field(default_factory=list)
    """The length of each sequence of consecutive lost pings."""
    stalls: dict[Stalled, list[float]] = field(default_factory=lambda: {"lost": [], "late": []})
    """Stall durations in seconds, by kind of stall."""


def study_pings(runs: Sequence[PingRun], interval: float | None = None) -> Finding:
    """Derive a network description from ping runs.

    Args:
        runs: One or more runs, each with at least one reply.
        interval: Seconds between pings, for runs that do not state it. Defaults to one second.
    """
    record = _Record()
    usual = median(trip for run in runs for _, trip in run.answers)
    seconds = 0.0
    for run in runs:
        pause = run.interval or interval or 1.0
        seconds += run.sent * pause
        _follow(run, pause, max(STALL_MIN, LATE_FACTOR * usual), record)
    lost = sum(record.gaps)
    share = lost / (lost + len(record.trips))
    length = fmean(record.gaps) if len(record.gaps) >= BURSTS_MIN else 1.0
    network = NetworkSpec(
        latency=distribution([trip / 2 for trip in record.trips]),
        loss=one_way(share),
        burst=rounded(length) if length >= BURST_MIN else 0.0,
        stalls=tuple(_stalls(record, seconds)),
    )
    return Finding(network, tuple(_notes(runs, record, share, seconds)))


def _follow(run: PingRun, pause: float, late: float, record: _Record) -> None:
    """Add the round-trip times, losses and stalls of one run to the record."""
    expected, held_until = 1, 0.0
    for number, trip in run.answers:
        _note_gap(number - expected, pause, record)
        expected = number + 1
        sent = number * pause
        if sent < held_until:
            continue  # delayed by the same stall as the previous ping
        if trip >= late:
            held_until = sent + trip
            record.stalls["late"].append(trip + pause / 2)  # the stall started between pings
        else:
            record.trips.append(trip)
    if (missing := run.sent - expected + 1) > 1:  # the last ping may still have been in flight
        _note_gap(missing, pause, record)


def _note_gap(count: int, pause: float, record: _Record) -> None:
    if count >= STALL_PINGS_MIN and count * pause >= STALL_MIN:
        record.stalls["lost"].append(count * pause)
    elif count > 0:
        record.gaps.append(count)


def _stalls(record: _Record, seconds: float) -> Iterable[StallSpec]:
    for packets, lengths in record.stalls.items():
        if lengths:
            lasting = Latency("constant", rounded(min(fmean(lengths), DELAY_MAX)))
            if len(lengths) >= LENGTHS_MIN:
                lasting = distribution([min(length, DELAY_MAX) for length in lengths])
            yield StallSpec(rounded(seconds / len(lengths)), lasting, packets=packets)


def _notes(runs: Sequence[PingRun], record: _Record, share: float, seconds: float) -> Iterable[str]:
    sent, targets = sum(run.sent for run in runs), dict.fromkeys(run.target for run in runs)
    answers = sum(len(run.answers) for run in runs)
    yield f"{sent} pings to {', '.join(targets)} in {show_time(seconds)}, {answers} replies."
    if any(run.interval is None for run in runs):
        yield "The ping interval is not in the output, so stall durations may be inaccurate."
    yield "Latency is half the round-trip time."
    each = write_share(one_way(share))
    yield f"Loss: {write_share(rounded(share))} of round trips, or {each} in each direction."
    count = sum(map(len, record.stalls.values()))
    if count:
        yield f"Stalls: {count}. Measured on a single path, but assumed to affect all nodes."
    else:
        yield f"No stalls seen: less than one per {show_time(seconds / MISSED_MAX)} (95% bound)."


def show_time(seconds: float) -> str:
    """Format a duration in the largest unit that fits."""
    for unit, name in ((86_400.0, "days"), (3600.0, "h"), (60.0, "min")):
        if seconds >= 2 * unit:
            return f"{seconds / unit:.3g} {name}"
    return show_short(rounded(seconds))

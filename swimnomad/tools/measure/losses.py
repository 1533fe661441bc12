"""From pings that were answered, late or not at all to delays, losses and stalls.

A few lost in a row are a burst of losses. If the gap is long, or answers come seconds late and then
all at once, nothing got through for that time: a stall.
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
"""Seconds without an answer that make a stall."""
STALL_PINGS_MIN = 3
"""Pings lost in a row that make one: fewer may be chance."""
LATE_FACTOR = 10
"""An answer that takes so many times as long as usual was held back."""
BURST_MIN = 1.5
"""Mean number of pings lost in a row from which on they are lost in bursts."""
BURSTS_MIN = 5
"""Losses it takes to tell how long they are."""
LENGTHS_MIN = 3
"""Stalls it takes to tell how their lengths vary."""
MISSED_MAX = 3.0
"""What did not happen in a time happens at most so often in it, with a confidence of 95 %."""


@dataclass
class _Record:
    """What became of pings."""

    trips: list[float] = field(default_factory=list)
    """Round trips in seconds, those in stalls left out."""
    gaps: list[int] = field(default_factory=list)
    """Pings lost in a row, each time."""
    stalls: dict[Stalled, list[float]] = field(default_factory=lambda: {"lost": [], "late": []})
    """Length of each in seconds."""


def study_pings(runs: Sequence[PingRun], interval: float | None = None) -> Finding:
    """What pings say of a network.

    Args:
        runs: At least one, each with an answer.
        interval: Seconds between pings, for runs that do not tell; None: one second, as usual.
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
    """Note what became of the pings of one run."""
    expected, held_until = 1, 0.0
    for number, trip in run.answers:
        _note_gap(number - expected, pause, record)
        expected = number + 1
        sent = number * pause
        if sent < held_until:
            continue  # it waited with the one before it
        if trip >= late:
            held_until = sent + trip
            record.stalls["late"].append(trip + pause / 2)  # it began since the last ping
        else:
            record.trips.append(trip)
    if (missing := run.sent - expected + 1) > 1:  # one may have been on its way at the end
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
    yield f"{sent} pings of {', '.join(targets)} in {show_time(seconds)}, {answers} answers."
    if any(run.interval is None for run in runs):
        yield "The output does not tell how often pings were sent; times of stalls depend on it."
    yield "Latency is half of the round trips."
    each = write_share(one_way(share))
    yield f"Loss: {write_share(rounded(share))} of round trips, so {each} on each way."
    count = sum(map(len, record.stalls.values()))
    if count:
        yield f"Stalls: {count}. That they hit all nodes is assumed: one path does not tell."
    else:
        yield f"No stalls: they are rarer than one in {show_time(seconds / MISSED_MAX)} (95 %)."


def show_time(seconds: float) -> str:
    """A length of time for people, in the largest unit that it fills."""
    for unit, name in ((86_400.0, "days"), (3600.0, "h"), (60.0, "min")):
        if seconds >= 2 * unit:
            return f"{seconds / unit:.3g} {name}"
    return show_short(rounded(seconds))

"""Estimate latency, packet loss and stalls from ping runs.

A stall is a period in which no packets got through. It shows as a gap too long to be random loss,
or as replies that arrive seconds late and all at once.
"""

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from statistics import fmean

from msgspec.structs import replace

from swimnomad.base.latency import DELAY_MAX
from swimnomad.base.prose import abbreviated, plural
from swimnomad.base.quantiles import counted_quantiles
from swimnomad.scenario.spec.network import NetworkSpec, Observed, Stalled, StallSpec
from swimnomad.scenario.spec.units import DURATION_MAX, PERIOD_MAX, show_short
from swimnomad.tools.measure.measurement import (
    Measurement,
    distribution,
    loss_bound,
    loss_note,
    one_way,
    rounded,
)
from swimnomad.tools.measure.runs import STALL_MIN, PingRun

STALL_PINGS_MIN = 3
"""Minimum number of consecutive lost pings in a stall."""
FALSE_STALL_RISK = 0.001
"""Accepted probability that random loss anywhere in the input is taken for a stall."""
LATE_FACTOR = 10
"""A reply slower than this multiple of the typical round-trip time was delayed by a stall."""
BURST_MIN = 1.5
"""Minimum ratio of the mean gap length to that of independent losses, for loss to be bursty."""
BURSTS_MIN = 5
"""Minimum number of loss events needed to estimate the burst length."""


@dataclass
class _Gap:
    """Consecutive lost pings, possibly across runs."""

    pings: int = 0
    seconds: float = 0.0
    is_open: bool = False
    """Whether the output ends before the next reply."""


@dataclass
class _Path:
    """The observations of one target. Times are in seconds."""

    seconds: float = 0.0
    trips: Counter[float] = field(default_factory=Counter)
    """Round-trip times, excluding stalls."""
    losses: list[int] = field(default_factory=list)
    """The length of each gap that is not a stall."""
    stalls: dict[Stalled, list[float]] = field(default_factory=lambda: {"lost": [], "late": []})
    shortest_stall: float = STALL_MIN
    final_stall: float = 0.0
    """Duration so far of a stall at the end of the output."""


def study_pings(runs: Sequence[PingRun], interval: float | None = None) -> Measurement:
    """Derive a network description from ping runs.

    Args:
        runs: The runs in chronological order. At least one has a reply.
        interval: Seconds between pings, for runs that do not show it. Defaults to one second.
    """
    by_target: dict[str, list[PingRun]] = {}
    for run in runs:
        by_target.setdefault(run.target, []).append(run)
    silent = [target for target, its in by_target.items() if not any(run.replies for run in its)]
    for target in silent:
        del by_target[target]
    paths = [_follow(its, interval or 1.0) for its in by_target.values()]
    trips: Counter[float] = Counter()
    for path in paths:
        trips.update({trip / 2: count for trip, count in path.trips.items()})
    losses = [length for path in paths for length in path.losses]
    pings = sum(losses) + trips.total()
    rate = sum(losses) / pings
    burst = fmean(losses) if len(losses) >= BURSTS_MIN else 0.0
    # Paths may have been measured at the same time, so their times do not add up to a bound.
    seconds = rounded(min(max(path.seconds for path in paths), PERIOD_MAX / 2))
    observed = replace(
        Observed.during(seconds),
        shortest_stall=rounded(min(max(path.shortest_stall for path in paths), DELAY_MAX)),
        loss_max=one_way(loss_bound(len(losses), sum(losses), pings)),
    )
    network = NetworkSpec(
        latency=distribution(trips),
        loss=one_way(rate),
        burst=rounded(burst) if burst * (1 - rate) >= BURST_MIN else 0.0,
        stalls=tuple(_stall_specs(paths)),
        observed=observed,
    )
    used = [run for its in by_target.values() for run in its]
    notes = [
        f"{plural(sum(run.sent for run in used), 'ping')} to {abbreviated(list(by_target))} in "
        f"{show_time(seconds)}, {plural(sum(run.replies for run in used), 'reply', 'replies')}.",
        "Latency is half the round-trip time.",
        loss_note(rate),
        *_stall_notes(paths, observed),
        *_assumptions(used, interval),
    ]
    warnings = [f"ignored {abbreviated(silent)}, which never replied"] if silent else []
    return Measurement(network, tuple(notes), tuple(warnings))


def _follow(runs: Sequence[PingRun], default_interval: float) -> _Path:
    """Classify the replies and gaps of the runs to one target."""
    path, gaps = _Path(), [_Gap()]
    every_trip: Counter[float] = Counter()
    for run in runs:
        every_trip.update(run.trips)
        every_trip.update(run.slow.values())
    (usual,) = counted_quantiles(every_trip, 0.5)
    for run in runs:
        interval = run.interval or default_interval
        timeout = run.timeout or interval
        path.seconds += run.replies * interval + (run.sent - run.replies) * timeout
        _add_replies(run, interval, max(STALL_MIN, LATE_FACTOR * usual), path)
        for lost in run.gaps:
            if not (gaps[-1].is_open and lost.start == run.first):
                gaps.append(_Gap())
            gaps[-1].pings += len(lost)
            gaps[-1].seconds += len(lost) * timeout
        if run.sent:
            gaps[-1].is_open = bool(run.gaps) and run.last in run.gaps[-1]
    path.trips = path.trips or Counter([usual])
    if gaps[-1].is_open and gaps[-1].pings == 1 and not runs[-1].waits:
        gaps.pop()  # the last ping may still have been in flight
    least = _stall_pings(len(gaps) - 1, every_trip.total())
    slowest = max(run.timeout or run.interval or default_interval for run in runs)
    path.shortest_stall = max(STALL_MIN, least * slowest)
    for gap in gaps[1:]:
        if gap.pings >= least and rounded(gap.seconds) >= STALL_MIN:
            path.stalls["lost"].append(gap.seconds)
            path.final_stall = gap.seconds if gap is gaps[-1] and gap.is_open else 0.0
        else:
            path.losses.append(gap.pings)
    return path


def _add_replies(run: PingRun, interval: float, late: float, path: _Path) -> None:
    path.trips.update(run.trips)
    held_until = -math.inf
    for number, trip in sorted(run.slow.items()):
        sent = number * interval
        if not run.waits and sent < held_until and trip > (held_until - sent) / 2:
            continue  # delayed by the same stall as the previous ping
        if trip >= late:
            held_until = sent + trip
            path.stalls["late"].append(trip + interval / 2)  # the stall started between pings
        else:
            path.trips[trip] += 1


def _stall_pings(gaps: int, replies: int) -> int:
    """Return the shortest gap, in pings, that independent losses are unlikely to explain."""
    # Gaps per reply estimate the loss rate, however long the stalls are. One gap is the candidate.
    rate = min((gaps - 1) / replies, 0.9)
    if rate <= 0:
        return STALL_PINGS_MIN
    return max(STALL_PINGS_MIN, 1 + math.ceil(math.log(FALSE_STALL_RISK / gaps, rate)))


def _stall_specs(paths: Sequence[_Path]) -> Iterator[StallSpec]:
    """Yield one definition for each group of stalls whose durations are within a factor of two.

    One distribution for all would invent durations between a short stall and a rare long one.
    """
    seconds = sum(path.seconds for path in paths)
    for packets in paths[0].stalls:
        lengths = sorted(min(one, DELAY_MAX) for path in paths for one in path.stalls[packets])
        while lengths:
            group = [length for length in lengths if length > lengths[-1] / 2]
            del lengths[-len(group) :]
            every = min(rounded(seconds / len(group)), DURATION_MAX)
            yield StallSpec(every, distribution(Counter(group)), packets=packets)


def _stall_notes(paths: Sequence[_Path], observed: Observed) -> Iterator[str]:
    lengths = [length for path in paths for kind in path.stalls.values() for length in kind]
    bound = f"one per {show_time(observed.unseen_every)} (95% bound)"
    if not lengths:
        yield f"No stalls seen. This does not exclude up to {bound}."
    else:
        longest = show_short(rounded(max(lengths)))
        yield f"Stalls: {len(lengths)}, {'the longest ' if lengths[1:] else ''}lasting {longest}."
        if final := max(path.final_stall for path in paths):
            yield f"The output ends during a stall of at least {show_short(rounded(final))}."
        if max(lengths) > DELAY_MAX:
            yield "Stalls are cut to one hour below, the longest that can be simulated."
        if sum(path.seconds for path in paths) > DURATION_MAX:
            yield "Stalls rarer than one per week are written as one per week."
        yield "Stalls are assumed to affect all nodes."
        yield f"Longer stalls are not excluded: up to {bound}."
    yield f"Stalls shorter than {show_short(observed.shortest_stall)} count as loss."


def _assumptions(runs: Sequence[PingRun], interval: float | None) -> Iterator[str]:
    if interval is None and any(run.interval is None and not run.waits for run in runs):
        yield "The output does not show the ping interval; 1 s is assumed (see --interval)."
    if timeouts := [run.timeout for run in runs if run.timeout and run.gaps]:
        each = show_short(rounded(max(timeouts)))
        yield f"Windows ping waits for each reply; a lost ping counts as {each}."
    if jumps := sum(run.jumps for run in runs):
        yield (
            f"Ignored {plural(jumps, 'jump')} in the timestamps: the measuring host was paused, "
            "or its clock was set."
        )
    if any(run.has_summary and not run.is_whole for run in runs):
        yield "The start of the output is missing, so its summary cannot confirm the counts."
    if all(run.has_summary and run.is_whole for run in runs):
        yield "The counts match the summary in the output."
    elif not all(run.has_summary for run in runs):
        yield "Without a summary, an outage at the end shows only if timeouts are logged (ping -O)."


def show_time(seconds: float) -> str:
    """Format a duration in the largest unit that fits."""
    for unit, name in ((86_400.0, "days"), (3600.0, "h"), (60.0, "min")):
        if seconds >= 2 * unit:
            return f"{rounded(seconds / unit):g} {name}"
    return show_short(rounded(seconds))

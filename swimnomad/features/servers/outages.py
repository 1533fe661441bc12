"""Computes what an operator would see of the servers: their leaders, and write outages."""

import math
from bisect import bisect_left
from collections.abc import Container, Iterator, Sequence
from itertools import accumulate

from msgspec.structs import replace

from swimnomad.features.servers.facts import RaftStates
from swimnomad.features.servers.figures import LeaderlessPeriod, ServerFigures, WriteOutage
from swimnomad.features.servers.history import (
    AccessKind,
    AccessOutcome,
    History,
    KeyAccess,
    Workload,
)
from swimnomad.features.servers.leadership import Leadership
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.results.topics import NOTABLE_OUTAGE

IDLE_MAX = 1.5
"""Seconds without a request that even the lowest `rate` does not explain."""
_ROUNDING = 1e-5
"""Seconds by which the rounded end of an outage may be off."""


def server_figures(facts: Facts, now: float, seconds: float) -> ServerFigures:
    """Return the figures of a run with Raft, which has lasted for `seconds`."""
    history, leadership = facts.of(History), facts.of(Leadership)
    accesses = (*history.registers, *history.kept)
    outages: list[WriteOutage] = []
    has_stalled = False
    for workload in history.workloads:
        its = write_outages(workload, accesses, leadership.first_election, now, history.misdirected)
        outages += (_with_reason(outage, facts) for outage in its)
        has_stalled |= bool(its) and _is_final(its[-1], min(workload.end, now), facts, now)
    regions = leadership.regions.values()
    gaps = (region.longest_gap(now) for region in regions)
    is_leaderless = not regions or any(region.leaderless_since is not None for region in regions)
    lacked_voters = (one.lost_quorum for one in outages) if outages else _quorum_gaps(facts)
    return replace(
        _write_figures(outages),
        lost_data=history.lost_data,
        leader_changes=leadership.changes,
        leaderless_s=round(max(gaps, default=seconds), 6),
        leaderless_is_lower_bound=is_leaderless,
        leaderless_periods=tuple(_leaderless_periods(facts, now)),
        recovered=not (is_leaderless or has_stalled),
        lost_quorum=facts.of(RaftStates).lost_quorum or any(lacked_voters),
    )


def _write_figures(outages: Sequence[WriteOutage]) -> ServerFigures:
    """Return the longest outage of each step, and the total of all."""
    if not outages:
        return ServerFigures()
    by_step: dict[str, WriteOutage] = {}
    for outage in outages:  # A step in a loop has a workload for each round.
        if outage.step not in by_step or outage.outage_s > by_step[outage.step].outage_s:
            by_step[outage.step] = outage
    notable = [outage for outage in outages if outage.outage_s >= NOTABLE_OUTAGE]
    count, total, covered = 0, 0.0, -math.inf
    for start, end in sorted((one.start_s, one.start_s + one.outage_s) for one in notable):
        count += start > covered - _ROUNDING
        total += max(end - max(start, covered), 0.0)
        covered = max(covered, end)
    return ServerFigures(
        write_outage_s=max(outage.outage_s for outage in outages),
        write_outages=tuple(by_step.values()),
        notable_write_outages=tuple(sorted(notable, key=lambda outage: outage.start_s)),
        write_outage_count=count,
        write_outage_total_s=round(total, 6),
        write_outage_is_lower_bound=any(outage.is_lower_bound for outage in notable),
    )


def _is_final(outage: WriteOutage, writes_end: float, facts: Facts, now: float) -> bool:
    """Return whether an outage lasted until the last write, and nothing has changed since."""
    if (
        outage.outage_s < NOTABLE_OUTAGE
        or outage.start_s + outage.outage_s < writes_end - _ROUNDING
    ):
        return False
    changes = [
        *(time for fault in facts.faults.all for time in (fault.start, fault.end)),
        *(region.elected_at[-1] for region in facts.of(Leadership).regions.values()),
    ]
    # A change in the last moment cannot have had its effect either.
    return not any(writes_end - NOTABLE_OUTAGE < time <= now for time in changes)


def _leaderless_periods(facts: Facts, now: float) -> Iterator[LeaderlessPeriod]:
    for region in facts.of(Leadership).regions.values():
        name = facts.nodes.regions.get(region.leaders[0], "")
        for start, length in zip(region.gap_starts, region.gaps, strict=True):
            yield LeaderlessPeriod(name, round(start, 6), round(length, 6), is_lower_bound=False)
        if (since := region.leaderless_since) is not None:
            yield LeaderlessPeriod(
                name, round(since, 6), round(now - since, 6), is_lower_bound=True
            )


def _quorum_gaps(facts: Facts) -> Iterator[bool]:
    """Yield for each period without a leader whether too few voters were its cause."""
    for name, region in facts.of(Leadership).regions.items():
        for start, length in zip(region.gap_starts, region.gaps, strict=True):
            cause = facts.of(RaftStates).election_causes(name).main_cause(start, start + length)
            yield cause is not None and cause.lost_quorum and length >= NOTABLE_OUTAGE


def _with_reason(outage: WriteOutage, facts: Facts) -> WriteOutage:
    end = outage.start_s + outage.outage_s
    cause = facts.of(RaftStates).write_causes(outage.step).main_cause(outage.start_s, end)
    if cause is None or outage.outage_s < NOTABLE_OUTAGE:
        return outage
    return replace(outage, reason=cause.text, lost_quorum=cause.lost_quorum)


def write_outages(
    workload: Workload,
    accesses: Sequence[KeyAccess],
    first_election: float | None,
    now: float,
    misdirected: Container[tuple[str, float]] = (),
) -> list[WriteOutage]:
    """Return a workload's notable times without a successful write, or else the longest one.

    The list is in order of time, and empty if the workload tried no write.

    The time between two acknowledged writes counts in full if a request sent in it did not succeed.
    Otherwise the clients were idle for part of it, and only the wait of the oldest write counts.
    A `misdirected` request says nothing about the cluster, since its node was dead or paused.
    """
    start, end = workload.start, min(workload.end, now)
    if first_election is not None and first_election < end:
        start = max(start, first_election)  # A cluster that is still starting has no outage.
    its = [
        one
        for one in accesses
        if one.client.rpartition(".")[0] == workload.clients
        and workload.start <= one.invoked < workload.end
    ]
    writes = [one for one in its if one.action is AccessKind.WRITE]
    if not writes:
        return []
    acks = [
        (one.returned, one.invoked)
        for one in writes
        if one.outcome is AccessOutcome.DONE and one.returned is not None
    ]
    # Nothing is known about a time in which no request was sent, so it ends any outage.
    pauses = [(time, time) for pause in _pauses(its) for time in pause]
    failures = sorted(
        one.invoked
        for one in its
        if one.outcome is not AccessOutcome.DONE and (one.client, one.invoked) not in misdirected
    )
    gaps = [(0.0, start, bool(pauses))]
    ends = [*sorted(acks + pauses), (end, end)]
    # After an outage, the first write to be acknowledged need not be the one that waited longest.
    oldest = list(accumulate((invoked for _, invoked in reversed(ends)), min))[::-1]
    for number, ((returned, _), invoked) in enumerate(zip(ends, oldest, strict=True)):
        has_failure = bisect_left(failures, start) < bisect_left(failures, returned)
        since = start if has_failure else max(start, invoked)
        gaps.append((returned - since, since, bool(pauses) or number == len(acks)))
        start = max(start, returned)
    notable = [gap for gap in gaps if gap[0] >= NOTABLE_OUTAGE]
    return [
        WriteOutage(workload.step, workload.source, round(length, 6), round(since, 6), is_bound)
        for length, since, is_bound in notable or [max(gaps)]
    ]


def _pauses(accesses: Sequence[KeyAccess]) -> Iterator[tuple[float, float]]:
    """Yield the periods in which no client sent anything, as when this machine stalls."""
    busy_until = math.inf
    for number, one in enumerate(sorted(accesses, key=lambda one: one.invoked)):
        if one.invoked > busy_until + IDLE_MAX:
            yield busy_until, one.invoked
        returned = math.inf if one.returned is None else one.returned
        busy_until = max(busy_until, returned) if number else returned

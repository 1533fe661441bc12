"""The clauses of a summary on leaders, write outages and packets that exceeded the MTU."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from swimnomad.scenario.runtime.leadership import RegionLeadership
from swimnomad.scenario.runtime.result import MtuTraffic, Result, WriteOutage
from swimnomad.scenario.spec.prose import listed, plural, times
from swimnomad.scenario.spec.units import show_seconds

NOTABLE_OUTAGE = 1.0
"""Seconds without a successful write that are worth a place in a headline."""


def was_unavailable(result: Result) -> bool:
    """Return whether a run lost its leader, or had a notable write outage."""
    has_outage = (result.write_outage_s or 0.0) >= NOTABLE_OUTAGE
    return has_outage or bool(result.leader_changes or result.leaderless_s)


def describe_leader(region: RegionLeadership, now: float, because: str = "") -> str:
    """Describe the elections and leaderless periods of a region, and why the last continues."""
    leaders, gaps = region.leaders, region.gaps
    if len(leaders) == 1:
        change = f"{leaders[0]} {'resumed as' if gaps else 'remained'} the leader"
    elif len(leaders) > 2:
        change = f"the leader changed {times(len(leaders) - 1)}"
    elif leaders[0] == leaders[1]:
        change = f"{leaders[0]} was re-elected"
    else:
        change = f"{leaders[1]} took over from {leaders[0]}"
    if not gaps:
        text = change if len(leaders) == 1 else f"{change} with no leaderless period"
    elif len(gaps) == 1:
        text = f"there was no leader for {show_seconds(gaps[0])}, then {change}"
    else:
        total, longest = show_seconds(sum(gaps)), show_seconds(max(gaps))
        text = f"there was no leader for {total} in total (longest gap {longest}), and {change}"
    if region.leaderless_since is None:
        return text
    last = f"there was no leader for the last {show_seconds(now - region.leaderless_since)}"
    last += because
    if not gaps:
        return last if len(leaders) == 1 else f"{change}, and {last}"
    return f"{last}; before that, {text}"


def describe_writes(outages: Sequence[WriteOutage]) -> Iterator[str]:
    """Yield a clause with the longest write outage of each `write` step, if there are any."""
    sources = [one.source for one in outages]
    parts = []
    for one in outages:
        part = f"{'at least ' if one.is_lower_bound else ''}{show_seconds(one.outage_s)}"
        part += f" from {one.source}" if one.source else ""
        is_ambiguous = len(sources) > 1 and (not one.source or sources.count(one.source) > 1)
        parts.append(f"{part} in step {one.step}" if is_ambiguous else part)
    if parts:
        yield f"the longest write outage was {listed(parts)}"


def describe_mtu(traffic: MtuTraffic) -> str:
    """Describe what one MTU did to the UDP packets on its links."""
    mtu = f"the MTU of {traffic.mtu_bytes:,} bytes"
    if traffic.packets is None:
        return f"packets that exceeded {mtu} are counted only on sim"
    if not traffic.packets:
        return f"{mtu} had no effect, since no UDP packet crossed its links"
    dropped = f"{traffic.dropped:,}" if traffic.dropped else "none"
    largest = f"the largest had {traffic.largest_packet_bytes:,} bytes with headers"
    return f"{mtu} dropped {dropped} of {plural(traffic.packets, 'UDP packet')} ({largest})"

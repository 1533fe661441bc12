"""The clauses of a summary on leaders, writes, and the delivery of messages."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from swimnomad.base.prose import listed, plural, some_names, times
from swimnomad.scenario.results.executed import Clauses, ObservedRun
from swimnomad.scenario.runtime.leadership import RegionLeadership
from swimnomad.scenario.runtime.linearizability import AccessOutcome
from swimnomad.scenario.runtime.result import MtuTraffic, Result, WriteOutage
from swimnomad.scenario.spec.units import show_seconds

ITEMS_MAX = 3
"""Maximum number of regions, MTUs, or events and queries that are described."""
NOTABLE_OUTAGE = 1.0
"""Seconds without a successful write that are worth a place in a headline."""


def was_unavailable(result: Result) -> bool:
    """Return whether a run lost its leader, or had a notable write outage."""
    has_outage = (result.write_outage_s or 0.0) >= NOTABLE_OUTAGE
    return has_outage or bool(result.leader_changes or result.leaderless_s)


def leaders(run: ObservedRun) -> Clauses:
    """Describe the leadership of each region."""
    regions = run.facts.leadership.regions
    because = {name: f", because {cause}" for name, cause in run.leaderless_causes.items()}
    if run.scenario.cluster.raft and not regions:
        yield "no leader", "no leader was elected" + next(iter(because.values()), "")
    for name, region in list(regions.items())[:ITEMS_MAX]:
        text = _describe_leader(region, run.now, because.get(name, ""))
        kind = "leader change" if region.gaps or region.leaders[1:] else "same leader"
        if region.leaderless_since is not None:
            kind = "no leader"
        elif (run.result.write_outage_s or 0.0) >= NOTABLE_OUTAGE:
            frozen = (one.nodes for one in run.steps if getattr(one.args, "frozen", False))
            if kind == "same leader" and any(region.leaders[0] in nodes for nodes in frozen):
                text += " while its disk hung"
            kind = "outage leader"
        yield kind, f"in {name}, {text}" if len(regions) > 1 else text


def writes(run: ObservedRun) -> Clauses:
    """Describe the write outages, and count the outcomes of client requests."""
    if outages := run.result.write_outages:
        lengths = listed([_describe_outage(one, outages) for one in outages])
        kept = " no acknowledged write was lost" if run.has_passed("no-lost-writes") else ""
        if max(one.outage_s for one in outages) >= NOTABLE_OUTAGE:
            yield "write outage", f"no write succeeded for {lengths}{kept and ', but'}{kept}"
        else:
            yield "writes", f"the longest write outage was {lengths}{kept and ', and'}{kept}"
    accesses = (*run.facts.history.registers, *run.facts.history.kept)
    counts = Counter(one.outcome for one in accesses if run.is_over or one.returned is not None)
    if counts:
        ok, failed, unknown = (counts[outcome] for outcome in AccessOutcome)
        text = f"client requests: {ok:,} ok, {failed:,} failed, {unknown:,} indeterminate"
        yield "requests", text


def deliveries(run: ObservedRun) -> Clauses:
    """Describe which nodes user events and queries reached, and what each MTU dropped."""
    facts = run.facts
    shown = {step.word for step in run.shown_steps()}
    asked = [(word, name, time) for (word, name), time in facts.asked.items() if word in shown]
    for word, name, time in asked[:ITEMS_MAX]:
        arrivals = (facts.deliveries if word == "event" else facts.replies).get(name, {})
        missing = [node for node in facts.running if node not in arrivals]
        nodes = plural(len(arrivals), "node")
        nodes = f"{nodes} but not {some_names(missing)}" if missing else f"all {nodes}"
        if word == "query":
            yield "delivery", f"query {name} got replies from {nodes}"
        else:
            last = max((its[-1] for its in arrivals.values()), default=time)
            within = "" if missing else f" within {show_seconds(last - time)}"
            yield "delivery", f"event {name} reached {nodes}{within}"
    for traffic in run.result.mtu[:ITEMS_MAX]:
        yield "delivery", _describe_mtu(traffic)


def _describe_leader(region: RegionLeadership, now: float, because: str) -> str:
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
        text = f"{change}, with no leader for up to {longest} ({total} in total)"
    if region.leaderless_since is None:
        return text
    last = f"there was no leader for the last {show_seconds(now - region.leaderless_since)}"
    last += because
    if not gaps:
        return last if len(leaders) == 1 else f"{change}, and {last}"
    return f"{last}; before that, {text}"


def _describe_outage(outage: WriteOutage, outages: Sequence[WriteOutage]) -> str:
    """Return an outage's length, and what tells its `write` step from the others."""
    source, sources = outage.source, [one.source for one in outages]
    text = f"{'at least ' if outage.is_lower_bound else ''}{show_seconds(outage.outage_s)}"
    text += f" from {source}" if source else ""
    is_ambiguous = len(sources) > 1 and (not source or sources.count(source) > 1)
    return f"{text} in step {outage.step}" if is_ambiguous else text


def _describe_mtu(traffic: MtuTraffic) -> str:
    """Describe what one MTU did to the UDP packets on its links."""
    mtu = f"the MTU of {traffic.mtu_bytes:,} bytes"
    if traffic.packets is None:
        return f"packets that exceeded {mtu} are counted only on sim"
    if not traffic.packets:
        return f"{mtu} had no effect, since no UDP packet crossed its links"
    dropped = f"{traffic.dropped:,}" if traffic.dropped else "none"
    largest = f"the largest had {traffic.largest_packet_bytes:,} bytes with headers"
    return f"{mtu} dropped {dropped} of {plural(traffic.packets, 'UDP packet')} ({largest})"

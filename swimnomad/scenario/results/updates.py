"""The figures and clauses on an application's gossip: its updates and its hash ring."""

from msgspec.structs import replace

from swimnomad.base.prose import plural, some_names
from swimnomad.scenario.expect.updates import extent_text, loss_texts
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.ring import Episode
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.result import SPREAD_STEPS, Result, RingEpisode, Spread
from swimnomad.scenario.results.topics import Clauses, Topic
from swimnomad.scenario.spec.units import show_fraction, show_seconds


def with_updates(result: Result, facts: Facts) -> Result:
    """Return the result with the figures of all updates together."""
    stream = facts.updates.of_step()
    if not stream.expected:
        return result
    half, most, whole = stream.times_to((0.5, 0.99, 1.0))
    curve = stream.times_to(step / SPREAD_STEPS for step in range(1, SPREAD_STEPS + 1))
    return replace(
        result,
        updates_sent=stream.sent,
        update_half_s=half,
        update_p99_s=most,
        update_all_s=whole,
        updates_missed=stream.missing,
        update_spread=Spread(facts.nodes.peak_count, half, whole, tuple(curve)),
    )


def with_ring(result: Result, facts: Facts, now: float) -> Result:
    """Return the result with the unhealthy entries and the quorum of the ring, if there is one."""
    ring = facts.ring
    if ring.settings is None:
        return result

    def episode(one: Episode, subject: str) -> RingEpisode:
        start, length = round(one.start, 6), round(one.length(now), 6)
        return RingEpisode(subject, start, length, one.peers, is_lower_bound=one.end is None)

    result = replace(
        result,
        unhealthy_entries=len(ring.unhealthy),
        unhealthy_periods=tuple(episode(one, one.node) for one in ring.unhealthy),
    )
    losses = [episode(one, request) for request, its in ring.losses.items() for one in its]
    if not (losses or ring.had_quorum):
        return result
    return replace(
        result,
        ring_outages=tuple(sorted(losses, key=lambda one: one.start_s)),
        ring_write_outage_s=sum((one.length_s for one in losses if one.subject == "writes"), 0.0),
        ring_read_outage_s=sum((one.length_s for one in losses if one.subject == "reads"), 0.0),
        ring_outage_is_lower_bound=any(one.is_lower_bound for one in losses),
    )


def deliveries(run: ObservedRun) -> Clauses:
    """Describe how fast the updates spread, and how many deliveries are missing."""
    result, stream = run.result, run.facts.updates.of_step()
    if not stream.expected:
        return
    updates = "the update" if stream.sent == 1 else f"{stream.sent:,} updates"
    times = {"half of the peers": result.update_half_s, "99%": result.update_p99_s}
    if stream.expected < 100:  # 99% would be all.
        del times["99%"]
    times["all"] = result.update_all_s
    reached = [f"{who} in {show_seconds(time)}" for who, time in times.items() if time is not None]
    if reached:
        last = f" and {reached.pop()}" if reached[1:] else ""
        yield Topic.UPDATES, f"{updates} reached {', '.join(reached)}{last}"
    if stream.abandoned:
        count, wait = plural(stream.abandoned.total(), "update"), max(stream.abandoned)
        yield (
            Topic.DELIVERY,
            f"peers stopped without {count}, sent up to {show_seconds(wait)} earlier",
        )
    if stream.missing:
        fraction = show_fraction(stream.missing / stream.expected)
        whose = "" if reached else f" of {updates}"
        missed = f"{stream.missing:,} of {stream.expected:,} deliveries{whose} ({fraction})"
        verb = "was" if stream.missing == 1 else "were"
        yield (
            Topic.MISSED_UPDATES,
            f"{missed} {verb} missing {'at the end' if run.is_over else 'so far'}",
        )


def ring(run: ObservedRun) -> Clauses:
    """Describe the losses of the ring's quorum, and its unhealthy entries."""
    facts, now = run.facts.ring, run.now
    if facts.settings is None:
        return
    for text in loss_texts(facts.losses, now):
        yield Topic.RING_OUTAGE, text
    keeps_quorum = facts.had_quorum and not any(facts.losses.values())
    if facts.unhealthy:
        longest = max(facts.unhealthy, key=lambda one: one.length(now))
        names = list(dict.fromkeys(one.node for one in facts.unhealthy))
        text = f"the ring entry of {longest.node} was unhealthy {extent_text(longest, now)}"
        if names[1:]:
            text = (
                f"the ring entries of {some_names(names)} were unhealthy, "
                f"that of {longest.node} {extent_text(longest, now)}"
            )
        elif facts.unhealthy[1:]:
            text += f", and {plural(len(facts.unhealthy) - 1, 'more time')}"
        yield Topic.UNHEALTHY_ENTRIES, text
        if keeps_quorum:
            yield Topic.RING, "reads and writes kept their quorum"
    elif not facts.had_quorum:
        factor = facts.settings.replication_factor
        yield Topic.RING, f"no copy of the ring had a quorum for a replication factor of {factor}"
    else:
        quorum = ", and reads and writes kept their quorum" if keeps_quorum else ""
        yield Topic.RING, f"no ring entry was unhealthy{quorum}"

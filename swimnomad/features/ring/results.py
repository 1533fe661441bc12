"""The figures and the clauses on the ring."""

from collections.abc import Iterator

from msgspec.structs import replace

from swimnomad.base.prose import plural, some_names
from swimnomad.features.ring.checks import extent_text, loss_texts
from swimnomad.features.ring.facts import Ring
from swimnomad.features.ring.figures import RingEpisode, RingFigures
from swimnomad.features.ring.keys import RingKeys
from swimnomad.features.ring.outages import Episode, QuorumLoss
from swimnomad.features.ring.settings import Request, entry_bytes, ring_settings
from swimnomad.products.layout import OtherRing
from swimnomad.scenario.facts.faults import PAUSE, Fault
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.reporter import Reporter
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.topics import Clauses, Topic
from swimnomad.scenario.spec.units import show_fraction


class RingReporter(Reporter):
    """Describes the losses of the ring's quorum, and its unhealthy entries."""

    def figures(self, result: Result) -> RingFigures:
        ring, now = self._facts.of(Ring), self._now
        if ring.sample is None:
            return RingFigures()

        def episode(one: Episode, subject: str) -> RingEpisode:
            start, length = round(one.start, 6), round(one.length(now), 6)
            fraction = one.fraction if isinstance(one, QuorumLoss) else None
            return RingEpisode(subject, start, length, one.peers, one.end is None, fraction)

        figures = RingFigures(
            unhealthy_entries=len(ring.unhealthy),
            unhealthy_periods=tuple(episode(one, one.node) for one in ring.unhealthy),
        )
        losses = [episode(one, request) for request, its in ring.losses.items() for one in its]
        if not (losses or ring.had_quorum):
            return figures

        def total(request: Request) -> float:
            return sum((one.length_s for one in losses if one.subject == request), 0.0)

        def worst(request: Request) -> float | None:
            fractions = [one.fraction for one in losses if one.subject == request]
            return None if None in fractions else max(filter(None, fractions), default=0.0)

        return replace(
            figures,
            ring_outages=tuple(sorted(losses, key=lambda one: one.start_s)),
            ring_write_outage_s=total("writes"),
            ring_read_outage_s=total("reads"),
            ring_outage_is_lower_bound=any(one.is_lower_bound for one in losses),
            ring_failed_writes=worst("writes"),
            ring_failed_reads=worst("reads"),
        )

    def clauses(self, run: ObservedRun) -> Clauses:
        ring, now = run.facts.of(Ring), run.now
        if ring.sample is None:
            return
        for text in loss_texts(ring.losses, run.facts, now):
            yield Topic.RING_OUTAGE, text
        if text := _traffic_text(run):
            yield Topic.COSTS, text
        keeps_quorum = ring.had_quorum and not any(ring.losses.values())
        if ring.unhealthy:
            longest = max(ring.unhealthy, key=lambda one: one.length(now))
            names = list(dict.fromkeys(one.node for one in ring.unhealthy))
            text = f"the ring entry of {longest.node} was unhealthy {extent_text(longest, now)}"
            if names[1:]:
                text = (
                    f"the ring entries of {some_names(names)} were unhealthy, "
                    f"that of {longest.node} {extent_text(longest, now)}"
                )
            elif ring.unhealthy[1:]:
                text += f", and {plural(len(ring.unhealthy) - 1, 'more time')}"
            yield Topic.UNHEALTHY_ENTRIES, text
            if keeps_quorum:
                yield Topic.RING, "reads and writes kept their quorum"
        elif not ring.had_quorum:
            factor = ring.sample.settings.replication_factor
            yield (
                Topic.RING,
                f"no copy of the ring had a quorum for a replication factor of {factor}",
            )
        else:
            quorum = ", and reads and writes kept their quorum" if keeps_quorum else ""
            yield Topic.RING, f"no ring entry was unhealthy{quorum}"

    def notes(self, run: ObservedRun) -> Iterator[str]:
        ring, cluster = run.facts.of(Ring), run.scenario.cluster
        if ring.sample is None:
            return
        settings, ingesters = ring.sample.settings, cluster.definition.ingesters
        hedging = ingesters and ingesters.hedging_flag
        stall = f"waits for an ingester that does not respond, unless `{hedging}` is set."
        if ring.sample.failures is not None:
            yield "Each node got a write and a read every second, which had 2 s to succeed."
            if ring.slow_reads:
                reads = plural(ring.slow_reads, "read")
                yield f"{reads} took longer, but did not count as failed. A query {stall}"
            return
        if hedging and any(_hides_node(fault) for fault in run.facts.faults.all):
            yield f"Reads with a quorum can still stall for 10 s or more, because a query {stall}"
        stale = [one.node for one in ring.unhealthy if one.end is None]
        if stale and settings.readiness_check_ring_health and run.is_over:
            can_forget = "autoforget_unhealthy" in cluster.definition.changeable
            setting = ", or set `autoforget_unhealthy`" * (
                can_forget and not settings.autoforget_unhealthy
            )
            yield (
                f"No ingester that starts becomes ready while the entry of {stale[0]} is "
                f"unhealthy. If that node is gone, forget it on the ring's status page{setting}."
            )


def _hides_node(fault: Fault) -> bool:
    """Return whether a fault leaves connections to some node unanswered, instead of refused."""
    return fault.kind is PAUSE or fault.other_side is not None


def _traffic_text(run: ObservedRun) -> str:
    """Split the traffic by its cause, if the cluster has the rings of several components."""
    load, cluster = run.result.load, run.scenario.cluster
    keys = cluster.of(RingKeys)
    if not (load and load.bytes and load.update_bytes and keys.other_rings):
        return ""
    settings = ring_settings(cluster.agent_values)
    own = OtherRing(settings.heartbeat_period, settings.num_tokens)
    rings = {"the ingesters": (keys.ring, own)}
    rings |= {target: ((target,), ring) for target, ring in keys.other_rings.items()}
    # Each node relays each heartbeat equally often, so the rings share the bytes by their rates.
    rates = {
        owner: sum(
            entry_bytes(cluster.name_length or len(name), ring.num_tokens) / ring.heartbeat_period
            for name in cluster.node_places
            if cluster.selects(selection, name)
        )
        for owner, (selection, ring) in rings.items()
    }
    heartbeats, state = load.update_bytes / load.bytes, (load.stream_bytes or 0.0) / load.bytes
    by_rate = sorted(rates, key=rates.__getitem__, reverse=True)
    parts = [
        f"{name} {show_fraction(heartbeats * rates[name] / sum(rates.values()))}"
        for name in by_rate
    ]
    return (
        f"by cause, {show_fraction(heartbeats)} of the bytes were ring heartbeats "
        f"({', '.join(parts)}), {show_fraction(state)} push/pulls and rejoins, and "
        f"{show_fraction(1 - heartbeats - state)} probes, membership and packet frames"
    )

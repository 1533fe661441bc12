"""The figures and the clauses on the ring."""

from msgspec.structs import replace

from swimnomad.base.prose import plural, some_names
from swimnomad.features.ring.checks import extent_text, loss_texts
from swimnomad.features.ring.facts import Episode, Ring
from swimnomad.features.ring.figures import RingEpisode, RingFigures
from swimnomad.features.ring.settings import Request
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.reporter import Reporter
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.topics import Clauses, Topic


class RingReporter(Reporter):
    """Describes the losses of the ring's quorum, and its unhealthy entries."""

    def figures(self, result: Result) -> RingFigures:
        ring, now = self._facts.of(Ring), self._now
        if ring.settings is None:
            return RingFigures()

        def episode(one: Episode, subject: str) -> RingEpisode:
            start, length = round(one.start, 6), round(one.length(now), 6)
            return RingEpisode(subject, start, length, one.peers, is_lower_bound=one.end is None)

        figures = RingFigures(
            unhealthy_entries=len(ring.unhealthy),
            unhealthy_periods=tuple(episode(one, one.node) for one in ring.unhealthy),
        )
        losses = [episode(one, request) for request, its in ring.losses.items() for one in its]
        if not (losses or ring.had_quorum):
            return figures

        def total(request: Request) -> float:
            return sum((one.length_s for one in losses if one.subject == request), 0.0)

        return replace(
            figures,
            ring_outages=tuple(sorted(losses, key=lambda one: one.start_s)),
            ring_write_outage_s=total("writes"),
            ring_read_outage_s=total("reads"),
            ring_outage_is_lower_bound=any(one.is_lower_bound for one in losses),
        )

    def clauses(self, run: ObservedRun) -> Clauses:
        ring, now = run.facts.of(Ring), run.now
        if ring.settings is None:
            return
        for text in loss_texts(ring.losses, now):
            yield Topic.RING_OUTAGE, text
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
            factor = ring.settings.replication_factor
            yield (
                Topic.RING,
                f"no copy of the ring had a quorum for a replication factor of {factor}",
            )
        else:
            quorum = ", and reads and writes kept their quorum" if keeps_quorum else ""
            yield Topic.RING, f"no ring entry was unhealthy{quorum}"

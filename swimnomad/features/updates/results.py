"""The figures and the clauses on an application's updates."""

from swimnomad.base.prose import plural
from swimnomad.features.updates.facts import Updates
from swimnomad.features.updates.figures import UpdateFigures
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.reporter import Reporter
from swimnomad.scenario.results.result import SPREAD_STEPS, Result, Spread
from swimnomad.scenario.results.topics import Clauses, Topic
from swimnomad.scenario.spec.units import show_fraction, show_seconds


class UpdateReporter(Reporter):
    """Describes how fast the updates spread, and how many deliveries are missing."""

    def figures(self, result: Result) -> UpdateFigures:
        stream = self._facts.of(Updates).of_step()
        if not stream.expected:
            return UpdateFigures()
        half, most, whole = stream.times_to((0.5, 0.99, 1.0))
        curve = stream.times_to(step / SPREAD_STEPS for step in range(1, SPREAD_STEPS + 1))
        return UpdateFigures(
            updates_sent=stream.sent,
            update_half_s=half,
            update_p99_s=most,
            update_all_s=whole,
            updates_missed=stream.missing,
            update_spread=Spread(self._facts.nodes.peak_count, half, whole, tuple(curve)),
        )

    def clauses(self, run: ObservedRun) -> Clauses:
        figures, stream = run.result.of(UpdateFigures), run.facts.of(Updates).of_step()
        if not stream.expected:
            return
        updates = "the update" if stream.sent == 1 else f"{stream.sent:,} updates"
        times = {"half of the peers": figures.update_half_s, "99%": figures.update_p99_s}
        if stream.expected < 100:  # 99% would be all.
            del times["99%"]
        times["all"] = figures.update_all_s
        reached = [
            f"{who} in {show_seconds(time)}" for who, time in times.items() if time is not None
        ]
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

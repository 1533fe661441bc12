"""Summarize the results of a sweep in a few sentences, in the order of `HARMS`."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from swimnomad.base.prose import abbreviated, listed, plural
from swimnomad.tools.batch.harm import (
    COSTS,
    DAMAGES,
    HARMS,
    SEVERITY,
    Harm,
    cost_standings,
    cost_tiers,
    harms_in,
    is_dead,
    repeats_detection,
    split,
)
from swimnomad.tools.batch.measures import (
    CONVERGENCE,
    DETECTION,
    EVENT_SPREAD,
    FAULTY_FLAPS,
    MISTAKEN_LEAVES,
    TRAFFIC,
)
from swimnomad.tools.batch.sample import Sample, pooled
from swimnomad.tools.batch.statistics import SIGNS_MIN, has_longer_tail
from swimnomad.tools.sweep.trend import trends

NAMES_MAX = 3
BENEFITS = {
    DETECTION: "faster detection",
    FAULTY_FLAPS: "fewer flaps",
    MISTAKEN_LEAVES: "fewer leaves taken for crashes",
    EVENT_SPREAD: "faster events",
    CONVERGENCE: "faster convergence",
    TRAFFIC: "less traffic",
}
BY_CHANCE = "That difference may be due to chance; run more seeds to confirm it."
TOO_FEW = f"There are too few runs to show a trend; run at least {SIGNS_MIN} seeds."


class Variant(NamedTuple):
    """A combination's display name, its sizes and loss rates, and its other values.

    `conditions_name` and `choices_name` are the two parts of the name.
    """

    name: str
    conditions: tuple[float, ...]
    choices: tuple[str, ...]
    conditions_name: str = ""
    choices_name: str = ""


def conclusion(samples: Sequence[Sample], variants: Sequence[Variant]) -> list[str]:
    """Return sentences on the ranking, trade-off or trend, and on what else happened.

    Args:
        samples: The runs of each combination; there must be at least one.
        variants: The values of each combination.
    """
    return list(_Conclusion(samples, variants).sentences())


class _Conclusion:
    """The sentences on some combinations. A `scope` starts those that hold only for these."""

    def __init__(
        self, samples: Sequence[Sample], variants: Sequence[Variant], scope: str = ""
    ) -> None:
        self._samples, self._variants, self._scope = samples, variants, scope
        self._names = [variant.choices_name if scope else variant.name for variant in variants]
        self._all = list(range(len(samples)))
        self._told: set[str] = set()
        """The names of the harms that a sentence has covered."""

    def sentences(self) -> Iterator[str]:
        has_choice = len({variant.choices for variant in self._variants}) > 1
        lines = self._lines()
        # The runs of a sweep that was stopped can differ in number.
        confirmable = [one for one in lines if min(map(self._seed_count, one)) >= SIGNS_MIN]
        sentences = [
            *(self._ranking() if has_choice else self._recovery()),
            *self._other_harms(DAMAGES),
            *self._trends(confirmable),
            *self._other_harms(COSTS),
        ]
        yield from sentences or [f"No harm was observed in {plural(self._runs(), 'run')}."]
        if confirmable != lines:
            yield TOO_FEW

    def _ranking(self) -> Iterator[str]:
        """Yield who is worst and best by each harm that sets the best so far apart."""
        best = self._all
        for harm in DAMAGES:
            tiers = split(self._samples, best, harm)
            if len(tiers) > 1:
                yield from self._best_and_worst(harm, tiers)
                best = tiers[0]
        groups: dict[tuple[float, ...], list[int]] = {}
        for place in sorted(best, key=lambda place: self._variants[place].conditions):
            groups.setdefault(self._variants[place].conditions, []).append(place)
        if len(groups) == 1:
            yield from self._costs(best)
            return
        # A sentence on one condition must not come before a harm that all of them share.
        yield from self._other_harms(DAMAGES)
        yield from self._costs_by_condition(list(groups.values()), is_narrowed=best != self._all)

    def _costs_by_condition(
        self, groups: Sequence[Sequence[int]], *, is_narrowed: bool
    ) -> Iterator[str]:
        """Compare the costs under the last condition, and name those that rank them otherwise."""
        *others, hardest = groups
        where = self._variants[hardest[0]].conditions_name
        scope = f"Among the best at {where}" if is_narrowed else f"At {where}"
        variants = [self._variants[place] for place in hardest]
        part = _Conclusion([self._samples[place] for place in hardest], variants, scope)
        yield from part._costs(part._all)
        for group in others[-NAMES_MAX:]:
            winners = self._winners(group)
            if len(winners) < len(group) and winners != self._winners(hardest):
                where = self._variants[group[0]].conditions_name
                yield f"At {where}, first place goes to {abbreviated(winners, NAMES_MAX)}."

    def _winners(self, places: Sequence[int]) -> list[str]:
        """Return the choices that no other of these combinations beats on costs."""
        standings = cost_standings(cost_tiers(self._samples, places))
        return [self._variants[one].choices_name for one in places if standings[one].rank == 1]

    def _recovery(self) -> Iterator[str]:
        """Yield the harms of the dead clusters, which the other sentences leave out."""
        dead = [place for place in self._all if is_dead(self._samples[place])]
        for harm in harms_in(self._pooled(dead)) if dead and dead != self._all else ():
            if harm.is_grave:
                yield self._with([dead], harm)

    def _costs(self, places: Sequence[int]) -> Iterator[str]:
        """Yield the combinations that are best in every cost, or else the trade-off."""
        tiers = cost_tiers(self._samples, places)
        standings = cost_standings(tiers)
        if winners := [place for place in places if not any(tiers[place])]:
            last = max(places, key=lambda place: standings[place].rank)
            if name := standings[last].worse_in:
                losers = [place for place in places if tiers[place] == tiers[last]]
                yield from self._best_and_worst(HARMS[SEVERITY[name]], [winners, losers])
            return
        ranges = {cost: split(self._samples, places, cost) for cost in COSTS}
        if repeats_detection(self._pooled(places)) and len(ranges[COSTS[0]]) > 1:
            del ranges[HARMS[SEVERITY[CONVERGENCE]]]
        ranges = {cost: groups for cost, groups in ranges.items() if len(groups) > 1}
        for groups in ranges.values():  # Do not recommend one that another beats outright.
            groups[0] = [place for place in groups[0] if standings[place].rank == 1]
        leaders = [
            f"{self._name(groups[0])} for {BENEFITS[cost.name]}" for cost, groups in ranges.items()
        ]
        lead = "Among the best, the" if self._told else self._lead(COSTS[0])
        yield f"{lead} choice is a trade-off: {'; '.join(leaders)}."
        for cost, groups in ranges.items():
            self._told.add(cost.name)
            yield self._with([groups[0], groups[-1]], cost)
            if self._may_be_chance(cost, groups[0], groups[-1]):
                yield BY_CHANCE

    def _lines(self) -> list[list[int]]:
        """Return the combinations along each condition, with the other values of the first."""
        lines = []
        first = self._variants[0]
        for axis in range(len(first.conditions)):
            line = sorted(
                (variant.conditions[axis], place)
                for place, variant in enumerate(self._variants)
                if variant.choices == first.choices
                and variant.conditions[:axis] == first.conditions[:axis]
                and variant.conditions[axis + 1 :] == first.conditions[axis + 1 :]
                and not is_dead(self._samples[place])
            )
            if len(line) > 1:
                lines.append([place for _, place in line])
        return lines

    def _trends(self, lines: Sequence[Sequence[int]]) -> Iterator[str]:
        for line in lines:
            samples = [self._samples[place] for place in line]
            for name, sentence in trends(samples, [self._names[place] for place in line]):
                self._told.add(name)
                yield sentence

    def _best_and_worst(self, harm: Harm, tiers: Sequence[Sequence[int]]) -> Iterator[str]:
        if self._told:
            first, last = (self._where(tier, harm) for tier in (tiers[0], tiers[-1]))
            yield f"Among the best, first place goes to {first}; last place to {last}."
        else:
            yield self._headline(harm, tiers)
        if self._may_be_chance(harm, tiers[0], tiers[-1]):
            yield BY_CHANCE
        self._told.add(harm.name)

    def _lead(self, deciding: Harm) -> str:
        """Return the start of the first sentence, with any grave harm that all runs share."""
        if self._scope:
            return f"{self._scope}, the"
        everything = self._pooled(self._all)
        for harm in harms_in(everything, is_compared=True):
            if harm.is_grave and SEVERITY[harm.name] < SEVERITY[deciding.name]:
                self._told.add(harm.name)
                return f"Whatever the settings, {harm.describe(everything)}; the"
        return "The"

    def _headline(self, deciding: Harm, tiers: Sequence[Sequence[int]]) -> str:
        lead = self._lead(deciding)
        is_harmed = deciding.is_grave and deciding.has_happened(self._pooled(tiers[0]))
        worst, best = (
            f"{'is' if len(tier) == 1 else 'are'} {self._where(tier, deciding)}"
            for tier in (tiers[-1], tiers[0])
        )
        return f"{lead} worst {worst}; the {'least affected' if is_harmed else 'best'} {best}."

    def _where(self, places: Sequence[int], harm: Harm) -> str:
        return f"{self._name(places)}, where {harm.describe(self._pooled(places))}"

    def _with(self, tiers: Sequence[Sequence[int]], harm: Harm) -> str:
        parts = (f"{self._name(tier)}, {harm.describe(self._pooled(tier))}" for tier in tiers)
        lead = f"{self._scope}, with" if self._scope else "With"
        return f"{lead} {'; with '.join(parts)}."

    def _other_harms(self, harms: Sequence[Harm]) -> Iterator[str]:
        """Yield the range of each harm that has not decided anything."""
        places = [place for place in self._all if not is_dead(self._samples[place])] or self._all
        lead = "Where the cluster recovered," if places != self._all else "Whatever the settings,"
        lead = f"With {self._name(places)}," if len(places) == 1 else lead
        everything = self._pooled(places)
        for harm in harms_in(everything, is_compared=True):
            if harm.name in self._told or harm not in harms:
                continue
            self._told.add(harm.name)
            least, *more = split(self._samples, places, harm)
            if not more:  # One figure may stand for all only if each combination has that figure.
                least, *more = harm.quoted_tiers(self._samples, places)
            if more:
                yield self._with([more[-1], least], harm)
            elif len(tails := harm.tail_tiers(self._samples, places)) > 1:
                yield from self._tails(harm, tails[0], tails[-1])
            elif harm.name not in (TRAFFIC, CONVERGENCE):
                yield f"{lead} {harm.describe(everything)}."

    def _tails(self, harm: Harm, best: Sequence[int], worst: Sequence[int]) -> Iterator[str]:
        """Yield the combinations with the longest and the shortest worst run."""
        both = self._with([worst, best], harm)
        yield f"Only the worst runs differ: {both[0].lower()}{both[1:]}"
        short, long = (self._pooled(tier).observed(harm.name) for tier in (best, worst))
        if not has_longer_tail(long, short):
            yield BY_CHANCE

    def _may_be_chance(self, harm: Harm, best: Sequence[int], worst: Sequence[int]) -> bool:
        """Return whether neither the sign test nor the intervals confirm that two tiers differ.

        The sign test ignores the size of a difference, and needs more seeds than some intervals.
        """
        one, other = self._samples[best[0]], self._samples[worst[-1]]
        return not (one.change_to(other, harm.name) or one.has_separate_interval(other, harm.name))

    def _pooled(self, places: Sequence[int]) -> Sample:
        return pooled([self._samples[place] for place in places])

    def _seed_count(self, place: int) -> int:
        return len(self._samples[place].seeds)

    def _runs(self) -> int:
        return sum(len(sample.seeds) for sample in self._samples)

    def _name(self, places: Sequence[int]) -> str:
        names = [self._names[place] for place in places]
        if len(names) > NAMES_MAX:
            return f"{names[0]} and {len(names) - 1:,} others"
        return listed(names)

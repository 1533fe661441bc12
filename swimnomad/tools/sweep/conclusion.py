"""Summarize the results of a sweep in a few sentences, in the order of `HARMS`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from swimnomad.base.prose import listed, plural
from swimnomad.tools.batch.harm import HARMS, Harm, harms_in, is_dead, split
from swimnomad.tools.batch.measures import TRAFFIC
from swimnomad.tools.batch.sample import Sample, pooled
from swimnomad.tools.batch.statistics import is_changed

NAMES_MAX = 3
BY_CHANCE = "That difference may be due to chance; run more seeds to confirm it."


def conclusion(samples: Sequence[Sample], names: Sequence[str]) -> list[str]:
    """Return sentences on which combinations are worst and best, and on what else happened.

    Args:
        samples: The runs of each combination; there must be at least one.
        names: The display name of each combination.
    """
    return list(_Conclusion(samples, names).sentences())


class _Conclusion:
    def __init__(self, samples: Sequence[Sample], names: Sequence[str]) -> None:
        self._samples, self._names = samples, names
        self._all = list(range(len(samples)))
        self._told: set[str] = set()
        """The names of the harms that a sentence has covered."""

    def sentences(self) -> Iterator[str]:
        sentences = [*self._ranking(), *self._other_harms()]
        yield from sentences or [f"No harm was observed in {plural(self._runs(), 'run')}."]

    def _ranking(self) -> Iterator[str]:
        """Yield who is worst and best by each harm that sets the best so far apart."""
        best, is_first = self._all, True
        for harm in HARMS:
            tiers = split(self._samples, best, harm)
            if len(tiers) == 1:
                continue
            if is_first:
                yield self._headline(harm, tiers)
            else:
                first, last = (self._where(tier, harm) for tier in (tiers[0], tiers[-1]))
                yield f"Among the best, first place goes to {first}; last place to {last}."
            if self._may_be_chance(harm, tiers[0], tiers[-1]):
                yield BY_CHANCE
            self._told.add(harm.name)
            best, is_first = tiers[0], False

    def _headline(self, deciding: Harm, tiers: Sequence[Sequence[int]]) -> str:
        """Return the first sentence. It starts with any grave harm that all combinations share."""
        everything, lead = self._pooled(self._all), "The"
        for harm in HARMS[: HARMS.index(deciding)]:
            if harm.is_grave and harm.has_happened(everything):
                self._told.add(harm.name)
                lead = f"Whatever the settings, {harm.describe(everything)}; the"
                break
        is_harmed = deciding.is_grave and deciding.has_happened(self._pooled(tiers[0]))
        worst, best = (
            f"{'is' if len(tier) == 1 else 'are'} {self._where(tier, deciding)}"
            for tier in (tiers[-1], tiers[0])
        )
        return f"{lead} worst {worst}; the {'least affected' if is_harmed else 'best'} {best}."

    def _where(self, places: Sequence[int], harm: Harm) -> str:
        return f"{self._name(places)}, where {harm.describe(self._pooled(places))}"

    def _other_harms(self) -> Iterator[str]:
        """Yield the range of each harm that has not decided anything."""
        places = [place for place in self._all if not is_dead(self._samples[place])] or self._all
        lead = "Where the cluster recovered," if places != self._all else "Whatever the settings,"
        lead = f"With {self._name(places)}," if len(places) == 1 else lead
        everything = self._pooled(places)
        for harm in harms_in(everything, has_traffic=True):
            if harm.name in self._told:
                continue
            least, *more = split(self._samples, places, harm)
            if more:
                parts = (
                    f"{self._name(tier)}, {harm.describe(self._pooled(tier))}"
                    for tier in (more[-1], least)
                )
                yield f"With {'; with '.join(parts)}."
            elif harm.name != TRAFFIC:
                yield f"{lead} {harm.describe(everything)}."

    def _may_be_chance(self, harm: Harm, best: Sequence[int], worst: Sequence[int]) -> bool:
        """Return whether the runs, paired by seed, fail to confirm that two tiers differ."""
        low, high = (
            dict(zip(sample.seeds, sample.values(harm.name), strict=True))
            for sample in (self._samples[best[0]], self._samples[worst[-1]])
        )
        seeds = [seed for seed in low if seed in high]
        return not is_changed([low[seed] for seed in seeds], [high[seed] for seed in seeds])

    def _pooled(self, places: Sequence[int]) -> Sample:
        return pooled([self._samples[place] for place in places])

    def _runs(self) -> int:
        return sum(len(sample.seeds) for sample in self._samples)

    def _name(self, places: Sequence[int]) -> str:
        names = [self._names[place] for place in places]
        if len(names) > NAMES_MAX:
            return f"{names[0]} and {len(names) - 1:,} others"
        return listed(names)

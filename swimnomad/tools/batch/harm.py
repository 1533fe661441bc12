"""The kinds of harm that runs can show, from the worst to the mildest, and the ranking by them.

`run --seeds`, `sweep` and `tune` all take their order and their words from `HARMS`. A milder harm
decides only between samples that are equal in all worse ones. `COSTS` have no such order: a sample
is better than another only if it is worse in none of them.
"""

import math
from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from operator import le
from statistics import fmean
from typing import NamedTuple

from swimnomad.base.prose import abbreviated, all_of, plural
from swimnomad.base.quantiles import nearest_rank
from swimnomad.scenario.results.measures import Quantity
from swimnomad.scenario.results.topics import NOTABLE_OUTAGE
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.batch import measures
from swimnomad.tools.batch.measures import NEVER, show_number
from swimnomad.tools.batch.sample import FAILED, Sample

CHECKS_NAMED_MAX = 3
NOT_MEASURED = "that was not measured"
_ABOVE_ZERO = math.ulp(0.0)
_show_count = partial(show_number, quantity=Quantity.COUNT)


@dataclass(frozen=True)
class Harm:
    """One kind of harm.

    Attributes:
        name: The measure by which samples are compared.
        describe: Returns a clause on a sample, whether or not it shows the harm.
        tolerance: The fraction by which a score may exceed another, and still count as equal.
        margin: The amount by which it may do so in addition.
        is_median: Whether the score is that of the median run, instead of the mean.
        is_grave: Whether it is a failure rather than a cost, so that a summary must lead with it.
        quoted: Returns the figure that `describe` starts with, if that is not the score.
    """

    name: str
    describe: Callable[[Sample], str]
    tolerance: float = 0.0
    margin: float = 0.0
    is_median: bool = False
    is_grave: bool = False
    quoted: Callable[[Sample], float] | None = None

    def score(self, sample: Sample) -> float:
        """Return how harmful a sample is; lower is better."""
        if self.is_median:
            return nearest_rank(sample.values(self.name), 0.5)
        return sample.mean(self.name)

    def has_happened(self, sample: Sample) -> bool:
        """Return whether any run shows the harm."""
        return sample.runs_with(self.name) > 0

    def tiers(self, samples: Sequence[Sample], places: Sequence[int]) -> list[list[int]]:
        """Group the samples with these indexes by equal harm, starting with the least."""
        return self._tiers({place: self.score(samples[place]) for place in places})

    def quoted_tiers(self, samples: Sequence[Sample], places: Sequence[int]) -> list[list[int]]:
        """Group samples like `tiers`, but by the figure that their descriptions quote."""
        quoted = self.quoted or self.score
        return self._tiers({place: quoted(samples[place]) for place in places})

    def tail_tiers(self, samples: Sequence[Sample], places: Sequence[int]) -> list[list[int]]:
        """Group samples like `tiers`, but by their worst run if the harm is a time."""
        measure = measures.MEASURES.get(self.name)
        if not (measure and measure.is_time):
            return [list(places)]
        times = {place: samples[place].observed(self.name) for place in places}
        return self._tiers({place: max(its, default=0.0) for place, its in times.items()})

    def _tiers(self, scores: Mapping[int, float]) -> list[list[int]]:
        tiers: list[list[int]] = []
        for place in sorted(scores, key=scores.__getitem__):
            if not tiers or self._exceeds(scores[place], scores[tiers[-1][0]]):
                tiers.append([])
            tiers[-1].append(place)
        return [sorted(tier) for tier in tiers]

    def _exceeds(self, score: float, best: float) -> bool:
        return score - self.margin > best * (1 + self.tolerance)


def runs_text(count: int, sample: Sample) -> str:
    """Return a part of a sample in words, such as `3 of 20 runs` or `all 20 runs`."""
    total = len(sample.seeds)
    return all_of(total, "run") if count == total else f"{count:,} of {plural(total, 'run')}"


def _event(name: str, bad: str, good: str, sample: Sample) -> str:
    if not sample.observed(name):
        return NOT_MEASURED
    count = sample.runs_with(name)
    return f"{bad} {runs_text(count, sample)}" if count else good


def _unrecovered(sample: Sample) -> str:
    pairs = zip(
        sample.values(measures.UNRECOVERED), sample.values(measures.LOST_QUORUM), strict=True
    )
    if all(lost == 1 for unrecovered, lost in pairs if unrecovered == 1):
        bad = "the cluster lost its quorum and never recovered in"
    else:
        bad = "the cluster still had no leader, or took no writes, at the end of"
    return _event(measures.UNRECOVERED, bad, "the cluster always recovered", sample)


def _failed(sample: Sample) -> str:
    names = [f"`{name}`" for name in sample.failed_checks]
    which = names[0] if len(names) == 1 else "a check"
    clause = _event(FAILED, f"{which} failed in", "no check failed", sample)
    return f"{clause} ({abbreviated(names, CHECKS_NAMED_MAX)})" if len(names) > 1 else clause


def _median(name: str, least: float, sample: Sample) -> float | None:
    """Return the median of a measure over the runs in which it reached `least`, if any did."""
    values = [value for value in sample.observed(name) if value >= least]
    return nearest_rank(values, 0.5) if values else None


def _median_or(default: float, name: str, least: float, sample: Sample) -> float:
    return default if (median := _median(name, least, sample)) is None else median


def _mean_text(name: str, sample: Sample, show: Callable[[float], str]) -> str:
    return sample.span(lambda part: part.mean(name), show)


def _median_and_worst(name: str, sample: Sample, least: float, subject: str) -> str:
    """Describe a time over the runs in which it reached `least`. `subject` leads up to it."""
    pairs = zip(sample.values(name), sample.seeds, strict=True)
    runs = [(value, seed) for value, seed in pairs if least <= value < NEVER]
    bound = "at least " if sample.is_lower_bound(name) else ""
    median = bound + sample.span(partial(_median, name, least), show_seconds)
    worst, seed = max(runs, key=lambda run: run[0])
    which = "the median run" if len(runs) == len(sample.seeds) else "the median of those"
    text = f"{median} in {which}, and {bound}{show_seconds(worst)} in the worst"
    text = median if len(runs) == 1 else text
    text += f" (seed {seed})" if sample.cites_seeds and len(sample.seeds) > 1 else ""
    if len(runs) < len(sample.seeds):
        return f"in {runs_text(len(runs), sample)}, {subject} {text}"
    return f"{subject} {text}"


def _write_outage(sample: Sample) -> str:
    if not sample.runs_with(measures.OUTAGE_TOTAL):
        return "no write outage was observed"
    if max(sample.observed(measures.OUTAGES)) == 1:
        return _median_and_worst(
            measures.WRITE_OUTAGE, sample, NOTABLE_OUTAGE, "writes stopped for"
        )
    longest = "the longest write outage lasted"
    bound = "at least " if sample.is_lower_bound(measures.OUTAGE_TOTAL) else ""
    count = _mean_text(measures.OUTAGES, sample, _show_count)
    total = bound + _mean_text(measures.OUTAGE_TOTAL, sample, show_seconds)
    clause = _median_and_worst(measures.WRITE_OUTAGE, sample, NOTABLE_OUTAGE, longest)
    return f"{clause}, with {count} outages of {total} in total per run"


def _count(name: str, noun: str, verb: str, sample: Sample) -> str:
    if not (runs := sample.runs_with(name)):
        return f"no {noun} {verb}"
    mean = _mean_text(name, sample, _show_count)
    often = {"1": "once", "2": "twice"}.get(mean, f"{mean} times")
    some = f" (in {runs_text(runs, sample)})" if runs < len(sample.seeds) else ""
    return f"a {noun} {verb} {often} per run{some}"


def _faulty_flaps(sample: Sample) -> str:
    clause = _count(measures.FAULTY_FLAPS, "live but faulty node", "was marked failed", sample)
    are_all = (
        sample.runs_with(measures.FAULTY_FLAPS) > sample.runs_with(measures.HEALTHY_FLAPS) == 0
    )
    return f"{clause}, and no healthy one" if are_all else clause


def _mistaken_leaves(sample: Sample) -> str:
    def mean(part: Sample) -> float | None:
        return fmean(fractions) if (fractions := part.observed(measures.MISTAKEN_LEAVES)) else None

    if mean(sample) is None:
        return "no peer noticed a graceful leave"
    peers = sample.span(mean, partial(show_number, quantity=Quantity.PEERS))
    return f"{peers} of the peers took a graceful leave for a crash"


def _time(name: str, subject: str, absent: str, sample: Sample) -> str:
    return _median_and_worst(name, sample, 0.0, subject) if sample.observed(name) else absent


def _timed(name: str, subject: str, absent: str, margin: float = 0.0) -> Harm:
    quoted = partial(_median_or, NEVER, name, 0.0)
    describe = partial(_time, name, subject, absent)
    return Harm(name, describe, 0.1, margin, is_median=True, quoted=quoted)


def _traffic(sample: Sample) -> str:
    if not sample.observed(measures.TRAFFIC):
        return NOT_MEASURED
    median = partial(_median, measures.TRAFFIC, 0.0)
    rate = sample.span(median, partial(show_number, quantity=Quantity.BYTES))
    return f"each node sent {rate} in the median run"


def _grave(name: str, bad: str, good: str) -> Harm:
    return Harm(name, partial(_event, name, bad, good), is_grave=True)


def _outage(name: str, subject: str, absent: str) -> Harm:
    def describe(sample: Sample) -> str:
        if not sample.runs_with(name):
            return absent
        return _median_and_worst(name, sample, _ABOVE_ZERO, subject)

    return Harm(name, describe, tolerance=0.1, quoted=partial(_median_or, 0.0, name, _ABOVE_ZERO))


def _counted(name: str, noun: str, verb: str) -> Harm:
    return Harm(name, partial(_count, name, noun, verb), tolerance=0.1)


DAMAGES = (
    _grave(measures.LOST_DATA, "data was lost or wrong in", "no check found lost data"),
    Harm(measures.UNRECOVERED, _unrecovered, is_grave=True),
    _grave(
        measures.UNCONVERGED,
        "membership had not converged at the end of",
        "membership always converged",
    ),
    Harm(FAILED, _failed, is_grave=True),
    _grave(measures.LOST_QUORUM, "the quorum was lost in", "no outage was due to a lost quorum"),
    _grave(measures.UNKNOWN, "the outcome is unknown in", "no run is unknown"),
    Harm(
        measures.OUTAGE_TOTAL,
        _write_outage,
        tolerance=0.1,
        quoted=partial(_median_or, 0.0, measures.WRITE_OUTAGE, NOTABLE_OUTAGE),
    ),
    _outage(
        measures.LEADERLESS,
        "the longest time without a leader was",
        "no time without a leader was observed",
    ),
    _outage(
        measures.RING_WRITE_OUTAGE,
        "writes had no quorum in the ring for",
        "no write outage was observed in the ring",
    ),
    _outage(measures.ALL_DOWN, "no node was running for", "some node was always running"),
    _counted(measures.CLIENTS_DOWN, "running client", "was marked down"),
    _counted(measures.HEALTHY_FLAPS, "healthy node", "was marked failed"),
)
COSTS = (
    _timed(measures.DETECTION, "a crash was detected after", "no crash was detected"),
    Harm(measures.FAULTY_FLAPS, _faulty_flaps, tolerance=0.1),
    Harm(measures.MISTAKEN_LEAVES, _mistaken_leaves, tolerance=0.1),
    _timed(
        measures.EVENT_SPREAD,
        "each event reached all nodes within",
        "events were not seen to reach all nodes",
    ),
    _timed(
        measures.CONVERGENCE, "the time to converge was", "convergence was not observed", margin=1.0
    ),
    Harm(measures.TRAFFIC, _traffic, tolerance=0.2, is_median=True),
)
HARMS = (*DAMAGES, *COSTS)
SEVERITY = {harm.name: place for place, harm in enumerate(HARMS)}
"""The place of each harm in `HARMS`, by name."""


def is_dead(sample: Sample) -> bool:
    """Return whether no run recovered. A dead cluster's other figures only look good."""
    return sample.runs_with(measures.UNRECOVERED) == len(sample.seeds)


def is_unsettled(sample: Sample) -> bool:
    """Return whether a fault kept disturbing the member lists of some run until its end.

    Whether such a run ends in a converged moment is chance. Its flaps show the harm.
    """
    return sample.runs_with(measures.UNSETTLED) > 0


def repeats_detection(sample: Sample) -> bool:
    """Return whether the time to converge is just that of detecting a crash, within 5%."""
    detection = sample.mean(measures.DETECTION)
    return abs(sample.mean(measures.CONVERGENCE) - detection) <= 0.05 * detection


def harms_in(sample: Sample, *, is_compared: bool = False) -> Iterator[Harm]:
    """Yield the harms that a sample shows, worst first, without those that a worse one implies.

    Traffic and the time to converge are left out by default, because they are harms only in a
    comparison.
    """
    is_chance = is_compared and is_unsettled(sample)
    is_left_out = {
        measures.UNCONVERGED: is_chance,
        measures.LOST_QUORUM: is_dead(sample),
        measures.LEADERLESS: sample.runs_with(measures.OUTAGE_TOTAL) > 0,
        measures.CONVERGENCE: not is_compared or is_chance or repeats_detection(sample),
        measures.TRAFFIC: not is_compared,
    }
    yield from (one for one in HARMS if one.has_happened(sample) and not is_left_out.get(one.name))


class Standing(NamedTuple):
    """A sample's place among others.

    Attributes:
        rank: 1 plus the number of samples that are better.
        worse_in: The worst harm in which it is behind those of rank 1; None for those.
    """

    rank: int
    worse_in: str | None


def split(samples: Sequence[Sample], places: Sequence[int], harm: Harm) -> list[list[int]]:
    """Group samples that are equal in all worse harms by this one, starting with the best."""
    is_moot = SEVERITY[harm.name] > SEVERITY[measures.UNRECOVERED]
    if len(places) == 1 or (is_moot and is_dead(samples[places[0]])):
        return [list(places)]
    is_about_end = harm.name in (measures.UNCONVERGED, measures.CONVERGENCE)
    if is_about_end and any(is_unsettled(samples[place]) for place in places):
        return [list(places)]
    return harm.tiers(samples, places)


CostTiers = tuple[int, ...]
"""A sample's tier in each of `COSTS`; 0 is the best."""


def cost_tiers(samples: Sequence[Sample], places: Sequence[int]) -> dict[int, CostTiers]:
    """Return the tiers of the samples with these indexes, compared with each other."""
    tiers: dict[int, CostTiers] = dict.fromkeys(places, ())
    for cost in COSTS:
        for number, tier in enumerate(split(samples, places, cost)):
            for place in tier:
                tiers[place] += (number,)
    return tiers


def cost_standings(tiers: dict[int, CostTiers]) -> dict[int, Standing]:
    """Rank samples by the number of others that are better in one cost, and worse in none."""
    counts = Counter(tiers.values())
    standings = {}
    for costs in counts:
        better = [
            other for other in counts if other != costs and all(map(le, other, costs, strict=True))
        ]
        pairs = zip(COSTS, costs, min(better, default=costs), strict=True)
        worse_in = next((cost.name for cost, tier, best in pairs if tier > best), None)
        standings[costs] = Standing(1 + sum(counts[other] for other in better), worse_in)
    return {place: standings[costs] for place, costs in tiers.items()}


def rank(samples: Sequence[Sample], conditions: Sequence[Hashable] = ()) -> list[Standing]:
    """Return the standing of each sample. Costs are compared only under equal `conditions`."""
    groups = [list(range(len(samples)))] if samples else []
    worse_in: dict[int, str] = {}
    for harm in DAMAGES:
        tiers = [split(samples, group, harm) for group in groups]
        for best_so_far in tiers[:1]:
            worse_in |= {place: harm.name for tier in best_so_far[1:] for place in tier}
        groups = [tier for of_group in tiers for tier in of_group]
    standings: dict[int, Standing] = {}
    for group in groups:
        ahead = len(standings)
        comparable: dict[Hashable, list[int]] = {}
        for place in group:
            comparable.setdefault(conditions[place] if conditions else None, []).append(place)
        for places in comparable.values():
            for place, within in cost_standings(cost_tiers(samples, places)).items():
                standings[place] = Standing(
                    ahead + within.rank, worse_in.get(place, within.worse_in)
                )
    return [standings[place] for place in range(len(samples))]

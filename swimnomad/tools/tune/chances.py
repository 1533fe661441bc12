"""How likely a rare event is, from trials in which it hardly ever happens.

Every trial tells whether it came to the event, and if not, how much time was left in the worst
case: its reserve. Two ways lead to an upper bound.

Counting. Of n trials k had the event; the bound is exact (Clopper and Pearson 1934). Without any
event it is about 3 / n, so a few hundred trials say little about one in a hundred thousand.

Extrapolation. The reserves of trials that came close tell how fast they become rarer towards 0. A
refutation that is still on its way gets another chance with every message, so each further second
of delay is less likely by the same factor, or a larger one: the excesses below a low threshold are
taken as exponential. The bound is that of falling below the threshold, which is counted, times that
of an excess that uses up all the rest, with the longest mean excess that the trials allow.

Both are true with the wanted confidence; the second only if the assumption is. So who shows it says
so. Only counting is used where the event did happen, and where a reserve was used up: then luck
alone decided.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence

from swimnomad.base.names import Value

TAIL_SHARE = 5
"""One in so many trials, those with the least reserve, shows how reserves thin out."""
TAIL_MIN = 3
TRUST = 1000.0
"""How many times less than counting an extrapolation may say: further off, other things matter."""
STEPS = 60
"""Halvings of an interval: more than a float can tell apart."""


class Episode(Value, frozen=True):
    """One trial.

    `happened`: whether it came to the event. `reserve`: seconds that were left before it could
    have, below 0 if only luck prevented it; None if it never came near.
    """

    happened: bool
    reserve: float | None = None


class Chance(Value, frozen=True):
    """The chance of an event in one trial.

    `best`: the likeliest value. `upper`: it is at most this, with the confidence that was asked
    for. `is_counted`: whether that holds without an assumption.
    """

    best: float
    upper: float
    is_counted: bool


def chance_of(episodes: Sequence[Episode], confidence: float = 0.95) -> Chance:
    """The chance of the event in a trial like these; without trials it may be anything."""
    count, happened = len(episodes), sum(one.happened for one in episodes)
    if not count:
        return Chance(1.0, 1.0, is_counted=True)
    counted = Chance(happened / count, highest_chance(happened, count, confidence), is_counted=True)
    reserves = sorted(one.reserve for one in episodes if one.reserve is not None)
    tail = max(TAIL_MIN, count // TAIL_SHARE)
    if happened or len(reserves) <= tail or reserves[0] <= 0:
        return counted
    threshold = reserves[tail]
    excess = sum(threshold - one for one in reserves[:tail])
    if not excess:
        return counted
    # Each of the two factors may be wrong in half of the cases that are allowed to be.
    each = (1 + confidence) / 2
    slowest = excess / _least_gamma(tail, 1 - each)
    upper = highest_chance(tail, count, each) * math.exp(-threshold / slowest)
    upper = max(upper, counted.upper / TRUST)
    best = tail / count * math.exp(-threshold * tail / excess)
    return Chance(best, upper, is_counted=False) if upper < counted.upper else counted


def highest_chance(happened: int, count: int, confidence: float) -> float:
    """The highest chance at which so few events are not too unlikely: the exact upper bound."""
    if happened >= count:
        return 1.0

    def is_too_high(chance: float) -> bool:
        return _binomial(happened, count, chance) < 1 - confidence

    return _first(is_too_high, 1.0)


def _binomial(most: int, count: int, chance: float) -> float:
    """The probability of at most so many events."""
    log, other, whole = math.log(chance), math.log1p(-chance), math.lgamma(count + 1)
    return math.fsum(
        math.exp(
            whole - math.lgamma(k + 1) - math.lgamma(count - k + 1) + k * log + (count - k) * other
        )
        for k in range(most + 1)
    )


def _least_gamma(shape: int, share: float) -> float:
    """What a sum of so many exponential values of mean 1 falls below with this probability."""

    def is_above(total: float) -> bool:
        log = math.log(total)
        terms = (math.exp(k * log - total - math.lgamma(k + 1)) for k in range(shape))
        return 1 - math.fsum(terms) > share

    return _first(is_above, float(shape))


def _first(is_past: Callable[[float], bool], end: float) -> float:
    """Where, between 0 and `end`, the answer changes from no to yes."""
    low, high = 0.0, end
    for _ in range(STEPS):
        middle = (low + high) / 2
        if is_past(middle):
            high = middle
        else:
            low = middle
    return high

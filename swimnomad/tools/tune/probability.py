"""Upper bounds on the probability of an event that rarely or never occurs in trials.

Each trial records whether the event occurred and, if not, the smallest time margin (its reserve).
There are two ways to derive a bound.

Counting: k events in n trials give an exact bound (Clopper and Pearson 1934). With no events it is
about 3 / n, so a few hundred trials say little about a probability of one in 100,000.

Extrapolation: the smallest reserves show how fast the distribution decays towards 0. Every message
is another opportunity to deliver a pending refutation, so each extra second of delay is less likely
by at least a constant factor. Excesses below a low threshold are therefore modelled as
exponential. The bound is the counted probability of falling below the threshold, times the
probability of an excess that consumes the rest, using the largest mean consistent with the trials.

Both bounds have the requested confidence, but the second depends on the exponential assumption, so
callers must label it as extrapolated. Only counting is used if the event occurred or a reserve ran
out, because then only luck prevented the event.
"""

import math
from collections.abc import Sequence

from swimnomad.base.values import Value
from swimnomad.tools.batch.statistics import gamma_quantile, upper_bound

TAIL_MIN, TAIL_MAX = 3, 40
"""The tail is fitted to the half of the trials with the smallest reserves, within these limits."""
RESOLUTION = 0.01
"""Smallest mean excess in seconds, for reserves that are all equal."""
TRUST = 1000.0
"""Maximum factor by which extrapolation may lower the counted bound (a safety limit)."""


class Episode(Value, frozen=True):
    """The outcome of one trial.

    Attributes:
        happened: Whether the event occurred.
        reserve: Time margin in seconds; negative if only luck prevented the event, and None if
            there was no close call.
    """

    happened: bool
    reserve: float | None = None


class Probability(Value, frozen=True):
    """The estimated probability of an event in one trial.

    Attributes:
        best: Point estimate.
        upper: Upper bound at the requested confidence level.
        is_counted: Whether the bound is exact rather than extrapolated.
    """

    best: float
    upper: float
    is_counted: bool


def estimate_probability(
    episodes: Sequence[Episode], confidence: float = 0.95, unseen: float = 0.0
) -> Probability:
    """Estimate the probability of the event per trial; with no trials, return 1.

    Args:
        episodes: The outcomes of the trials.
        confidence: The confidence level of the bound.
        unseen: Probability of the event by a mechanism that the reserves do not show. It is added
            to an extrapolated bound.
    """
    count, happened = len(episodes), sum(one.happened for one in episodes)
    if not count:
        return Probability(1.0, 1.0, is_counted=True)
    most = upper_bound(happened, count, confidence)
    reserves = sorted(one.reserve for one in episodes if one.reserve is not None)
    tail = min(max(TAIL_MIN, count // 2), TAIL_MAX)
    if happened or len(reserves) <= tail:
        return Probability(happened / count, most, is_counted=True)
    if reserves[0] <= 0:
        return Probability(0.5 / count, most, is_counted=True)
    threshold = reserves[tail]
    excess = max(sum(threshold - one for one in reserves[:tail]), tail * RESOLUTION)
    # Split the allowed error probability evenly between the two factors (Bonferroni).
    each = (1 + confidence) / 2
    slowest = excess / gamma_quantile(tail, 1 - each)
    upper = upper_bound(tail, count, each) * math.exp(-threshold / slowest)
    upper = max(upper, most / TRUST) + unseen
    best = min(tail / count * math.exp(-threshold * tail / excess) + unseen, 0.5 / count)
    return Probability(best, min(upper, most), is_counted=upper >= most)

"""Rates, percentiles and counts across runs, with confidence intervals, and paired comparisons.

Runs differ only in their seed, so they are independent. Failure events within a run are not, as
they depend on the same suspicion. Percentiles are therefore taken over one value per run.

Pass rates use the Wilson score interval. Unlike the normal approximation, it does not collapse to
zero width at 0% and 100%.

Percentiles use a distribution-free interval between two order statistics. The number of values
below the true quantile q is binomial(n, q), so the l-th and u-th smallest values enclose it with
the probability that this number is in [l, u). With few runs, a bound may not exist.

Counts of rare events use the mean over runs, with a Poisson interval (Byar's approximation).
Overdispersed counts are first divided by their variance-to-mean ratio, so three false positives in
one run count as about one event. With no events, the upper bound follows from the number of runs.

A search that stops when it has seen enough uses a likelihood ratio instead, as in Wald's sequential
test. By Ville's inequality, its bound is valid at whichever run the search stops.

Comparisons are paired by seed and use the exact sign test, ignoring ties. Tails are compared by
the number of runs that exceed every run of the other sample.

Sources: E. B. Wilson, JASA 1927; H. A. David, Order Statistics, §7.1; N. E. Breslow, N. E. Day,
Statistical Methods in Cancer Research II, §2.3 (Byar); P. McCullagh, J. A. Nelder, Generalized
Linear Models, §6.2 (overdispersion).
"""

import math
from collections.abc import Callable, Sequence
from functools import cache, lru_cache
from statistics import fmean

from swimnomad.base.quantiles import nearest_rank
from swimnomad.base.values import Value

CONFIDENCE = 0.95
Z = 1.959963984540054
"""The standard normal quantile with an upper tail probability of (1 − CONFIDENCE) / 2."""
SIGNS_MIN = math.ceil(math.log2(2 / (1 - CONFIDENCE)))
"""Minimum number of seeds with which the sign test can confirm a difference."""
EXACT_SIGNS_MAX = 1000
"""Maximum number of seeds for the exact sign test; above it, a normal approximation is used."""
RELIABLE_RATES = (0.97, 0.995)
"""The pass rates for which `sequential_lower_bound` is tuned. The higher one makes it rise quickly
if no run fails, and the lower one lets it rise although some do."""
BISECTION_STEPS = 60
"""Number of bisection steps, enough to exhaust the precision of a float."""


class Estimate(Value, frozen=True):
    """A value with its confidence interval; a bound is None if there are too few runs."""

    value: float
    low: float | None
    high: float | None


def wilson_interval(successes: int, count: int) -> tuple[float, float]:
    """Return the Wilson score interval for `successes` out of `count`, which must be positive."""
    rate, z2 = successes / count, Z * Z
    middle = (rate + z2 / (2 * count)) / (1 + z2 / count)
    spread = Z / (1 + z2 / count) * math.sqrt(rate * (1 - rate) / count + z2 / (4 * count * count))
    return max(middle - spread, 0.0), min(middle + spread, 1.0)


def percentile(values: Sequence[float], share: float) -> Estimate:
    """Return a nearest-rank percentile with its confidence interval.

    Args:
        values: One or more values, in any order.
        share: The quantile, strictly between 0 and 1.
    """
    ordered = sorted(values)
    count = len(ordered)
    low, high = order_statistics(count, share)
    return Estimate(
        nearest_rank(ordered, share),
        ordered[low - 1] if low >= 1 else None,
        ordered[high - 1] if high <= count else None,
    )


@lru_cache(maxsize=1024)  # a sweep calls this thousands of times with the same run count
def order_statistics(count: int, share: float) -> tuple[int, int]:
    """Return the 1-based ranks that bound a percentile; 0 and count + 1 mean unbounded."""
    tail = (1 - CONFIDENCE) / 2
    low, high = 0, count + 1
    below = 0.0
    # Terms more than ten standard deviations below the mean are negligible.
    mean = count * share
    first = max(math.floor(mean - 10 * math.sqrt(mean * (1 - share))), 0)
    for successes in range(first, count + 1):
        below += _binomial(successes, count, share)
        # The l-th smallest is above the percentile if fewer than l values are below it.
        if below <= tail:
            low = successes + 1
        if 1 - below <= tail:
            high = successes + 1
            break
    return low, high


def mean_count(counts: Sequence[float]) -> Estimate:
    """Return the mean count per run, with a Poisson interval corrected for overdispersion."""
    runs, total = len(counts), sum(counts)
    mean = total / runs
    variance = sum((count - mean) ** 2 for count in counts) / max(runs - 1, 1)
    size = max(variance / mean, 1.0) if total else 1.0
    if runs == 1:
        size = max(total, 1.0)  # all counts may stem from a single event
    events = total / size
    low = 0.0
    if events:
        low = events * max(1 - 1 / (9 * events) - Z / (3 * math.sqrt(events)), 0.0) ** 3
    above = events + 1
    high = above * (1 - 1 / (9 * above) + Z / (3 * math.sqrt(above))) ** 3
    return Estimate(mean, low * size / runs, high * size / runs)


def is_changed(before: Sequence[float], after: Sequence[float]) -> int:
    """Compare runs paired by seed: return -1 or 1 if significantly lower or higher, else 0."""
    higher = sum(new > old for old, new in zip(before, after, strict=True))
    lower = sum(new < old for old, new in zip(before, after, strict=True))
    if _sign_test(min(higher, lower), higher + lower) > 1 - CONFIDENCE:
        return 0
    return 1 if higher > lower else -1


def has_longer_tail(values: Sequence[float], others: Sequence[float]) -> bool:
    """Return whether more `values` exceed all `others` than chance explains (two-sided)."""
    highest = max(others, default=0.0)
    above = sum(value > highest for value in values)
    chance = math.comb(len(values), above) / math.comb(len(values) + len(others), above)
    return 2 * chance <= 1 - CONFIDENCE


@lru_cache(maxsize=4096)
def _sign_test(fewer: int, count: int) -> float:
    """Return the two-sided p-value for at most `fewer` heads in `count` fair coin flips."""
    if count > EXACT_SIGNS_MAX:
        return math.erfc(max(count - 2 * fewer - 1, 0) / math.sqrt(2 * count))
    ways: int = sum(math.comb(count, k) for k in range(fewer + 1))
    return min(2.0 * ways / (1 << count), 1.0)


@lru_cache(maxsize=1024)  # tune asks for the same counts for many candidates
def upper_bound(happened: int, count: int, confidence: float) -> float:
    """Return the Clopper-Pearson upper bound for `happened` events in `count` trials."""
    if happened >= count:
        return 1.0

    def is_too_high(probability: float) -> bool:
        at_most = math.fsum(_binomial(k, count, probability) for k in range(happened + 1))
        return at_most < 1 - confidence

    return _bisect(is_too_high, 1.0)


def log_likelihood_ratio(passed: int, failed: int, rate: float) -> float:
    """Return the logarithm of how much better `RELIABLE_RATES` explain the runs than `rate`."""
    ratios = [
        passed * math.log(reliable / rate) + failed * math.log((1 - reliable) / (1 - rate))
        for reliable in RELIABLE_RATES
    ]
    largest = max(ratios)  # It is factored out, because the ratios themselves can overflow.
    return largest + math.log(fmean(math.exp(ratio - largest) for ratio in ratios))


@lru_cache(maxsize=65536)  # a search asks after each of its runs
def sequential_lower_bound(passed: int, failed: int, error: float) -> float:
    """Return a lower bound for a pass rate that may be read after every run.

    The probability that the bound ever exceeds the true rate is at most `error`.
    """
    if not passed:
        return 0.0

    def is_plausible(rate: float) -> bool:
        return log_likelihood_ratio(passed, failed, rate) < -math.log(error)

    return _bisect(is_plausible, min(passed / (passed + failed), max(RELIABLE_RATES)))


@cache
def gamma_quantile(shape: int, share: float) -> float:
    """Return the `share` quantile of the gamma distribution with this shape and scale 1."""

    def is_above(total: float) -> bool:
        log = math.log(total)
        terms = (math.exp(k * log - total - math.lgamma(k + 1)) for k in range(shape))
        return 1 - math.fsum(terms) > share

    return _bisect(is_above, float(shape))


def _bisect(is_past: Callable[[float], bool], end: float) -> float:
    """Bisect for the point between 0 and `end` at which `is_past` becomes true."""
    low, high = 0.0, end
    for _ in range(BISECTION_STEPS):
        middle = (low + high) / 2
        if is_past(middle):
            high = middle
        else:
            low = middle
    return high


def _binomial(successes: int, count: int, share: float) -> float:
    """Return the binomial probability of `successes`, using logarithms to avoid overflow."""
    return math.exp(
        math.lgamma(count + 1)
        - math.lgamma(successes + 1)
        - math.lgamma(count - successes + 1)
        + successes * math.log(share)
        + (count - successes) * math.log1p(-share)
    )

"""Pass rates and percentiles across runs, with confidence intervals.

Runs differ only in their seed, so they are independent. Failure events within a run are not, as
they depend on the same suspicion. Percentiles are therefore taken over one value per run.

Pass rates use the Wilson score interval. Unlike the normal approximation, it does not collapse to
zero width at 0% and 100%.

Percentiles use a distribution-free interval between two order statistics. The number of values
below the true quantile q is binomial(n, q), so the l-th and u-th smallest values enclose it with
the probability that this number is in [l, u). With few runs, a bound may not exist.

Source: E. B. Wilson, JASA 1927; H. A. David, Order Statistics, §7.1.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from functools import lru_cache

from swimnomad.base.names import Value

CONFIDENCE = 0.95
Z = 1.959963984540054
"""The standard normal quantile with an upper tail probability of (1 − CONFIDENCE) / 2."""


class Percentile(Value, frozen=True):
    """A percentile with its confidence interval; a bound is None if there are too few values."""

    value: float
    low: float | None
    high: float | None


def wilson_interval(successes: int, count: int) -> tuple[float, float]:
    """Return the Wilson score interval for `successes` out of `count`, which must be positive."""
    rate, z2 = successes / count, Z * Z
    middle = (rate + z2 / (2 * count)) / (1 + z2 / count)
    spread = Z / (1 + z2 / count) * math.sqrt(rate * (1 - rate) / count + z2 / (4 * count * count))
    return max(middle - spread, 0.0), min(middle + spread, 1.0)


def percentile(values: Sequence[float], share: float) -> Percentile:
    """Return a nearest-rank percentile with its confidence interval.

    Args:
        values: One or more values, in any order.
        share: The quantile, strictly between 0 and 1.
    """
    ordered = sorted(values)
    count = len(ordered)
    low, high = order_statistics(count, share)
    return Percentile(
        ordered[math.ceil(share * count) - 1],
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


def _binomial(successes: int, count: int, share: float) -> float:
    """Return the binomial probability of `successes`, using logarithms to avoid overflow."""
    return math.exp(
        math.lgamma(count + 1)
        - math.lgamma(successes + 1)
        - math.lgamma(count - successes + 1)
        + successes * math.log(share)
        + (count - successes) * math.log1p(-share)
    )

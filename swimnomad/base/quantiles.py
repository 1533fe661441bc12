"""Quantiles of a sample. All use the nearest rank, so each is one of the sample's values."""

import math
from bisect import bisect_right
from collections.abc import Mapping, Sequence
from itertools import accumulate


def quantile_index(count: int, share: float) -> int:
    """Return the index of a quantile among `count` values in ascending order."""
    return max(math.ceil(share * count) - 1, 0)


def nearest_rank(values: Sequence[float], share: float) -> float:
    """Return a quantile of `values`, or NaN if there are none."""
    return sorted(values)[quantile_index(len(values), share)] if values else math.nan


def counted_quantiles(counts: Mapping[float, int], *shares: float) -> list[float]:
    """Return some quantiles of one or more values, given how often each occurred."""
    values = sorted(counts)
    totals = list(accumulate(map(counts.__getitem__, values)))
    return [values[bisect_right(totals, quantile_index(totals[-1], share))] for share in shares]

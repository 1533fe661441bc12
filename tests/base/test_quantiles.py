"""Every quantile of a sample is rounded in the same way."""

from collections import Counter

import pytest

from swimnomad.base.latency import Latency
from swimnomad.base.quantiles import counted_quantiles, nearest_rank

SAMPLE = (4.0, 1.0, 2.0, 2.0, 3.0, 9.0, 2.0, 7.0)


@pytest.mark.parametrize(
    ("share", "expected"), [(0.0, 1.0), (0.125, 1.0), (0.5, 2.0), (0.51, 3.0), (0.9, 9.0), (1, 9.0)]
)
def test_lists_counts_and_traces_use_the_nearest_rank(share, expected):
    assert nearest_rank(SAMPLE, share) == expected
    assert counted_quantiles(Counter(SAMPLE), share) == [expected]
    assert Latency("trace", values=SAMPLE).quantile(share) == expected

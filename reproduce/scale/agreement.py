"""When a figure of the model agrees with that of the exact simulator.

Both run the same trials, with different random draws. The means agree if they differ by no more
than chance explains (the 99 % interval of the paired differences), or by less than 5 %.
"""

import math
import statistics
from collections.abc import Sequence
from typing import NamedTuple

STANDARD_ERRORS = 2.576
SHARE = 0.05


class Agreement(NamedTuple):
    """Two means, and by how much they may differ."""

    exact: float
    model: float
    allowed: float

    @property
    def holds(self) -> bool:
        """Whether the model's mean lies in the interval."""
        return abs(self.model - self.exact) <= self.allowed


def agreement(exact: Sequence[float], model: Sequence[float]) -> Agreement:
    """Compare one figure over the same trials, two at least."""
    differences = [one - other for one, other in zip(model, exact, strict=True)]
    error = statistics.stdev(differences) / math.sqrt(len(differences))
    mean = statistics.fmean(exact)
    return Agreement(mean, statistics.fmean(model), max(STANDARD_ERRORS * error, SHARE * mean))

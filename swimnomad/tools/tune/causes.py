"""The causes of false positives, and how often each occurs.

A rate such as one false positive per month cannot be observed in minutes of simulation. Instead,
each trial contains one disturbance, and its result is weighted by the rate of that disturbance:

- a stall, at the rate in the network description;
- two stalls in quick succession, of which the second cuts off the refutations after the first;
- a burst of lost packets, at the rate measured in an idle cluster;
- a suspicion that arises from independently lost or late packets, at a computed rate.

Long stalls and bursts are rare but matter most, so their lengths are stratified into ranges, each
ten times rarer than the previous one, with separate trials.
"""

import math
import random
from collections.abc import Iterator
from typing import Literal

from swimnomad.base.values import Value
from swimnomad.scenario.spec.network import StallSpec
from swimnomad.tools.tune.targets import Targets

NEGLIGIBLE = 0.05
"""A cause rarer than this fraction of the target is not simulated. Every occurrence is counted as a
false positive instead."""
SIMILAR = 0.8
"""A range of stalls is not split if its shortest is at least this fraction of its longest."""
RANGES_MAX = 8


class FalsePositiveCause(Value, frozen=True):
    """A recurring disturbance that can cause a false positive.

    Attributes:
        kind: The kind of disturbance.
        per_second: Its rate in the real network.
        stall: The description of a stall.
        quantiles: Lower and upper quantile of the length of a stall or burst.
        gap_max: The longest time between the two halves of a double stall, in seconds.
    """

    kind: Literal["stall", "double stall", "burst", "suspicion"]
    per_second: float
    stall: StallSpec | None = None
    quantiles: tuple[float, float] = (0.0, 1.0)
    gap_max: float = 0.0

    @property
    def is_of_all(self) -> bool:
        """Whether the disturbance affects the whole cluster."""
        return self.kind == "burst" or (self.stall is not None and self.stall.of == "all")

    def needs_trials(self, targets: Targets) -> bool:
        """Return whether the disturbance is frequent enough to be worth simulating."""
        return self.per_second > NEGLIGIBLE * targets.simulated_rate

    def sample(self, seed: int) -> float:
        """Sample the quantile of the disturbance's length for one trial."""
        low, high = self.quantiles
        return low + (high - low) * random.Random(f"{seed}/length").random()


def stall_causes(targets: Targets) -> Iterator[FalsePositiveCause]:
    """Yield the stalls of the network, by range of duration."""
    for spec in targets.network.stalls:
        longest = spec.lasting.quantile(1.0)
        for low, high in _ranges(1 / spec.every, targets):
            is_last = spec.lasting.quantile(low) >= SIMILAR * longest
            top = 1.0 if is_last else high
            yield FalsePositiveCause("stall", (top - low) / spec.every, spec, (low, top))
            if is_last:
                break


def double_stall_causes(targets: Targets, gap_max: float) -> Iterator[FalsePositiveCause]:
    """Yield the stalls of the whole network that another follows within `gap_max` seconds."""
    specs = [spec for spec in targets.network.stalls if spec.of == "all"]
    followed = -math.expm1(-gap_max * sum(1 / spec.every for spec in specs))
    for spec in specs:
        yield FalsePositiveCause("double stall", followed / spec.every, spec, gap_max=gap_max)


def burst_causes(targets: Targets, per_second: float) -> Iterator[FalsePositiveCause]:
    """Yield loss bursts that occur at this total rate, by range of length."""
    for low, high in _ranges(per_second, targets) if per_second else ():
        yield FalsePositiveCause("burst", (high - low) * per_second, quantiles=(low, high))


def _ranges(per_second: float, targets: Targets) -> Iterator[tuple[float, float]]:
    """Split the quantiles from 0 to 1, until the remaining tail is negligible."""
    tail = 1.0
    for _ in range(RANGES_MAX):
        if tail * per_second <= NEGLIGIBLE * targets.simulated_rate:
            break
        yield 1 - tail, 1 - tail / 10
        tail /= 10
    yield 1 - tail, 1.0

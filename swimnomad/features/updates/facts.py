"""The deliveries of the updates that `broadcast` steps send.

A stream can have millions of deliveries, so backends report only their number for each delay. An
update is expected on every peer whose process existed when it was sent. A delivery is abandoned if
that process ends first, but it has then missed every deadline that had already passed. A newer
update with the same key counts as a delivery of the older one.
"""

import math
from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cache

from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.facts.facts import Facts, FeatureTopic
from swimnomad.scenario.facts.topic import FeatureAspect, on

UPDATES = FeatureAspect("updates")
_ROUNDING = 1e-12
"""The error by which a computed fraction may fall short of an equal one."""


@cache
def delay_bins() -> list[float]:
    """Return the values to which delays are rounded up: all with three digits, from 1 ms on."""
    return [float(f"{digits}e{power}") for power in range(-5, 5) for digits in range(100, 1000)]


class UpdatesCounted(RunEvent, frozen=True):
    """The progress of the updates of the `broadcast` step at `place`.

    Attributes:
        sent: The updates so far, the latest of which was sent at `last_sent`.
        missing: The deliveries that are still expected.
        delays: The number of deliveries since the previous event, by their entry of `delay_bins`.
        abandoned: Likewise, the deliveries whose peer has stopped, by how long it had waited.
    """

    time: float
    place: str
    sent: int
    last_sent: float
    missing: int
    delays: Mapping[float, int]
    abandoned: Mapping[float, int]


@dataclass(eq=False)
class UpdateStream:
    """The updates of one or more steps."""

    sent: int = 0
    last_sent: float = -math.inf
    missing: int = 0
    delays: Counter[float] = field(default_factory=Counter)
    abandoned: Counter[float] = field(default_factory=Counter)

    @property
    def expected(self) -> int:
        """The number of deliveries, including those that are missing."""
        return self.delays.total() + self.missing

    def abandoned_after(self, seconds: float) -> int:
        """Return the number of deliveries whose peer waited longer than this, and then stopped."""
        return sum(count for wait, count in self.abandoned.items() if wait > seconds)

    def delivered_within(self, seconds: float) -> int:
        """Return the number of deliveries that took at most this long."""
        return sum(count for delay, count in self.delays.items() if delay <= seconds)

    def times_to(self, fractions: Iterable[float]) -> list[float | None]:
        """Return the shortest deadline that each fraction has met; None if it has met none."""
        deadlines = sorted(self.delays.keys() | self.abandoned.keys())
        delivered, due, met = 0, self.expected + self.abandoned.total(), []
        for deadline in deadlines:
            delivered += self.delays[deadline]
            due -= self.abandoned[deadline]
            met.append(delivered / due if due else 0.0)
        places = (bisect_left(met, fraction - _ROUNDING) for fraction in fractions)
        return [deadlines[place] if place < len(deadlines) else None for place in places]


def count_of(fraction: float, total: int) -> int:
    """Return the least whole number that is at least a fraction of a total."""
    return math.ceil(round(fraction * total, 6))


class Updates(FeatureTopic):
    """The streams of updates in one run."""

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._totals: dict[str, UpdateStream] = {}
        """The updates of each step and of the steps inside it, by its place in the file."""
        self._latest: dict[str, UpdatesCounted] = {}
        self.changed_at = -math.inf
        """When an update was last sent or delivered, to within `COUNT_INTERVAL`."""

    def of_step(self, place: str = "") -> UpdateStream:
        """Return the updates of a step and of the steps inside it; by default, all updates."""
        return self._totals.get(place) or UpdateStream()

    @on(UpdatesCounted, UPDATES)
    def _on_counted(self, event: UpdatesCounted) -> None:
        before, self._latest[event.place] = self._latest.get(event.place), event
        sent, missing = (before.sent, before.missing) if before else (0, 0)
        if event.delays or event.sent > sent:
            self.changed_at = event.time
        numbers = event.place.split(".")
        for depth in range(len(numbers) + 1):
            total = self._totals.setdefault(".".join(numbers[:depth]), UpdateStream())
            total.sent += event.sent - sent
            total.missing += event.missing - missing
            total.last_sent = max(total.last_sent, event.last_sent)
            total.delays.update(event.delays)
            total.abandoned.update(event.abandoned)

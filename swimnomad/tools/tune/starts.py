"""Settings that formulas suggest: where the search begins, so that a first answer is there soon."""

from __future__ import annotations

from collections.abc import Iterator

from swimnomad.protocol.swim.suspicion import suspicion_timeout_min
from swimnomad.tools.tune.causes import drawn
from swimnomad.tools.tune.timings import CHOICES, Timings, timings_of
from swimnomad.tools.tune.wishes import Wishes

INTERVALS = (0.3, 0.5, 1.0)
STALL_SHARE = 0.99
RESERVE = 1.4
"""Times the stall that a suspicion should last: the refutation needs time as well."""
USUAL_MULT = 4


def first_choices(wishes: Wishes) -> Iterator[Timings]:
    """The profiles, then suspicions that outlast stalls or use up the time there is."""
    yield timings_of("lan")
    yield timings_of("wan")
    ways = [wishes.network.latency, *(link.latency for link in wishes.network.links)]
    slowest = max((drawn(way)[-1] for way in ways if way), default=0.001)
    for interval in INTERVALS:
        for wanted in _suspicions(wishes, interval):
            shortest = suspicion_timeout_min(wishes.members, interval, 1)
            mult = min(CHOICES["suspicion_mult"], key=lambda one: abs(one * shortest - wanted))
            # As in the profiles, half of the interval; more if the answers need it.
            fitting = [one for one in CHOICES["probe_timeout"] if one < interval]
            least = max(interval / 2, 3 * slowest)
            timeout = min((one for one in fitting if one >= least), default=fitting[-1])
            yield Timings(
                gossip_interval=0.2,
                gossip_nodes=3,
                probe_interval=interval,
                probe_timeout=timeout,
                retransmit_mult=4,
                suspicion_mult=int(mult),
            )


def _suspicions(wishes: Wishes, interval: float) -> Iterator[float]:
    """Seconds that a suspicion might last."""
    for spec in wishes.network.stalls:
        lengths = drawn(spec.lasting)
        yield RESERVE * lengths[int(STALL_SHARE * len(lengths))]
    if wishes.detect_within is not None:
        yield 0.8 * wishes.detect_within - 2 * interval
    else:
        yield USUAL_MULT * interval

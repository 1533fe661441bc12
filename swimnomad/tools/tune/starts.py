"""Heuristic initial candidates, which give the search a usable result early."""

from __future__ import annotations

from collections.abc import Iterator

from swimnomad.protocol.swim.suspicion import suspicion_timeout_min
from swimnomad.tools.tune.causes import samples_of
from swimnomad.tools.tune.targets import Targets
from swimnomad.tools.tune.timings import CHOICES, Timings, timings_of

INTERVALS = (0.3, 0.5, 1.0)
STALL_SHARE = 0.99
RESERVE = 1.4
"""Ratio of suspicion timeout to stall duration; the excess leaves time for the refutation."""
USUAL_MULT = 4


def first_choices(targets: Targets) -> Iterator[Timings]:
    """Yield both profiles, then candidates sized to outlast stalls or fit the detection target."""
    yield timings_of("lan")
    yield timings_of("wan")
    latencies = [targets.network.latency, *(link.latency for link in targets.network.links)]
    slowest = max((samples_of(latency)[-1] for latency in latencies if latency), default=0.001)
    for interval in INTERVALS:
        for wanted in _suspicions(targets, interval):
            shortest = suspicion_timeout_min(targets.members, interval, 1)
            mult = min(CHOICES["suspicion_mult"], key=lambda one: abs(one * shortest - wanted))
            # Use half the interval, as the profiles do, or more if the latency requires it.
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


def _suspicions(targets: Targets, interval: float) -> Iterator[float]:
    """Yield suspicion timeouts worth trying, in seconds."""
    for spec in targets.network.stalls:
        lengths = samples_of(spec.lasting)
        yield RESERVE * lengths[int(STALL_SHARE * len(lengths))]
    if targets.detect_within is not None:
        yield 0.8 * targets.detect_within - 2 * interval
    else:
        yield USUAL_MULT * interval

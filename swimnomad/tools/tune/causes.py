"""The causes of false positives, their rates, and how each is simulated.

A rate such as one false positive per month cannot be observed in minutes of simulation. Instead,
each cause is simulated separately and the result is weighted by the rate of that cause.

Stalls: each trial contains one stall. Long stalls are rare but matter most, so durations are
stratified into ranges, each ten times rarer than the previous one, with separate trials.

Lost and late packets: a suspicion starts only if the direct probe, all indirect probes and the TCP
fallback fail. Trials use a much higher loss rate, at which this is common, and the result is
scaled analytically to the real loss rate.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Iterator, Sequence
from functools import cache
from typing import TypeVar

import msgspec

from swimnomad.base.faults import Latency
from swimnomad.base.names import Value
from swimnomad.scenario.spec.cluster import LinkFields, NetworkSpec, StallSpec
from swimnomad.tools.tune.timings import Timings

LOSS_RAISED = 0.2
"""Packet loss rate in trials. At 0.3, the LAN profile starts to mark live nodes failed."""
CALM_ROUNDS = 30
"""Duration of a packet loss trial, in probe intervals."""
NEGLIGIBLE = 0.2
"""A cause rarer than this fraction of the target false positive rate is not simulated. Every
occurrence is counted as a false positive instead."""
SEGMENTS = 6
"""Number of segments in a TCP fallback probe, which succeeds if none is lost."""
SAMPLES = 10_000
RANGES = (0.0, 0.9, 0.99, 0.999, 0.9999, 1.0)
"""Quantiles at which stall durations are stratified."""
HELPERS = 3
"""Number of peers used for indirect probes, in both profiles."""


class FalsePositiveCause(Value, frozen=True):
    """A recurring network event that can cause a false positive.

    Attributes:
        name: Human-readable name.
        per_second: Rate of the event in the real network.
        stall: The kind of stall, or None for lost and late packets.
        shares: Lower and upper quantile of the stall duration.
        needs_trials: Whether the event is frequent enough to be worth simulating.
    """

    name: str
    per_second: float
    stall: StallSpec | None = None
    shares: tuple[float, float] = (0.0, 1.0)
    needs_trials: bool = True

    def length(self, seed: int) -> float:
        """Sample the stall duration for one trial, in seconds."""
        assert self.stall is not None
        lengths, (low, high) = samples_of(self.stall.lasting), self.shares
        share = low + (high - low) * random.Random(f"{seed}/stall").random()
        return lengths[min(int(share * len(lengths)), len(lengths) - 1)]


def causes_in(
    network: NetworkSpec, timings: Timings, wanted: float, times: float = 1.0
) -> tuple[FalsePositiveCause, ...]:
    """Return the possible causes of false positives in a network.

    Args:
        network: The network description.
        timings: The candidate settings.
        wanted: Acceptable number of false positives per second.
        times: Ratio of the real cluster size, and thus its probe rate, to the simulated one.
    """
    causes = [one for spec in network.stalls for one in _stalls(spec)]
    seconds = CALM_ROUNDS * timings.probe_interval
    causes.append(
        FalsePositiveCause("lost and late packets", times * _rarity(network, timings) / seconds)
    )
    return tuple(
        msgspec.structs.replace(one, needs_trials=one.per_second > NEGLIGIBLE * wanted)
        for one in causes
        if one.per_second
    )


def with_loss_raised(network: NetworkSpec) -> NetworkSpec:
    """Return the network for packet loss trials: higher loss and no stalls."""
    links = tuple((_raised(link) if link.loss else link) for link in network.links)
    return msgspec.structs.replace(_raised(network), links=links, stalls=())


Fields = TypeVar("Fields", bound=LinkFields)


def _raised(fields: Fields) -> Fields:
    return msgspec.structs.replace(fields, loss=max(LOSS_RAISED, fields.loss))


def _stalls(spec: StallSpec) -> Iterator[FalsePositiveCause]:
    whose = "all members" if spec.of == "all" else "one member"
    if samples_of(spec.lasting)[0] == samples_of(spec.lasting)[-1]:
        yield FalsePositiveCause(f"stalls of {whose}", 1 / spec.every, spec)
        return
    for low, high in itertools.pairwise(RANGES):
        lengths = samples_of(spec.lasting)
        name = f"stalls of {whose} from {lengths[int(low * len(lengths))]:.3g} s"
        yield FalsePositiveCause(name, (high - low) / spec.every, spec, (low, high))


def _rarity(network: NetworkSpec, timings: Timings) -> float:
    """Return the ratio of the suspicion rate in the real network to the rate in trials."""
    loss = max([network.loss, *(link.loss for link in network.links)])
    late = _late(_slowest(network), 2, timings.probe_timeout)
    late_helped = _late(_slowest(network), 4, timings.probe_interval - timings.probe_timeout)
    raised = max(LOSS_RAISED, loss)
    rarity = _suspicion(loss, late, late_helped) / _suspicion(raised, late, late_helped)
    if any(link.burst for link in (network, *network.links)):
        return rarity  # a burst can drop all traffic to one member, including TCP
    tcp = (1 - (1 - share) ** SEGMENTS * (1 - late_helped) for share in (loss, raised))
    return rarity * next(tcp) / next(tcp)


def _suspicion(loss: float, late: float, late_helped: float) -> float:
    """Return the probability that a direct probe and all its indirect probes fail."""
    direct = 1 - (1 - loss) ** 2 * (1 - late)
    helped = 1 - (1 - loss) ** 4 * (1 - late_helped)
    return float(direct * helped**HELPERS)


def _slowest(network: NetworkSpec) -> Latency:
    """Return the latency distribution with the highest p99 in the network."""
    latencies = [one for one in (network.latency, *(link.latency for link in network.links)) if one]
    return max(
        latencies, key=lambda latency: samples_of(latency)[SAMPLES * 99 // 100], default=Latency()
    )


@cache
def samples_of(latency: Latency) -> Sequence[float]:
    """Return `SAMPLES` samples of a distribution, in ascending order."""
    rng = random.Random("draws")
    return sorted(latency.sample(rng, turn) for turn in range(SAMPLES))


@cache
def _late(latency: Latency, times: int, limit: float) -> float:
    """Estimate the probability that the sum of `times` delays exceeds `limit`."""
    if samples_of(latency)[0] == samples_of(latency)[-1]:
        return float(times * latency.sample(random.Random(0)) > limit)
    rng = random.Random("late")
    delays = samples_of(latency)
    count = sum(sum(rng.choices(delays, k=times)) > limit for _ in range(SAMPLES))
    # An unbounded distribution can exceed the limit even if no sample did.
    return max(count, 1) / SAMPLES if latency.kind not in ("uniform", "trace") else count / SAMPLES

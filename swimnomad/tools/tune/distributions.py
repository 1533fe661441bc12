"""The tails of the delays and stall durations in a network description."""

import random
from functools import cache

from swimnomad.base.latency import Latency
from swimnomad.scenario.spec.network import NetworkSpec

SAMPLES = 10_000


def fraction_above(latency: Latency, seconds: float) -> float:
    """Return the fraction of a distribution that exceeds `seconds`."""
    low, high = 0.0, 1.0
    for _ in range(50):
        middle = (low + high) / 2
        low, high = (low, middle) if latency.quantile(middle) > seconds else (middle, high)
    return 1 - high


def slowest_latency(network: NetworkSpec) -> Latency:
    """Return the latency distribution with the highest p99 in the network."""
    latencies = [one for one in (network.latency, *(link.latency for link in network.links)) if one]
    return max(latencies, key=lambda latency: latency.quantile(0.99), default=Latency())


@cache
def late_probability(latency: Latency, hops: int, limit: float) -> float:
    """Estimate the probability that the sum of `hops` delays exceeds `limit` seconds."""
    # One of the delays must exceed its part of the limit, which bounds what sampling cannot see.
    most = min(hops * fraction_above(latency, limit / hops), 1.0)
    if most < 1 / SAMPLES:
        return most
    rng = random.Random("late")
    sums = (sum(latency.quantile(rng.random()) for _ in range(hops)) for _ in range(SAMPLES))
    return max(sum(total > limit for total in sums), 1) / SAMPLES

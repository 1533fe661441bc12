"""Quantiles of the delays and stall durations in a network description."""

import math
import random
from functools import cache
from statistics import NormalDist

from swimnomad.base.faults import DELAY_MAX, Latency
from swimnomad.scenario.spec.network import NetworkSpec

SAMPLES = 10_000
_EDGE = 1e-15


def quantile(latency: Latency, fraction: float) -> float:
    """Return the duration in seconds that this fraction of a distribution does not exceed."""
    fraction = min(max(fraction, _EDGE), 1 - _EDGE)
    match latency.kind:
        case "constant":
            value = latency.a
        case "uniform":
            value = latency.a + fraction * (latency.b - latency.a)
        case "normal":
            value = latency.a + latency.b * NormalDist().inv_cdf(fraction)
        case "lognormal":
            value = latency.a * math.exp(latency.b * NormalDist().inv_cdf(fraction))
        case "pareto":
            value = latency.a * (1 - fraction) ** (-1 / latency.b)
        case "quantiles":
            value = latency.quantile(fraction)
        case "trace":
            value = _sorted_trace(latency)[int(fraction * len(latency.values))]
    return min(max(value, 0.0), DELAY_MAX)


@cache
def _sorted_trace(latency: Latency) -> list[float]:
    return sorted(latency.values)


def fraction_above(latency: Latency, seconds: float) -> float:
    """Return the fraction of a distribution that exceeds `seconds`."""
    low, high = 0.0, 1.0
    for _ in range(50):
        middle = (low + high) / 2
        low, high = (low, middle) if quantile(latency, middle) > seconds else (middle, high)
    return 1 - high


def slowest_latency(network: NetworkSpec) -> Latency:
    """Return the latency distribution with the highest p99 in the network."""
    latencies = [one for one in (network.latency, *(link.latency for link in network.links)) if one]
    return max(latencies, key=lambda latency: quantile(latency, 0.99), default=Latency())


@cache
def late_probability(latency: Latency, hops: int, limit: float) -> float:
    """Estimate the probability that the sum of `hops` delays exceeds `limit` seconds."""
    # One of the delays must exceed its part of the limit, which bounds what sampling cannot see.
    most = min(hops * fraction_above(latency, limit / hops), 1.0)
    if most < 1 / SAMPLES:
        return most
    rng = random.Random("late")
    sums = (sum(quantile(latency, rng.random()) for _ in range(hops)) for _ in range(SAMPLES))
    return max(sum(total > limit for total in sums), 1) / SAMPLES

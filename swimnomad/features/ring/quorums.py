"""The fraction of the requests that fail if some entries of a ring cannot be used.

Tokens are taken to be spread evenly, so that each possible set of replicas gets equally many keys.

Source: grafana/dskit, ring/ring.go (findInstancesForKey, GetReplicationSetForOperation),
ring/replication_strategy.go and ring/partition_instance_ring.go.
"""

from collections import Counter
from collections.abc import Sequence
from functools import lru_cache
from math import comb
from typing import NamedTuple

from swimnomad.features.ring.settings import Request


class Zone(NamedTuple):
    """The number of entries in a zone, and the number of those that cannot be used."""

    listed: int
    failing: int


def failing_without_zones(request: Request, factor: int, listed: int, failing: int) -> float:
    """Return the fraction of the keys, or of the queries, that lack a quorum."""
    if request == "reads":
        return float(listed - failing < max(listed, factor) - factor // 2)
    replicas = min(listed, factor)
    too_few = range(min(factor // 2, replicas) + 1)
    sets = (comb(listed - failing, usable) * comb(failing, replicas - usable) for usable in too_few)
    return sum(sets) / comb(listed, replicas)


def failing_with_zones(request: Request, factor: int, zones: Sequence[Zone]) -> float:
    """Like `failing_without_zones`, for a ring that puts each replica into another zone."""
    zones = sorted(zone for zone in zones if zone.listed)
    if request == "reads":
        failed = sum(zone.failing > 0 for zone in zones)
        return float(not zones or failed > min(len(zones), factor) // 2)
    return _failing_keys(tuple(zones), min(len(zones), factor), factor // 2 + 1)


@lru_cache(maxsize=4096)
def _failing_keys(zones: tuple[Zone, ...], replicas: int, needed: int) -> float:
    """Return the probability that fewer than `needed` of a key's further replicas are usable."""
    if needed <= 0 or needed > replicas:
        return float(needed > 0)
    total, fraction = sum(zone.listed for zone in zones), 0.0
    for zone, count in Counter(zones).items():
        place = zones.index(zone)
        others = zones[:place] + zones[place + 1 :]
        if_usable = _failing_keys(others, replicas - 1, needed - 1)
        if_failing = _failing_keys(others, replicas - 1, needed)
        fraction += count * ((zone.listed - zone.failing) * if_usable + zone.failing * if_failing)
    return fraction / total

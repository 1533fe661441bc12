"""What an agent's metrics show about its gossip probes.

memberlist probes the members of a pool in turn, and shuffles them after each pass. So if an agent
has probed for long enough, and each probe got a direct ack, it has reached every member.

Source: memberlist v0.2.2, state.go, probe and probeNode.
"""

from __future__ import annotations

import math
from collections.abc import Sequence

from swimnomad.base.names import Value

METRICS_INTERVAL = 10.0
"""Seconds over which go-metrics aggregates."""


class ProbedPool(Value, frozen=True):
    """A gossip pool in which an agent probes."""

    probe_interval: float
    """Seconds from one probe to the next."""
    peers: int
    """Number of other members that are probed."""
    server_hosts: frozenset[str]
    """The IP addresses of the live servers."""

    @property
    def probes_to_reach_all(self) -> int:
        """Number of consecutive probes that contain a whole pass, wherever they start."""
        return 2 * self.peers - 1


class ProbeCounts(Value, frozen=True):
    """An agent's probes in one metrics interval. The counts are sums over all its pools."""

    start: float
    """The start of the interval in seconds, by the agent's own clock."""
    probes: int
    direct_acks: int
    pools: tuple[ProbedPool, ...]


def has_probed_all(intervals: Sequence[ProbeCounts], pool_index: int) -> bool:
    """Return whether consecutive intervals must contain a probe of every member of one pool."""
    if not intervals:
        return False
    seconds, pools = len(intervals) * METRICS_INTERVAL, intervals[-1].pools
    # The number of timer ticks in a period varies by one, and a starved agent skips some.
    others_max = sum(
        math.floor(seconds / pool.probe_interval) + 1
        for index, pool in enumerate(pools)
        if index != pool_index
    )
    counted = sum(interval.probes for interval in intervals) - others_max
    # The agent may have further pools, such as network segments, whose probes are counted too.
    possible = math.floor(seconds / pools[pool_index].probe_interval) - 1
    needed = max(interval.pools[pool_index].probes_to_reach_all for interval in intervals)
    return min(counted, possible) >= needed

"""Estimates how often packet loss alone disturbs an idle cluster.

The estimates err on the high side: every link counts as the worst one, and every packet has the
longest delay.
"""

import math
from collections.abc import Sequence
from functools import lru_cache

from swimnomad.base.fault_table import LOSSES_IN_A_ROW_MAX, RETRANSMISSION_TIMEOUT
from swimnomad.protocol.raft.config import HEARTBEATS_PER_TIMEOUT, RaftConfig, heartbeat_gap
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.sim.network import Link
from swimnomad.sim.streams import SYN_TIMEOUT

HANDSHAKE = (SYN_TIMEOUT, SYN_TIMEOUT)
ROUND_TRIP = (RETRANSMISSION_TIMEOUT, RETRANSMISSION_TIMEOUT)
"""The first retransmission timeout of each TCP segment in an exchange."""


class LossRisk:
    """The effects of loss on links whose one-way delay is at most `delay` seconds."""

    def __init__(self, links: Sequence[Link], delay: float, *, is_tcp: bool = False) -> None:
        self._delay = delay
        self._segments = 3 if is_tcp else 1
        """IP packets per gossip packet. Over TCP, a handshake comes first."""
        bursts = [link.burst for link in links if link.burst]
        self.loss = max([*(link.loss for link in links), *(burst.enter for burst in bursts)])
        """The probability that a packet starts a run of losses."""
        self._further = max([self.loss, *(1 - burst.leave for burst in bursts)])
        """The probability of each loss after the first."""

    @property
    def retry_rate(self) -> float:
        """The fraction of probes whose direct ping or its ack is lost."""
        return _any_lost(self.loss, 2 * self._segments)

    def suspicions(self, config: SwimConfig, members: int) -> float:
        """Return the probes per second that fail on one node of a pool."""
        if members < 2 or not config.probe_interval:
            return 0.0
        failure, window = self.retry_rate, config.probe_interval - config.probe_timeout
        if 4 * self._segments * self._delay < window:
            helpers = min(config.indirect_checks, members - 2)
            failure *= _any_lost(self._further, 4 * self._segments) ** helpers
        if config.stream_pings:
            failure *= _late(self._further, HANDSHAKE + ROUND_TRIP, window - 4 * self._delay)
        return failure / config.probe_interval

    def elections(self, config: RaftConfig, running: int, voters: int) -> float:
        """Return the elections per second in a region in which some of the voters are running."""
        followers = running - 1
        slack = heartbeat_gap(config.heartbeat_timeout) + 2 * self._delay
        silence = _late(self._further, ROUND_TRIP, config.leader_lease - slack)
        # The lease expires if this many followers are silent within one heartbeat timeout.
        needed = max(running - voters // 2, 1)
        overlap = min(HEARTBEATS_PER_TIMEOUT * silence, 1.0) ** (needed - 1)
        failure = math.comb(followers, needed) * silence * overlap
        if not config.pre_vote:  # Then a single follower's timeout deposes the leader.
            timeout = config.heartbeat_timeout - slack
            failure += followers * _late(self._further, ROUND_TRIP, timeout)
        return self._from_first_loss(failure) * HEARTBEATS_PER_TIMEOUT / config.heartbeat_timeout

    def missed_heartbeats(self, ttl: float, grace: float) -> float:
        """Return how often per second a Nomad client's forwarded heartbeat exceeds its grace."""
        failure = _late(self._further, ROUND_TRIP + ROUND_TRIP, grace - 4 * self._delay)
        return self._from_first_loss(failure) / ttl

    def _from_first_loss(self, failure: float) -> float:
        """Multiply a probability within a burst by the probability that a burst starts."""
        return failure * min(4 * self.loss / self._further, 1.0)


def _any_lost(loss: float, packets: int) -> float:
    return 1 - (1 - loss) ** packets


@lru_cache(maxsize=4096)
def _late(loss: float, timeouts: tuple[float, ...], seconds: float) -> float:
    """Return the probability that retransmissions delay a series of segments by over `seconds`."""
    if seconds < 0:
        return 1.0
    if not timeouts:
        return 0.0
    total = 0.0
    for losses in range(LOSSES_IN_A_ROW_MAX + 1):
        left = seconds - timeouts[0] * (2**losses - 1)
        if left < 0:
            return total + loss**losses
        total += loss**losses * (1 - loss) * _late(loss, timeouts[1:], left)
    return total

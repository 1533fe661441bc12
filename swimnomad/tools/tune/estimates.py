"""Closed forms for detection time, traffic and the rate of suspicions.

Detection and traffic are rough. They only decide which candidates are simulated, and
are never shown. `suspicion_rate` and `missed_refutation` are factors of the reported bound, so
they err on the high side.
"""

import math
from collections.abc import Iterator

from swimnomad.protocol.swim.broadcasts import retransmit_limit
from swimnomad.protocol.swim.suspicion import remaining_suspicion
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import LinkFields
from swimnomad.tools.tune.distributions import late_probability, slowest_latency
from swimnomad.tools.tune.targets import Targets
from swimnomad.tools.tune.timings import Timings

FIRST_PROBE_ROUNDS = 4.6
"""Probe intervals within which some member probes a crashed one, at p99: ln(100)."""
TYPICAL_PROBE_ROUNDS = 1.7
"""Probe intervals until the first probe of a crashed member has failed, at the median."""
PROMPT_FRACTION = 0.8
"""Fraction of the peers that confirm a crash within the shortest suspicion timeout."""
LAST_CONFIRMATION_PASSES = 1.7
"""Probe passes within which all peers confirm a crash."""
PROBE_BYTES = 96
"""Size of a ping and its ack. This and the next two sizes were measured in the simulator."""
STATE_BYTES = 400
STATE_BYTES_PER_MEMBER = 70
UNTAGGED_STATE_RATIO = 0.46
"""Size of a compressed push/pull state without tags, relative to one with tags."""
SEGMENTS = 6
"""Number of segments in a TCP fallback probe, which is assumed to fail if any is lost."""


class ClosedForms:
    """The closed forms for one cluster and network."""

    def __init__(self, targets: Targets) -> None:
        self._members = targets.members
        self._probe_bytes = PROBE_BYTES + ScenarioCluster(product=targets.product).added_probe_bytes
        product = targets.definition
        has_tags = product.has_nomad_core or bool(product.member_tags)
        self._state_ratio = 1.0 if has_tags else UNTAGGED_STATE_RATIO
        self._fixed = targets.values
        self._latency = slowest_latency(targets.network)
        self._hop = self._latency.quantile(0.9)
        self._udp_loss = max(_losses(targets, "udp"))
        self._tcp_loss = max(_losses(targets, "tcp"))
        self._transits = 1
        """One-way delays that it takes to deliver a packet."""
        if targets.definition.packets == "tcp":
            # A packet is dropped only if the handshake fails twice.
            self._udp_loss, self._transits = min((3 * self._tcp_loss) ** 2, 1.0), 3

    def round_trip(self) -> float:
        """Return the p99 round-trip time of the slowest link, in seconds."""
        return 2 * self._transits * self._latency.quantile(0.99)

    def spread(self, timings: Timings) -> float:
        """Return the seconds that gossip needs to reach all members."""
        rounds = math.log(self._members, 1 + max(timings.gossip_nodes, 1)) + 1
        return rounds * (timings.gossip_interval / 2 + self._transits * self._hop)

    def typical_detection(self, timings: Timings) -> float:
        """Return the median time for all members to detect a crash, in seconds."""
        probing = TYPICAL_PROBE_ROUNDS * timings.probe_interval
        return probing + timings.suspicion_least(self._members) + self.spread(timings)

    def detection(self, timings: Timings) -> float:
        """Return the p99 time for all members to detect a crash, in seconds."""
        rounds = min(FIRST_PROBE_ROUNDS, self._members) + 1
        shortest, longest, needed = self._suspicion(timings)
        # The last peers may confirm a whole pass later than the others.
        prompt = int(PROMPT_FRACTION * (self._members - 2))
        all_confirm = LAST_CONFIRMATION_PASSES * (self._members - 1) * timings.probe_interval
        unconfirmed = remaining_suspicion(min(prompt, needed), needed, 0.0, shortest, longest)
        suspicion = max(shortest, min(unconfirmed, all_confirm))
        return rounds * timings.probe_interval + suspicion + self.spread(timings)

    def _suspicion(self, timings: Timings) -> tuple[float, float, int]:
        """Return the shortest and longest suspicion timeout, and the confirmations between them."""
        shortest = timings.suspicion_least(self._members)
        needed = timings.suspicion_mult - 2 if timings.suspicion_mult <= self._members else 0
        return shortest, shortest * self._fixed["suspicion_max_timeout_mult"], max(needed, 0)

    def traffic(self, timings: Timings) -> float:
        """Return the idle traffic per member, in bytes per second."""
        state = STATE_BYTES + STATE_BYTES_PER_MEMBER * self._members
        period = timings.push_pull_period(self._members)
        return self._probe_bytes / timings.probe_interval + 2 * state * self._state_ratio / period

    def suspicion_rate(self, timings: Timings) -> float:
        """Return how many probes per second fail because of lost and late packets."""
        left = timings.probe_interval - timings.probe_timeout
        failure = self._exchange_failure(2, timings.probe_interval)
        if left > 0:
            helpers = min(self._fixed["indirect_checks"], self._members - 2)
            failure *= self._exchange_failure(4, left) ** helpers
            if self._fixed["stream_pings"]:
                late = late_probability(self._latency, 4, left)
                failure *= 1 - (1 - self._tcp_loss) ** SEGMENTS * (1 - late)
        return failure * self._members / timings.probe_interval

    def _exchange_failure(self, packets: int, limit: float) -> float:
        late = late_probability(self._latency, packets * self._transits, limit)
        return 1 - (1 - self._udp_loss) ** packets * (1 - late)

    def missed_refutation(self, timings: Timings) -> float:
        """Return the probability that gossip fails to bring a refutation to a given member."""
        peers = self._members - 1
        fanout = min(max(timings.gossip_nodes, 1), peers)
        rounds = retransmit_limit(timings.retransmit_mult, self._members) / fanout
        return float((1 - (1 - self._udp_loss) * fanout / peers) ** (rounds * peers))

    def refutation_time(self, timings: Timings) -> float:
        """Return the seconds in which a suspicion and then its refutation reach all members."""
        return 2 * self.spread(timings)


def no_push_pull(seconds: float, period: float) -> float:
    """Return the probability that a member neither starts nor receives a push/pull in this time."""
    return max(1 - seconds / period, 0.0) * math.exp(-seconds / period)


def _losses(targets: Targets, transport: str) -> Iterator[float]:
    """Yield the loss rate of each link, and the highest that a measurement cannot exclude."""
    network = targets.network
    links: list[LinkFields] = [one for one in network.links if one.transport in (transport, "both")]
    for fields in (network, *links):
        yield min(fields.loss + (fields.corrupt if transport == "udp" else 0.0), 1.0)
    if network.observed is not None:
        yield network.observed.loss_max or 0.0

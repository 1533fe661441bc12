"""Upper bounds on how long a pool takes to converge, computed from its settings.

After the last fault or repair, n members converge within the sum of:

    probing                  a peer must probe each silent member first
    suspicion maximum        the suspicion may run for its full length
    spread                   gossip carries the failure event to all nodes
    push/pull interval(n)    a state exchange repairs what gossip missed
    push/pull interval       a node that has just started delays its first exchange
    reconnect interval       a failed member must be contacted again

    spread = gossip_interval * ceil(log_{1+f} n + ln n / f + 3),  f = gossip_nodes

Every term is close to its worst case, so measured times are normally far lower.

A member that restarts at a new address can take much longer. A peer that has missed the failure
rejects the new address as a name conflict, and gets no help from the nodes that have accepted it.
That peer drops the former address by itself, within the sum of:

    2 * n * probe_interval     the member may be first in one probe pass and last in the next
    suspicion maximum          no other node confirms the suspicion
    gossip to the dead time    the dead entry is kept for this long
    n * probe_interval         the entry is removed only when a probe pass starts
"""

import math

from swimnomad.base.values import Value
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.pushpull import push_pull_interval
from swimnomad.protocol.swim.suspicion import suspicion_timeouts

PROBE_ROUNDS = 4
"""The rounds in which all peers together miss a member with probability e^-4."""
SPREAD_ROUNDS_EXTRA = 3
MEAN_WAITS = 8
"""The multiple of its mean after which the wait for a random repair counts as endless.

Serf picks the targets of its reconnects and push/pulls at random, so a round can miss the member
that needs one. All these rounds miss it with probability e^-8.
"""


class ConvergenceBound(Value, frozen=True):
    """The terms of the convergence bound, in seconds."""

    probing: float
    suspicion_max: float
    spread: float
    push_pull: float
    push_pull_delay: float
    reconnect: float
    address_change: float
    """The time until all nodes have dropped a member's former address. It is not in `total`."""

    @property
    def detection(self) -> float:
        """The part of the bound in which all nodes mark the silent members failed."""
        return self.probing + self.suspicion_max + self.spread

    @property
    def total(self) -> float:
        """The time in which members converge if none has changed its address."""
        return self.detection + self.push_pull + self.push_pull_delay + self.reconnect

    @property
    def patience(self) -> float:
        """The time after which a disagreement is permanent."""
        return self.total + (MEAN_WAITS - 1) * self.reconnect


def bound_of(config: SerfConfig, nodes: int, silent: int = 1) -> ConvergenceBound:
    """Return the bound for `nodes` members, of which `silent` have stopped answering at once."""
    swim = config.swim
    _, suspicion_max = suspicion_timeouts(swim, nodes)
    fanout = max(swim.gossip_nodes, 1)
    rounds = math.log(nodes, 1 + fanout) + math.log(nodes) / fanout + SPREAD_ROUNDS_EXTRA
    probe_pass = nodes * swim.probe_interval
    return ConvergenceBound(
        probing=_probing_time(swim, nodes, silent),
        suspicion_max=suspicion_max,
        spread=swim.gossip_interval * math.ceil(rounds),
        push_pull=push_pull_interval(swim.push_pull_interval, nodes),
        push_pull_delay=swim.push_pull_interval,
        reconnect=config.reconnect_interval,
        address_change=2 * probe_pass + suspicion_max + swim.gossip_to_the_dead_time + probe_pass,
    )


def _probing_time(swim: SwimConfig, nodes: int, silent: int) -> float:
    """Return the seconds in which the other members probe each of the silent ones.

    The fewer are left, the more rounds each of them needs. A lone node must probe every member
    itself, which takes at most two passes. Its rounds are also longer: the helpers that it asks are
    silent too, and each missing nack raises its local health score.
    """
    if silent <= 1:
        return PROBE_ROUNDS * swim.probe_interval
    rounds = (PROBE_ROUNDS + math.log(silent)) * (nodes - 1) / max(nodes - silent, 1)
    if swim.round_robin:
        rounds = min(rounds, 2 * nodes)
    worst_score = swim.awareness_max_multiplier - 1 if swim.lha_probe else 0
    silent_helpers = (silent - 1) / max(nodes - 2, silent - 1)
    return rounds * swim.probe_interval * (1 + worst_score * silent_helpers)

"""Upper bounds on how long a pool takes to converge, computed from its settings.

After the last fault or repair, n members converge within the sum of:

    probing                  a peer must probe each silent member first
    suspicion maximum        the suspicion may run for its full length
    spread                   gossip carries the failure event to all nodes
    push/pull interval(n)    a state exchange repairs what gossip missed
    push/pull interval       a node that has just started delays its first exchange
    reconnect interval       a failed member must be contacted again

    spread = gossip_interval * ceil(log_{1+f} n + ln n / f + 3),  f = gossip_nodes

Every term is close to its worst case, so measured times are normally far lower. A user's policy
adds the delay that it declares. If it declares none, the sum is no bound, and waits get a `margin`.

A member that restarts at a new address can take much longer. A peer that has missed the failure
rejects the new address as a name conflict, and gets no help from the nodes that have accepted it.
That peer drops the former address by itself, within the sum of:

    2 * n * probe_interval     the member may be first in one probe pass and last in the next
    suspicion maximum          no other node confirms the suspicion
    gossip to the dead time    the dead entry is kept for this long
    n * probe_interval         the entry is removed only when a probe pass starts
"""

import math
from collections.abc import Collection, Iterable

from msgspec import UnsetType

from swimnomad.base.values import Value
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import PolicyChoice, SwimConfig
from swimnomad.protocol.swim.pushpull import push_pull_interval
from swimnomad.protocol.swim.suspicion import suspicion_timeouts
lazy from swimnomad.protocol.swim.policy_calls import extra_delay, overridden

PROBE_ROUNDS = 4
"""The rounds in which all peers together miss a member with probability e^-4."""
SPREAD_ROUNDS_EXTRA = 3
MEAN_WAITS = 8
"""The multiple of its mean after which the wait for a random repair counts as endless.

Serf picks the targets of its reconnects and push/pulls at random, so a round can miss the member
that needs one. All these rounds miss it with probability e^-8.
"""


UNKNOWN_DELAY = 600.0
"""The seconds by which a run waits longer for a policy that does not declare its delay."""
SUSPECTING_POLICY = "a policy that suspects members without a probe"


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
    policy: float = 0.0
    """The longest delay that a policy declares."""
    margin: float = 0.0
    """`UNKNOWN_DELAY` if a policy declares none. Add it to a wait for what must happen."""

    @property
    def detection(self) -> float:
        """The part of the bound in which all nodes mark the silent members failed."""
        return self.probing + self.suspicion_max + self.spread + self.policy

    @property
    def total(self) -> float:
        """The time in which members converge if none has changed its address."""
        return self.detection + self.push_pull + self.push_pull_delay + self.reconnect

    @property
    def patience(self) -> float:
        """The time after which a disagreement is permanent."""
        return self.total + (MEAN_WAITS - 1) * self.reconnect + self.margin


def bound_of(
    config: SerfConfig, nodes: int, silent: int = 1, policies: Collection[PolicyChoice] = ()
) -> ConvergenceBound:
    """Return the bound for `nodes` members, of which `silent` have stopped answering at once.

    `policies` are those of other nodes, besides any in `config`.
    """
    swim = config.swim
    delays = [
        extra_delay(one, nodes, swim.probe_interval) for one in (swim.policy, *policies) if one
    ]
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
        policy=max(filter(None, delays), default=0.0),
        margin=UNKNOWN_DELAY if None in delays else 0.0,
    )


def policy_disturbance(policies: Iterable[PolicyChoice | UnsetType]) -> str:
    """Return why some policies can disturb a pool at rest; empty if they cannot."""
    can_suspect = any("new_suspects" in overridden(one) for one in policies if one)
    return SUSPECTING_POLICY if can_suspect else ""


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

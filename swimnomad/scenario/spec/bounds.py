"""Upper bounds on how long a cluster takes to converge, computed from its profile.

After the last fault or repair, n members converge within the sum of:

    probe_rounds * probe_interval    a peer must probe the silent member first
    suspicion maximum                the suspicion may run for its full length
    spread                           gossip carries the failure event to all nodes
    push/pull interval(n)            a state exchange repairs what gossip missed
    push/pull interval               a node that has just started delays its first exchange
    reconnect interval               a failed member must be contacted again

    suspicion maximum  = max_timeout_mult * suspicion_mult * max(1, log10 n) * probe_interval
    spread             = gossip_interval * ceil(log_{1+f} n + ln n / f + 3),  f = gossip_nodes
    push/pull(n)       = push_pull_interval * (ceil(log2 n - 5) + 1) for n > 32

Every term is close to its worst case, so measured times are normally far lower. The first term
assumes 4 probe rounds, which miss a member with probability e^-4, and a local health score of 0:
the bound applies once the links are healthy again.

A member that restarts at a new address can take much longer. A peer that has missed the failure
rejects the new address as a name conflict, and gets no help from the nodes that have accepted it.
That peer drops the former address by itself, within the sum of:

    2 * n * probe_interval           the member may be first in one probe pass and last in the next
    suspicion maximum                no other node confirms the suspicion
    gossip to the dead time          the dead entry is kept for this long
    n * probe_interval               the entry is removed only when a probe pass starts

Raft's peer set follows gossip. The leader reconciles a server as soon as gossip announces it, all
servers every 60 s, and, with Autopilot's cleanup, failed servers every 10 s. The peers of a region
therefore match gossip within the sum of:

    the bound above                    the leader must learn of the change
    heartbeat timeout and election     there must be a leader
    Autopilot's interval               failed servers are forced out
    spread + push/pull interval(n)     that, too, is gossiped
    sweep interval                     a sweep finds what an announcement missed

An election is allowed four rounds; about one round in ten has no winner.

Source: memberlist util.go (suspicionTimeout, pushPullScale); nomad leader.go, autopilot.go.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from types import MappingProxyType
from typing import Any

from swimnomad.base.names import Value
from swimnomad.nomad.timings import AUTOPILOT_INTERVAL, SWEEP_INTERVAL, TICK_INTERVAL
from swimnomad.protocol.gossip_settings import gossip_settings, serf_settings
from swimnomad.protocol.raft.config import timings
from swimnomad.protocol.serf.config import SerfConfig

PROBE_ROUNDS = 4
SPREAD_ROUNDS_EXTRA = 3
ELECTION_ROUNDS = 4
PUSH_PULL_SCALE_THRESHOLD = 32
RECONNECT_ROUNDS = 8
"""Number of Serf reconnect rounds after which an invariant treats a disagreement as permanent.

The convergence bound allows one round. But Serf picks reconnect targets at random, so a round skips
a given failed member with probability 1/e, and attempts on dead members are wasted. All 8 rounds
miss with probability e^-8, in the few runs that need a reconnect.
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
        """The part of the bound in which all nodes mark a silent member failed."""
        return self.probing + self.suspicion_max + self.spread

    @property
    def total(self) -> float:
        """The time in which members converge if none has changed its address."""
        return self.detection + self.push_pull + self.push_pull_delay + self.reconnect

    @property
    def patience(self) -> float:
        """The time after which a disagreement is permanent."""
        return self.total + (RECONNECT_ROUNDS - 1) * self.reconnect


def convergence_bound(
    nodes: int,
    profile: str,
    scale: float = 1.0,
    overrides: Mapping[str, object] = MappingProxyType({}),
) -> ConvergenceBound:
    """Return the convergence bound for a cluster of `nodes` members.

    Raises:
        UsageError: If the profile is unknown or the scale is not positive.
    """
    swim = gossip_settings(profile, scale, overrides)
    return bound_of(serf_settings(overrides, SerfConfig(swim=swim)), nodes)


def bound_of(config: SerfConfig, nodes: int) -> ConvergenceBound:
    """Return the convergence bound for `nodes` members with this configuration."""
    swim, reconnect = config.swim, config.reconnect_interval
    suspicion_min = swim.suspicion_mult * max(1.0, math.log10(max(nodes, 1))) * swim.probe_interval
    fanout = max(swim.gossip_nodes, 1)
    rounds = math.log(nodes, 1 + fanout) + math.log(nodes) / fanout + SPREAD_ROUNDS_EXTRA
    suspicion_max = swim.suspicion_max_timeout_mult * suspicion_min
    probe_pass = nodes * swim.probe_interval
    return ConvergenceBound(
        probing=PROBE_ROUNDS * swim.probe_interval,
        suspicion_max=suspicion_max,
        spread=swim.gossip_interval * math.ceil(rounds),
        push_pull=swim.push_pull_interval * push_pull_scale(nodes),
        push_pull_delay=swim.push_pull_interval,
        reconnect=reconnect,
        address_change=2 * probe_pass + suspicion_max + swim.gossip_to_the_dead_time + probe_pass,
    )


def election_bound(multiplier: float = 1.0) -> float:
    """Return the maximum time in seconds for a connected majority to elect a leader."""
    raft = timings(multiplier)
    return 2 * raft["heartbeat_timeout"] + ELECTION_ROUNDS * 2 * raft["election_timeout"]


def peers_bound(gossip: ConvergenceBound, multiplier: float = 1.0) -> float:
    """Return the maximum time in seconds for Raft's peer set to match gossip."""
    forced_out = AUTOPILOT_INTERVAL + gossip.spread + gossip.push_pull
    return gossip.total + election_bound(multiplier) + forced_out + SWEEP_INTERVAL


def push_pull_scale(nodes: int) -> int:
    """Return the push/pull interval's multiplier: 1 up to 32 members, 2 up to 64, and so on."""
    if nodes <= PUSH_PULL_SCALE_THRESHOLD:
        return 1
    return math.ceil(math.log2(nodes) - math.log2(PUSH_PULL_SCALE_THRESHOLD)) + 1


def heartbeat_bounds(settings: Mapping[str, Any], clients: int) -> tuple[float, float]:
    """Return the seconds until a silent Nomad client is down: usually, and with a new leader."""
    ttl = max(settings["min_heartbeat_ttl"], clients / settings["max_heartbeats_per_second"])
    usual = 2 * ttl + settings["heartbeat_grace"] + TICK_INTERVAL
    waits = max(usual, settings["failover_heartbeat_ttl"])
    return usual, election_bound(settings["raft_multiplier"]) + waits + usual

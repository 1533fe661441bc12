"""Skips the time in which nothing can change.

Once the gossip is at rest, or its next unrest is not due yet, the hosts withhold their periodic
timers; see `rest.py`. The schedule is then nearly empty, so time passes at no cost. The jump ends
when that unrest is due, or as soon as anything happens to any host. Each core then catches up on
its timers, in their original phase.

Raft servers take longer to settle, so they join a jump later; see `LateSleepers`. They and Nomad's
clients have their clocks stopped, so their cores know nothing of skipping.

The end of a jump need not be known in advance. A run therefore does not depend on its checks, or
on how a caller divides its waits.

On a lossy network, a jump omits the rare suspicions and elections that loss would have caused.
Their expected number in the whole run stays below `MISSED_MAX`.
"""

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Any, Protocol

from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.timers import GossipTick
from swimnomad.sim.cores import serf_node
from swimnomad.sim.gossip_rest import SLOW_LINKS, GossipPart
from swimnomad.sim.host import Host
from swimnomad.sim.idle_traffic import IdleLoad, Increment, between_zones, idle_traffic
from swimnomad.sim.loss_risk import LossRisk
from swimnomad.sim.network import Link
from swimnomad.sim.rest import Calm, Part
from swimnomad.sim.schedule import Jump
from swimnomad.sim.tcp_packets import TcpPackets
from swimnomad.sim.world import World

NODES_PER_CHECK = 100
"""Comparing views takes quadratic time, so it needs one quiet check for this many nodes."""
FIRST_CHECK_DELAY = 0.0123
"""Seconds until the first check after a jump. At a round time, rounding would decide whether it
comes before or after a step, and a saved `Cluster` might not repeat its run."""
DRAIN_DELAYS = 8
"""One-way delays within which a probe or push/pull finishes, even with a TCP handshake."""
MISSED_MAX = 0.01

RAFT = "the Raft servers were never idle for long enough; only gossip was skipped"
LOSSY = "packet loss is too likely to cause a suspicion or an election"
LIMITED = "the network has an MTU or a bandwidth limit"
SLOW = "the network can delay a probe past its timeout"
NO_PROBES = "a node has probing turned off"
POLICY = "a node has a policy, which must see every probe"
FAULT = "a fault was active"
NO_MEMBERS = "no node ran swimnomad's gossip"
BUSY = "the cluster was never quiet for long enough"
UNSETTLED = "the nodes' member lists or keys did not agree"


class LateSleepers(Protocol):
    """Processes that can be frozen only some time after gossip, such as Raft servers."""

    frozen: list[Any]
    """What is frozen now."""

    def observe(self) -> None:
        """Note any change since the last call."""

    def idle_until(self) -> float:
        """Return the time until which nothing changes."""

    def freeze(self) -> None: ...

    def thaw(self) -> None: ...

    def disturbance_rate(self, risk: LossRisk) -> float:
        """Return how often per second packet loss would disturb them."""


class IdleSkipper:
    """Watches a world whose links are set up, and skips its idle time from now on.

    `tcp` carries the packets of the nodes that do not use UDP, and `servers` are those with Raft.
    `planned` is the length of the run in seconds, as far as it is known. `loads` are what the
    nodes' application sends all the time.

    Attributes:
        jumps: The number of jumps so far.
        refused_rate: The suspicions and elections per second that last ruled out a jump, or 0.
    """

    def __init__(
        self,
        world: World,
        gossip: GossipPart,
        tcp: TcpPackets | None = None,
        servers: LateSleepers | None = None,
        planned: float = 0.0,
        loads: Sequence[IdleLoad] = (),
    ) -> None:
        self.jumps = 0
        self._loads = loads
        self._is_gossip_busy = any(load.replaces_packets for load in loads)
        self._tcp = tcp
        self._world, self._gossip = world, gossip
        self._skipped = 0.0
        self._obstacles: Counter[str] = Counter()
        self._servers = servers
        self._quiet_checks = self._wakes = 0
        self._traffic: list[Increment] = []
        """The traffic of the current jump."""
        self._start = self._counted_until = 0.0
        self.is_skipping = False
        """Whether a jump is in progress, and includes any Raft servers."""
        links = [world.network.default_link, *world.links]
        self._delay = world.longest_delay
        self._risk = LossRisk(links, self._delay, is_tcp=world.network.send_over_tcp is not None)
        self._planned = planned
        self._missed = self._rate = self._jumped_at = self.refused_rate = 0.0
        if obstacle := link_obstacle(links):
            self._obstacles[obstacle] += 1
        else:
            world.schedule.at(world.now + FIRST_CHECK_DELAY, self._check_idle, 0)

    @property
    def skipped(self) -> float:
        """Seconds skipped so far."""
        return self._skipped + (self._world.now - self._start if self.is_skipping else 0.0)

    @property
    def missed(self) -> float:
        """The expected number of suspicions and elections that the jumps so far have omitted."""
        return self._missed + self._rate * (self._world.now - self._jumped_at)

    @property
    def obstacle(self) -> str:
        """What has most often prevented skipping, if no time was skipped."""
        if self._obstacles[LOSSY]:
            return LOSSY
        if self.jumps:
            return RAFT
        return next(iter(self._obstacles.most_common(1)), (BUSY,))[0]

    def count_traffic(self) -> None:
        """Add the traffic of the current jump so far to the hosts' counters."""
        before, self._counted_until = self._counted_until, self._world.now
        for increment in self._traffic:
            traffic, name = increment.host.traffic, increment.counter
            added = increment.total(self._world.now) - increment.total(before)
            setattr(traffic, name, getattr(traffic, name) + added)

    def wake(self) -> None:
        """End the current jump, if there is one."""
        if (jump := self._world.jump) is None:
            return
        self.count_traffic()
        self._skipped, self.is_skipping, self._traffic = self.skipped, False, []
        self._missed, self._rate = self.missed, 0.0
        self._wakes += 1
        self._set_jump(None)
        if self._servers is not None:
            self._servers.thaw()
        for host in self._world.hosts.values():
            host.catch_up()
        for load in self._loads:
            load.thaw()
        for poll in jump.polls:
            self._world.schedule.at(self._world.now, poll)
        self._world.schedule.at(self._world.now + FIRST_CHECK_DELAY, self._check_idle, self._wakes)

    def _check_idle(self, wakes: int) -> None:
        """Start skipping if possible, or else check again after a probe interval."""
        if wakes != self._wakes:
            return
        world, servers = self._world, self._servers
        interval = 1.0 if world.jump else self._try_jump()
        if servers is not None:
            servers.observe()
        end = 0.0 if not world.jump else servers.idle_until() if servers else math.inf
        if end <= world.now:
            world.schedule.at(world.now + interval, self._check_idle, wakes)
            return
        if servers is not None:
            servers.freeze()
        self._start, self.is_skipping = world.now, True
        self._wake_at(end)

    def _try_jump(self) -> float:
        """Withhold the gossip timers if the nodes are idle; return their probe interval."""
        world = self._world
        nodes = {host: serf_node(host.core) for host in world.hosts.values() if host.is_running}
        interval = max((node.swim.config.probe_interval for node in nodes.values()), default=0) or 1
        if obstacle := self._find_obstacle(nodes):
            for load in self._loads:
                load.interrupt()
        else:
            obstacle = max((load.obstacle(nodes) for load in self._loads), default="")
        self._quiet_checks = 0 if obstacle else self._quiet_checks + 1
        if self._quiet_checks > len(nodes) // NODES_PER_CHECK:
            self._quiet_checks = 0
            end = self._next_unrest(interval)
            rate = self._disturbance_rate(nodes)
            allowed = (MISSED_MAX - self._missed) / rate - interval if rate else math.inf
            if rate * self._planned >= MISSED_MAX or allowed <= interval:
                obstacle, self.refused_rate = LOSSY, rate
            elif end > world.now + interval:
                self._rate, self._jumped_at = rate, world.now
                self._jump(nodes, min(end, world.now + allowed))
            else:
                obstacle = UNSETTLED
        if obstacle:
            self._obstacles[obstacle] += 1
        return interval

    def _next_unrest(self, interval: float) -> float:
        """Return the time until which the member lists cannot change."""
        parts = (load for load in self._loads if isinstance(load, Part))
        unrest = chain(self._gossip.unsettled(Calm()), *(part.unrest(Calm()) for part in parts))
        # A tick that is due during a jump would be skipped, so the jump must end before it.
        return min((one.due for one in unrest), default=math.inf) - interval

    def _disturbance_rate(self, nodes: Mapping[Host, SerfNode]) -> float:
        """Return the suspicions and elections per second that packet loss causes."""
        risk = self._risk
        if not risk.loss:
            return 0.0
        rate = sum(risk.suspicions(one.swim.config, one.swim.live_count) for one in nodes.values())
        return rate + (self._servers.disturbance_rate(risk) if self._servers else 0.0)

    def _find_obstacle(self, nodes: Mapping[Host, SerfNode]) -> str:
        """Return what rules out a jump, without comparing the nodes; empty if nothing does."""
        if not nodes and any(host.runs_app for host in self._world.hosts.values()):
            return NO_MEMBERS
        if not all(node.swim.config.probe_interval for node in nodes.values()):
            return NO_PROBES
        if any(node.swim.config.policy for node in nodes.values()):
            return POLICY
        if self._gossip.disturbance() == SLOW_LINKS:
            return SLOW
        if self._tcp is not None and not self._tcp.is_reliable(self._delay):
            return SLOW
        if any(host.has_fault for host in nodes):
            return FAULT
        if self._world.has_requests and self._world.has_requests():
            return BUSY
        ticks = (host.due(GossipTick()) for host in nodes)
        is_resting = self._is_gossip_busy or all(due == math.inf for due in ticks)
        is_probing = any(node.swim.is_probe_overdue for node in nodes.values())
        return BUSY if not is_resting or is_probing or any(self._gossip.busy(Calm())) else ""

    def _jump(self, nodes: Mapping[Host, SerfNode], end: float) -> None:
        world = self._world
        self.jumps += 1
        # TCP retransmits a lost ping itself.
        retry_rate = 0.0 if world.network.send_over_tcp else self._risk.retry_rate
        traffic = [
            one
            for one in idle_traffic(nodes, retry_rate)
            if not (self._is_gossip_busy and one.counter.startswith("datagram"))
        ]
        traffic += [one for load in self._loads for one in load.freeze(nodes)]
        zones = {host: world.network.zone_of(host) for host in nodes}
        self._traffic = [one for one in (*traffic, *between_zones(traffic, zones)) if one.amount]
        self._counted_until = world.now
        self._set_jump(Jump(world.now + DRAIN_DELAYS * self._delay, self.wake, []))
        # The traffic must be computed again when the tables have shrunk.
        times = (host.world_time(_next_compaction(node)) for host, node in nodes.items())
        self._wake_at(min(end, max((one for one in times if world.now < one < end), default=end)))

    def _wake_at(self, time: float) -> None:
        if time < math.inf:
            self._world.schedule.at(time, self._end_jump, self.jumps)

    def _set_jump(self, jump: Jump | None) -> None:
        self._world.jump = jump
        for host in self._world.hosts.values():
            host.jump = jump

    def _end_jump(self, number: int) -> None:
        if number == self.jumps:
            self.wake()


def _next_compaction(node: SerfNode) -> float:
    """Return the local time by which the node has dropped a dead member's entry, or infinity.

    Its push/pulls are smaller from then on.
    """
    swim, config = node.swim, node.swim.config
    if swim.live_count == len(swim.table):
        return math.inf
    died = min(entry.state_change for entry in swim.table if not entry.is_live)
    return died + config.gossip_to_the_dead_time + len(swim.table) * config.probe_interval


def link_obstacle(links: Sequence[Link]) -> str:
    """Return why no time can be skipped on these links, whatever the nodes do; or else nothing."""
    return LIMITED if any(link.mtu or link.bandwidth for link in links) else ""

"""Skips the time in which nothing can change.

Once the cluster is idle, its hosts withhold their periodic timers. The schedule is then nearly
empty, so time passes at no cost. The jump ends when a member is due to be reaped, or as soon as
anything happens to any host. Each core then catches up on its timers, in their original phase.

The end of a jump need not be known in advance. A run therefore does not depend on its checks, or
on how a caller divides its waits.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Mapping
from statistics import fmean
from typing import NamedTuple

from swimnomad.base.faults import Latency
from swimnomad.protocol.serf.idle import is_quiet, is_settled, next_reap, stream_rates
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.sim.cores import serf_node
from swimnomad.sim.host import Host
from swimnomad.sim.schedule import Jump
from swimnomad.sim.tcp_packets import TcpPackets
from swimnomad.sim.world import World

QUIET_PROBES = 50
"""Probes for which a cluster must be quiet before a jump. Its traffic is measured meanwhile."""
PACKETS_PER_PROBE_MAX = 2.1
"""A ping and an ack, with a margin for those in flight. More packets than that were gossip."""
FIRST_LOOK = 0.0123
"""Seconds until the first look after a jump. At a round time, rounding would decide whether a look
comes before or after a step, and a saved `Simulation` might not repeat its run."""
DRAIN_DELAYS = 8
"""One-way delays within which a probe or push/pull finishes, even with a TCP handshake."""
SIGMAS, TAIL = 7.0, 1e-12
"""The point beyond which an unbounded delay distribution is ignored, in both forms."""

RAFT = "Raft servers never stop sending heartbeats"
LOSSY = "the network can lose packets"
LIMITED = "the network has an MTU or a bandwidth limit"
SLOW = "the network can delay a probe past its timeout"
FAULT = "a fault was active"
BUSY = "the cluster was never quiet for long enough"
UNSETTLED = "the nodes' member lists or keys did not agree"


class _Rates(NamedTuple):
    """What an idle host sends per second. The fields are those of `Traffic`."""

    datagrams_sent: float
    datagram_bytes_sent: float
    streams_opened: float
    stream_bytes_sent: float


class IdleSkipper:
    """Watches a world whose links are set up, and skips its idle time from now on.

    `tcp` carries the packets of the nodes that do not use UDP.

    Attributes:
        jumps: The number of jumps so far.
    """

    def __init__(self, world: World, tcp: TcpPackets | None = None) -> None:
        self.jumps = 0
        self._tcp = tcp
        self._world = world
        self._skipped = 0.0
        self._obstacles: Counter[str] = Counter()
        self._quiet_since = math.inf
        self._sent_before: dict[Host, tuple[int, int, int]] = {}
        """Each host's datagrams, datagram bytes and stream bytes at `_quiet_since`."""
        self._rates: dict[Host, _Rates] = {}
        """The hosts of the current jump."""
        self._start = self._counted_until = 0.0
        links = [world.network.default_link, *world.links]
        self._delay = max(_longest_delay(link.latency) for link in links)
        if any(link.loss or link.burst for link in links):
            self._obstacles[LOSSY] += 1
        elif any(link.mtu or link.bandwidth for link in links):
            self._obstacles[LIMITED] += 1
        else:
            world.schedule.at(world.now + FIRST_LOOK, self._look)

    @property
    def is_skipping(self) -> bool:
        """Whether a jump is in progress."""
        return self._world.jump is not None

    @property
    def skipped(self) -> float:
        """Seconds skipped so far."""
        return self._skipped + (self._world.now - self._start if self.is_skipping else 0.0)

    @property
    def obstacle(self) -> str:
        """What has prevented a jump most often."""
        return next(iter(self._obstacles.most_common(1)), (BUSY,))[0]

    def count_traffic(self) -> None:
        """Add the extrapolated traffic of the current jump so far to the hosts' counters."""
        before, now = self._counted_until - self._start, self._world.now - self._start
        self._counted_until = self._world.now
        for host, rates in self._rates.items():
            for name, rate in zip(rates._fields, rates, strict=True):
                # Round the totals, so that they do not depend on how often they are read.
                added = round(rate * now) - round(rate * before)
                setattr(host.traffic, name, getattr(host.traffic, name) + added)

    def wake(self) -> None:
        """End the current jump, if there is one."""
        if (jump := self._world.jump) is None:
            return
        self.count_traffic()
        self._skipped = self.skipped
        hosts, self._rates = self._rates, {}
        self._set_jump(None)
        for host in hosts:
            host.catch_up()
        for poll in jump.polls:
            self._world.schedule.at(self._world.now, poll)
        self._world.schedule.at(self._world.now + FIRST_LOOK, self._look)

    def _look(self) -> None:
        """Start a jump if possible, or else look again after a probe interval."""
        world = self._world
        nodes = {host: serf_node(host.core) for host in world.hosts.values() if host.is_running}
        interval = max((node.swim.config.probe_interval for node in nodes.values()), default=0) or 1
        if obstacle := self._find_obstacle(nodes):
            self._quiet_since = math.inf
        elif self._quiet_since == math.inf:
            self._quiet_since = world.now
            self._sent_before = {host: _sent(host) for host in nodes}
        elif self._has_observed(nodes, interval):
            rates, self._quiet_since = self._measure(nodes), math.inf
            end = min(host.world_time(next_reap(node)) for host, node in nodes.items())
            if rates and end > world.now + interval:
                if is_settled({host.address: node for host, node in nodes.items()}):
                    self._jump(rates, end)
                    return
                obstacle = UNSETTLED
        if obstacle:
            self._obstacles[obstacle] += 1
        world.schedule.at(world.now + interval, self._look)

    def _find_obstacle(self, nodes: Mapping[Host, SerfNode]) -> str:
        """Return what rules out a jump, without comparing the nodes; empty if nothing does."""
        if any(host.companions for host in nodes):
            return RAFT
        # Over TCP, each packet takes a handshake first.
        round_trip = self._delay * (2 if self._world.network.send_over_tcp is None else 6)
        configs = (node.swim.config for node in nodes.values())
        if any(round_trip >= min(one.probe_timeout, one.probe_interval) for one in configs):
            return SLOW
        if self._tcp is not None and not self._tcp.is_reliable(self._delay):
            return SLOW
        if any(host.has_fault for host in nodes):
            return FAULT
        return "" if all(map(is_quiet, nodes.values())) else BUSY

    def _has_observed(self, nodes: Mapping[Host, SerfNode], interval: float) -> bool:
        """Return whether the cluster has been quiet for long enough to measure its traffic."""
        rounds = round((self._world.now - self._quiet_since) / interval)
        # Comparing views takes quadratic time, so a large cluster does it less often.
        if rounds * len(nodes) < QUIET_PROBES or rounds * QUIET_PROBES < len(nodes):
            return False
        has_streams = any(any(stream_rates(node)) for node in nodes.values())
        return not has_streams or any(self._sent_since(host)[2] for host in nodes)

    def _sent_since(self, host: Host) -> list[int]:
        before = self._sent_before.get(host, (0, 0, 0))
        return [now - then for now, then in zip(_sent(host), before, strict=True)]

    def _measure(self, nodes: Mapping[Host, SerfNode]) -> dict[Host, _Rates]:
        """Return each host's traffic while idle; empty if there was gossip between two looks."""
        seconds = self._world.now - self._quiet_since
        datagrams, size, _ = map(sum, zip(*map(self._sent_since, nodes), strict=True))
        probes = {
            host: seconds / node.swim.config.probe_interval if node.swim.live_count > 1 else 0.0
            for host, node in nodes.items()
        }
        total = sum(probes.values())
        if datagrams > PACKETS_PER_PROBE_MAX * total:
            return {}
        # Push/pulls are too rare to count in a few seconds, but one is enough to know their size.
        states = [
            node.swim.state_bytes for host, node in nodes.items() if self._sent_since(host)[2]
        ]
        state = fmean(states or [0])
        rates = {}
        for host, node in nodes.items():
            exchanges, reconnects = stream_rates(node)
            part = probes[host] / (total * seconds or 1.0)
            sent = state * (2 * exchanges + reconnects)  # A node answers as often as it asks.
            rates[host] = _Rates(datagrams * part, size * part, exchanges + reconnects, sent)
        return rates

    def _jump(self, rates: dict[Host, _Rates], end: float) -> None:
        world = self._world
        self.jumps += 1
        self._rates = rates
        self._start = self._counted_until = world.now
        self._set_jump(Jump(world.now + DRAIN_DELAYS * self._delay, self.wake, []))
        if end < math.inf:
            world.schedule.at(end, self._end_jump, self.jumps)

    def _set_jump(self, jump: Jump | None) -> None:
        self._world.jump = jump
        for host in self._world.hosts.values():
            host.jump = jump

    def _end_jump(self, number: int) -> None:
        if number == self.jumps:
            self.wake()


def _sent(host: Host) -> tuple[int, int, int]:
    traffic = host.traffic
    return traffic.datagrams_sent, traffic.datagram_bytes_sent, traffic.stream_bytes_sent


def _longest_delay(latency: Latency) -> float:
    """Return the delay in seconds that at most a fraction `TAIL` of packets exceeds."""
    match latency.kind:
        case "normal":
            return latency.a + SIGMAS * latency.b
        case "lognormal":
            return latency.a * math.exp(SIGMAS * latency.b)
        case "pareto":
            return latency.a * math.pow(TAIL, -1 / latency.b)
        case _:
            return max(latency.a, latency.b, *latency.values)

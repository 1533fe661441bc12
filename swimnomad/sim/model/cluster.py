"""A modelled cluster, which starts converged and advances in ticks.

The exact simulator runs one event at a time through the real protocol core. The model applies the
same rules to all events of a tick at once, using arrays. Events keep their exact times, so ticks
can be long: a quarter of the shortest interval, or the whole interval while the cluster is idle.
Timeouts and limits come from the formulas in `swim`; nothing is fitted to measurements.

`docs/explanation/scale.md` lists what is not modelled and compares it with the exact simulator.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from swimnomad.errors import UsageError
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.sim.model.arrays import Ints
from swimnomad.sim.model.broadcasts import Broadcasts
from swimnomad.sim.model.claims import Claims
from swimnomad.sim.model.gossip import Dissemination
from swimnomad.sim.model.limits import MEMBERS_MAX, MEMBERS_MIN, check_settings
from swimnomad.sim.model.members import MessageSizes, Population
from swimnomad.sim.model.network import LOCAL_LINK, ModelLink, ModelNetwork, Topology
from swimnomad.sim.model.probes import Probes
from swimnomad.sim.model.pushpull import PushPulls
from swimnomad.sim.model.views import Views
from swimnomad.sim.tcp_packets import TcpSettings

ROUNDING = 1e-9
TICKS_PER_INTERVAL = 4
TICKS_PER_RELEASE = 16
"""Ticks between scans for rows that can be freed."""


class ModelCluster:
    """One deterministic run of the model.

    Args:
        count: Number of members.
        config: Gossip settings for all members.
        seed: Random seed.
        paths: A single link or a regional topology; defaults to an idle LAN.
        sizes: Message sizes, or None for the defaults.
        reconnect_interval: Serf's reconnect interval in seconds; 0 disables reconnecting.
        tcp: The transport settings if probes and gossip use TCP; None for UDP.

    Raises:
        UsageError: If the size or a setting is out of range.
    """

    def __init__(
        self,
        count: int,
        config: SwimConfig,
        seed: int,
        *,
        paths: Topology | ModelLink | None = None,
        sizes: MessageSizes | None = None,
        reconnect_interval: float = 0.0,
        tcp: TcpSettings | None = None,
    ) -> None:
        if not MEMBERS_MIN <= count <= MEMBERS_MAX:
            raise UsageError(f"expected {MEMBERS_MIN} to {MEMBERS_MAX} members, got {count}")
        check_settings(config, count)
        self.now = 0.0
        rng = np.random.Generator(np.random.SFC64(seed))  # numpy's fastest generator
        self.network = ModelNetwork(paths or LOCAL_LINK, rng, tcp)
        members = Population(count, config, sizes or MessageSizes(), self.network, rng)
        self.members = members
        self.views = views = Views(members)
        broadcasts = Broadcasts(members, views)
        self.claims = claims = Claims(members, views, broadcasts)
        self._gossip = Dissemination(members, views, broadcasts, claims)
        self._probes = Probes(members, views, claims, self._gossip)
        self._push_pulls = PushPulls(members, views, claims, reconnect_interval)
        intervals = config.gossip_interval, config.probe_interval, config.push_pull_interval
        self._interval = min(filter(None, (*intervals, reconnect_interval)), default=1.0)
        self._ticks = 0

    @property
    def tick(self) -> float:
        """The length of the next tick in seconds, shorter while gossip is active or imminent."""
        if self._probes.is_calm(self.now + self._interval):
            return self._interval
        return self._interval / TICKS_PER_INTERVAL

    def run_until(self, time: float, limit: float | None = None) -> None:
        """Advance the model to `time`.

        Args:
            time: The time to reach.
            limit: A later time up to which the last tick may continue. A shortened tick changes the
                run, so a caller that only reads the cluster passes the time of its next change.

        Raises:
            TooManySubjects: If too many members are suspect or dead for the run to continue.
        """
        limit = time if limit is None else limit
        while self.now < min(time, limit):
            start, end = self.now, round(self.now + self.tick, 9)
            if end > limit - ROUNDING:
                end = limit
            self.network.faults = [one for one in self.network.faults if one.until > start]
            self._probes.tick(start, end)
            self._push_pulls.tick(start, end)
            self._gossip.tick(start, end)
            self._ticks += 1
            if self._ticks % TICKS_PER_RELEASE == 0:
                self.claims.release_settled()
            self.now = end

    def kill(self, members: Ints | Sequence[int]) -> None:
        """Kill members permanently."""
        self.members.is_running[members] = self.members.is_paused[members] = False

    def pause(self, members: Ints | Sequence[int]) -> None:
        """Pause running members, deferring their timers and queueing their input."""
        self.members.is_paused[members] |= self.members.is_running[members]
        self.members.is_running[members] = False

    def resume(self, members: Ints | Sequence[int]) -> None:
        """Resume paused members."""
        resumed = np.asarray(members)[self.members.is_paused[members]]
        self.members.is_running[resumed], self.members.is_paused[resumed] = True, False
        self.claims.resume(self.now)
        self._probes.resume(resumed, self.now)
        self._push_pulls.resume(resumed, self.now)

"""Describes the model's network, which `loops/network.py` samples.

Every member is in a region, and every pair of regions has a link with a latency and a loss rate.
Faults apply on top of that.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal, NamedTuple

import numpy as np

from swimnomad.base.latency import Latency
from swimnomad.sim.model.arrays import Ints, Mask
from swimnomad.sim.model.loops import layout
from swimnomad.sim.model.tables import Tables
from swimnomad.sim.tcp_packets import FRAME_BYTES, TcpSettings

_KINDS = {
    "constant": layout.CONSTANT,
    "uniform": layout.UNIFORM,
    "normal": layout.NORMAL,
    "lognormal": layout.LOGNORMAL,
    "pareto": layout.PARETO,
    "trace": layout.TRACE,
    "quantiles": layout.QUANTILES,
}


class ModelLink(NamedTuple):
    """The path from one region to another."""

    latency: Latency
    loss: float = 0.0

    @property
    def longest(self) -> float:
        """An upper bound on the time until a packet arrives, in seconds."""
        latency = self.latency
        longest = {"constant": latency.a, "uniform": latency.b}.get(latency.kind, math.inf)
        return math.inf if self.loss else max(latency.values, default=longest)


LOCAL_LINK = ModelLink(Latency("uniform", 0.0002, 0.0008))
"""An idle local network."""


class Topology(NamedTuple):
    """The region of each member and the link index for each pair of regions."""

    links: Sequence[ModelLink]
    regions: Ints
    udp: Ints
    tcp: Ints


@dataclass(frozen=True, eq=False)
class ModelFault:
    """A fault on packets sent from `senders` to `receivers` before `until`."""

    senders: Mask
    receivers: Mask
    is_mutual: bool = True
    """Whether the fault also applies in the reverse direction."""
    until: float = math.inf
    transport: Literal["udp", "tcp", "both"] = "both"
    loss: float = 0.0
    """Fraction of lost packets. A TCP segment is retransmitted, so it is delayed instead."""
    latency: Latency | None = None
    is_blocked: bool = False
    is_cut: bool = False
    """Whether it excuses failure events, as a partition does. A stall or loss does not."""
    is_held: bool = False
    """Whether UDP packets are held until the fault is removed. TCP is blocked meanwhile."""


class ModelNetwork:
    """Writes the links and the faults of a pool into its tables.

    With `tcp`, each packet needs a new connection, but the number of writers is unlimited.
    """

    def __init__(
        self, tables: Tables, paths: Topology | ModelLink, tcp: TcpSettings | None
    ) -> None:
        self._tables, self._pool = tables, tables.pool
        self._faults: dict[ModelFault, float] = {}
        """The active faults, each with the time at which it started."""
        self._numbers: list[float] = []
        self._first_numbers: dict[Latency, int] = {}
        links, settings = (
            [paths] if isinstance(paths, ModelLink) else paths.links,
            self._pool.settings,
        )
        tables.allocate("links", len(links))
        for stored, link in zip(self._pool.links, links, strict=True):
            self.store_delay(link.latency, stored.delay)
            stored.loss = link.loss
        if isinstance(paths, Topology):
            settings.regions = len(paths.udp)
            tables.allocate("regions", settings.capacity)[: len(paths.regions)] = paths.regions
            tables.allocate("routes", 2 * paths.udp.size)[:] = np.ravel([paths.udp, paths.tcp])
        settings.round_trip_max = round_trip = 2 * max(link.longest for link in links)
        if tcp is not None:  # The ping and the ack each follow a handshake.
            settings.dial_timeout = tcp.dial_timeout
            settings.packet_overhead += FRAME_BYTES
            settings.round_trip_max = 3 * round_trip if round_trip < tcp.dial_timeout else math.inf

    def place(self, member: int, region: int) -> None:
        """Put a member that has not started yet into a region."""
        if self._pool.settings.regions:
            self._pool.regions[member] = region
        if self._pool.settings.counts_members:
            self._pool.zones[member] = region

    def add(self, fault: ModelFault) -> None:
        """Start a fault."""
        self._faults[fault] = self._pool.state.now
        self.update()

    def remove(self, faults: Sequence[ModelFault]) -> None:
        """End some faults."""
        state = self._pool.state
        state.must_release |= any(fault.is_held for fault in faults)
        if any(fault.is_cut for fault in faults):
            state.cut_ended = state.now
        self._faults = {one: since for one, since in self._faults.items() if one not in faults}
        self.update()

    def update(self) -> None:
        """Write the active faults into the tables, for example after their sides have changed."""
        state, tables = self._pool.state, self._tables
        faults = {one: since for one, since in self._faults.items() if one.until > state.now}
        self._faults = faults
        state.fault_count = len(faults)
        state.faults_until = max((fault.until for fault in faults), default=0.0)
        capacity = self._pool.settings.capacity
        sides = tables.allocate("sides", len(faults) * capacity).reshape(-1, capacity)
        tables.allocate("faults", len(faults))
        for fault, stored, its_sides in zip(faults, self._pool.faults, sides, strict=True):
            its_sides[fault.senders] |= layout.SENDS
            its_sides[fault.receivers] |= layout.RECEIVES
            stored.until, stored.loss, stored.is_mutual = fault.until, fault.loss, fault.is_mutual
            stored.is_blocked, stored.is_held = fault.is_blocked, fault.is_held
            stored.since, stored.is_cut = faults[fault], fault.is_cut
            stored.applies_to[layout.UDP] = fault.transport != "tcp"
            stored.applies_to[layout.TCP] = fault.transport != "udp"
            self.store_delay(fault.latency or Latency(), stored.delay)

    def store_delay(self, latency: Latency, delay: layout.Delay) -> None:
        """Write a distribution into a struct, from which the loops can sample it."""
        if latency.values and latency not in self._first_numbers:
            self._first_numbers[latency] = len(self._numbers)
            self._numbers += [*latency.values, *(latency.shares or ())]
            self._tables.allocate("numbers", len(self._numbers))[:] = self._numbers
        delay.kind, delay.a, delay.b = _KINDS[latency.kind], latency.a, latency.b
        delay.first, delay.count = self._first_numbers.get(latency, 0), len(latency.values)

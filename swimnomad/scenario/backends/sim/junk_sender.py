"""A simulated host outside the cluster that acts as a misdirected or hostile sender."""

import random
from functools import partial

from swimnomad.base.fault_table import FaultTable
from swimnomad.base.names import Address
from swimnomad.scenario.backends.shared.junk import announcement, junk
from swimnomad.sim.world import World


class JunkSender:
    """Sends UDP packets into a simulated network, from an address with no listener."""

    def __init__(self, world: World) -> None:
        self.name = "stranger"
        self.region = ""
        self.address = world.new_address()
        self.faults = FaultTable()
        self._world = world
        self._invented = 0

    def receive_datagram(self, data: bytes, source: Address) -> None:
        """Do nothing: this host is not attached to the network, so no packets arrive."""

    def announce(self, to: Address, region: str, count: int) -> None:
        """Announce `count` fake servers to a node, each with a new name and address."""
        for _ in range(count):
            self._invented += 1
            name, at = f"invented-{self._invented}", self._world.new_address()
            self._world.network.send_datagram(self, to, announcement(name, region, at))

    def flood(self, to: Address, rate: int, size: int, duration: float, rng: random.Random) -> None:
        """Send `rate` evenly spaced packets of `size` bytes per second for `duration` seconds."""
        self._send(to, 1 / rate, size, self._world.now + duration, rng)

    def _send(self, to: Address, spacing: float, size: int, end: float, rng: random.Random) -> None:
        schedule = self._world.schedule
        if schedule.now >= end:
            return
        self._world.network.send_datagram(self, to, junk(rng, size))
        schedule.at(schedule.now + spacing, partial(self._send, to, spacing, size, end, rng))

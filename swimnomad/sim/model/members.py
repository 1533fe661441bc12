"""State shared by all parts of the model: settings, per-member state and traffic totals."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.sim.model.arrays import Ints, Mask
from swimnomad.sim.model.network import ModelNetwork


class MessageSizes(NamedTuple):
    """Size in bytes of each message type. The model only sums these and encodes nothing.

    The defaults assume ten-character names, 64 bytes of metadata and no compression.
    """

    ping: int = 78
    ack: int = 18
    indirect_ping: int = 104
    alive: int = 131
    accusation: int = 47
    """Size of a suspect or dead message."""
    record: float = 137.0
    """Size of one member's entry in a push/pull."""
    ack_payload: int = 0
    """Bytes to add for each ping that is answered over UDP."""

    @property
    def direct_ack(self) -> int:
        """The size of an ack from the member that was pinged."""
        return self.ack + self.ack_payload


class Population:
    """The members of one run, numbered from 0."""

    def __init__(
        self,
        count: int,
        config: SwimConfig,
        sizes: MessageSizes,
        network: ModelNetwork,
        rng: np.random.Generator,
    ) -> None:
        self.count = count
        self.config = config
        self.sizes = sizes
        self.network = network
        self.rng = rng
        self.is_running: Mask = np.ones(count, np.bool_)
        self.is_paused: Mask = np.zeros(count, np.bool_)
        self.incarnation: Ints = np.ones(count, np.int32)
        self.health: Ints = np.zeros(count, np.int32)
        """Lifeguard's local health score; 0 is healthy."""
        self.datagrams = 0
        self.streams = 0
        self.bytes = 0.0

    def change_health(self, members: Ints, delta: Ints | int) -> None:
        """Add `delta` to the health scores of distinct members, clamped to the valid range."""
        worst = self.config.awareness_max_multiplier - 1
        self.health[members] = np.minimum(np.maximum(self.health[members] + delta, 0), worst)

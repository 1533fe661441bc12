"""The nodes of a model run as arrays, and the model's statuses as sets of bits."""

from collections.abc import Iterable, Sequence
from typing import get_args, overload

import numpy as np

from swimnomad.protocol.cluster_events import Life, LifeChanged
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.nodes import AllStarted
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.sim.model.arrays import Ints, Mask, where

STATUS_NAMES = ("none", "alive", "leaving", "failed", "left")
"""The name of each of Serf's statuses in the model."""
LIVES: tuple[Life, ...] = get_args(Life)


def status_bits(names: Iterable[str]) -> int:
    """Return a set of statuses as a bit for each."""
    return sum(1 << STATUS_NAMES.index(name) for name in set(names))


ANY_STATUS = status_bits(STATUS_NAMES)


class NamesAt(Sequence[str]):
    """The names of the nodes with some numbers. Most are never read, so none is copied."""

    def __init__(self, names: Sequence[str], numbers: Ints) -> None:
        self._names, self._numbers = names, numbers

    def __len__(self) -> int:
        return len(self._numbers)

    @overload
    def __getitem__(self, place: int) -> str: ...

    @overload
    def __getitem__(self, place: slice) -> NamesAt: ...

    def __getitem__(self, place: int | slice) -> str | NamesAt:
        if isinstance(place, slice):
            return NamesAt(self._names, self._numbers[place])
        return self._names[int(self._numbers[place])]


class NodeArrays:
    """The nodes of a run, by their `Numbering`. Each array has room for all that it can ever have.

    Attributes:
        lives: The index in `LIVES` of each node's process.
        running: The nodes that are running, and have not started to leave.
        live: The nodes that are running or paused.
    """

    def __init__(self, stream: EventStream, capacity: int) -> None:
        self._numbering = stream.facts.nodes.numbering
        self.names, self.capacity = self._numbering.names, capacity
        self.lives = np.full(capacity, LIVES.index("absent"), np.int8)
        self.running, self.live = self.none(), self.none()
        stream.listen(AllStarted, lambda _: self._set(slice(len(self.names)), "running"))
        stream.listen(LifeChanged, lambda event: self._set(self.number_of(event.node), event.life))

    def none(self) -> Mask:
        """Return a new mask without any node."""
        return np.zeros(self.capacity, np.bool_)

    def number_of(self, name: str) -> int:
        """Return a node's index."""
        return self._numbering.numbers[name]

    def numbers_of(self, names: Iterable[str]) -> Ints:
        """Return the indices of some nodes."""
        if isinstance(names, NodeSet):
            return where(self.mask_of(names))
        return np.array(list(map(self.number_of, names)), int)

    def mask_of(self, names: Iterable[str]) -> Mask:
        """Return a mask of the nodes with these names."""
        packed = self._numbering.set_of(names).bits.to_bytes(self.capacity // 8 + 1, "little")
        bits = np.unpackbits(
            np.frombuffer(packed, np.uint8), count=self.capacity, bitorder="little"
        )
        return bits.view(np.bool_)

    def set_of(self, mask: Mask) -> NodeSet:
        """Return the nodes in a mask."""
        return self.unpacked(np.packbits(mask, bitorder="little").tobytes())

    def unpacked(self, packed: bytes) -> NodeSet:
        """Return the nodes whose bits are set, starting with the lowest bit of the first byte."""
        return NodeSet(self._numbering, int.from_bytes(packed, "little"))

    def _set(self, members: int | slice, life: Life) -> None:
        self.lives[members], self.running[members] = LIVES.index(life), life == "running"
        self.live[members] = life in ("running", "paused")

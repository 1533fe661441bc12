"""Sets of nodes with a bit for each, so that a million nodes are compared in microseconds."""

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from functools import cached_property
from itertools import chain, count

_LONG_SET = 8
"""The number of nodes from which filling a byte array is faster than shifting bits."""


class Numbering:
    """The names of a run's nodes, in order of first boot."""

    def __init__(self) -> None:
        self.names: list[str] = []

    @cached_property
    def numbers(self) -> dict[str, int]:
        """The index of each name."""
        return dict(zip(self.names, count()))

    def add(self, name: str) -> int:
        """Return the index of a node, which becomes the last one if it is new."""
        if name not in self.numbers:
            self.numbers[name] = len(self.names)
            self.names.append(name)
        return self.numbers[name]

    def extend(self, names: Iterable[str]) -> None:
        """Add the initial nodes, without building `numbers` before it is needed."""
        self.names[:] = dict.fromkeys(chain(self.names, names)) if self.names else names
        vars(self).pop("numbers", None)

    def none(self) -> NodeSet:
        """Return the empty set."""
        return NodeSet(self, 0)

    def everyone(self) -> NodeSet:
        """Return the set of all nodes so far."""
        return NodeSet(self, (1 << len(self.names)) - 1)

    def set_of(self, names: Iterable[str]) -> NodeSet:
        """Return the set of these nodes, ignoring other names such as those of Nomad's clients."""
        if isinstance(names, NodeSet):
            return names
        numbers = [number for number in map(self.numbers.get, names) if number is not None]
        if len(numbers) < _LONG_SET:
            return NodeSet(self, sum(1 << number for number in set(numbers)))
        packed = bytearray(len(self.names) // 8 + 1)
        for number in numbers:
            packed[number >> 3] |= 1 << (number & 7)
        return NodeSet(self, int.from_bytes(packed, "little"))


class NodeSet:
    """An immutable set of nodes. It is also the sequence of their names, in order of first boot."""

    __slots__ = ("_hash", "_numbering", "bits")

    def __init__(self, numbering: Numbering, bits: int) -> None:
        self._numbering, self.bits = numbering, bits
        self._hash: int | None = None

    def __and__(self, other: NodeSet) -> NodeSet:
        return NodeSet(self._numbering, self.bits & other.bits)

    def __or__(self, other: NodeSet) -> NodeSet:
        return NodeSet(self._numbering, self.bits | other.bits) if other.bits else self

    def __sub__(self, other: NodeSet) -> NodeSet:
        return NodeSet(self._numbering, self.bits ^ self.bits & other.bits) if other.bits else self

    def without(self, name: str) -> NodeSet:
        """Return the set without one node."""
        return self - self._numbering.set_of((name,))

    def __contains__(self, name: object) -> bool:
        number = self._numbering.numbers.get(name) if isinstance(name, str) else None
        return number is not None and bool(self.bits >> number & 1)

    def __len__(self) -> int:
        return self.bits.bit_count()

    def __bool__(self) -> bool:
        return bool(self.bits)

    def __iter__(self) -> Iterator[str]:
        digits, number = f"{self.bits:b}"[::-1], -1
        while (number := digits.find("1", number + 1)) >= 0:
            yield self._numbering.names[number]

    def __getitem__(self, place: int) -> str:
        """Return the name at a place, which must not be negative."""

        def count_up_to(number: int) -> int:
            return (self.bits & (2 << number) - 1).bit_count()

        numbers = range(self.bits.bit_length())
        return self._numbering.names[numbers[bisect_right(numbers, place, key=count_up_to)]]

    def __eq__(self, other: object) -> bool:
        return isinstance(other, NodeSet) and self.bits == other.bits

    def __hash__(self) -> int:
        if self._hash is None:
            self._hash = hash(self.bits)
        return self._hash

    def __repr__(self) -> str:
        return f"NodeSet({list(self)})"

"""A small cache from bytes to what was made of them: compressed, expanded or parsed.

A node sends the same state many times, and in a simulation, or a cluster inside one process,
another node of this process soon reads what one has written. Compressing, expanding and parsing
are most of the cost of a large pool. Keys are whole byte strings, so a message that differs by one
bit is decoded as usual, and a cache can never change a result.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final, Generic, TypeVar

T = TypeVar("T")

COUNT_MAX: Final = 8
BYTES_MAX: Final = 8 << 20
"""Longer keys are not kept. This is the state of about 30,000 Nomad servers."""


class Cache(Generic[T]):
    """Least recently used values by their bytes. Values are shared, so they must be immutable.

    Args:
        count_max: Entries kept.
    """

    __slots__ = ("_count_max", "_values")

    def __init__(self, count_max: int = COUNT_MAX) -> None:
        self._count_max = count_max
        self._values: OrderedDict[bytes, T] = OrderedDict()

    def put(self, data: bytes, value: T) -> None:
        """Keep `value` for `data` and drop the least recently used entry."""
        if len(data) > BYTES_MAX:
            return
        values = self._values
        values[data] = value
        values.move_to_end(data)
        if len(values) > self._count_max:
            values.popitem(last=False)

    def get(self, data: bytes) -> T | None:
        """The value for `data`, or None."""
        value = self._values.get(data)
        if value is not None:
            self._values.move_to_end(data)
        return value

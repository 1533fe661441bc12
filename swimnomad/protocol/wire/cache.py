"""A small cache from bytes to their compressed, decompressed or parsed form.

A node sends the same state many times, and in a simulation or in-process cluster, the receiver is
in the same process. Compressing, decompressing and parsing dominate the cost of a large pool. Keys
are complete byte strings, so the cache can never change a result.
"""

from collections import OrderedDict
from typing import Final

COUNT_MAX: Final = 8
BYTES_MAX: Final = 8 << 20
"""Maximum size of a cached key in bytes, enough for the state of about 30,000 Nomad servers."""
_IN_FLIGHT_MAX: Final = 256
_in_flight_bytes = 0


def keep_in_flight(total_bytes: int) -> None:
    """Let each cache hold up to 256 entries, if their keys take about `total_bytes` at most.

    This pays only if the receivers are in this process: when a simulated partition heals, hundreds
    of stalled push/pulls arrive at once.
    """
    global _in_flight_bytes
    _in_flight_bytes = total_bytes


class Cache[T]:
    """An LRU cache keyed by bytes. Values are shared, so they must be immutable.

    Args:
        count_max: Maximum number of entries, unless `keep_in_flight` allows more.
    """

    __slots__ = ("_count_max", "_values")

    def __init__(self, count_max: int = COUNT_MAX) -> None:
        self._count_max = count_max
        self._values: OrderedDict[bytes, T] = OrderedDict()

    def put(self, data: bytes, value: T) -> None:
        """Cache `value` for `data`, evicting the least recently used entry if full."""
        if len(data) > BYTES_MAX:
            return
        values = self._values
        values[data] = value
        values.move_to_end(data)
        while (count := len(values)) > self._count_max and (
            count > _IN_FLIGHT_MAX or count * len(data) >= _in_flight_bytes
        ):
            values.popitem(last=False)

    def get(self, data: bytes) -> T | None:
        """Return the cached value for `data`, or None."""
        value = self._values.get(data)
        if value is not None:
            self._values.move_to_end(data)
        return value

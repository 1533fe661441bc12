"""A core's timers under a real clock."""

from __future__ import annotations

import heapq
import math
from collections.abc import Callable, Hashable
from typing import Any

import trio

_SLACK = 64


class TimerHeap:
    """Deadlines by timer. Setting a timer again replaces it; cancelling an unknown one is fine.

    A replaced or cancelled entry stays in the heap and is recognised by its token when it comes
    up; the heap is rebuilt when most of it is such leftovers, so it stays in proportion.
    """

    def __init__(self) -> None:
        self._heap: list[tuple[float, int, Hashable]] = []
        self._tokens: dict[Hashable, int] = {}
        self._last_token = 0

    def __len__(self) -> int:
        """Timers armed."""
        return len(self._tokens)

    def set(self, timer: Hashable, at: float) -> None:
        """Arm `timer` for `at` (seconds, the node's clock)."""
        self._last_token = token = self._last_token + 1
        self._tokens[timer] = token
        heapq.heappush(self._heap, (at, token, timer))
        if len(self._heap) > 2 * len(self._tokens) + _SLACK:
            self._rebuild()

    def cancel(self, timer: Hashable) -> None:
        """Forget `timer`."""
        self._tokens.pop(timer, None)

    def clear(self) -> None:
        """Forget all of them."""
        self._heap.clear()
        self._tokens.clear()

    def next_deadline(self) -> float:
        """When the next timer is due; infinity if there is none."""
        heap, tokens = self._heap, self._tokens
        while heap:
            at, token, timer = heap[0]
            if tokens.get(timer) == token:
                return at
            heapq.heappop(heap)
        return math.inf

    def pop_due(self, now: float) -> Any | None:  # noqa: ANN401 - each core has its own timers
        """The earliest timer that is due at `now`, disarmed; None if there is none.

        Of two timers with one deadline the one that was set first comes first.
        """
        if self.next_deadline() > now:
            return None
        _, _, timer = heapq.heappop(self._heap)
        del self._tokens[timer]
        return timer

    def _rebuild(self) -> None:
        self._heap = [entry for entry in self._heap if self._tokens.get(entry[2]) == entry[1]]
        heapq.heapify(self._heap)


class LiveTime:
    """A `ProcessTime` on trio's clock.

    Args:
        hasten: Told the deadline of each timer that is set, so that nobody sleeps past it.
    """

    def __init__(self, hasten: Callable[[float], None]) -> None:
        self._hasten = hasten
        self._timers = TimerHeap()
        self._actions: dict[Hashable, Callable[[], None]] = {}
        self.next_deadline = self._timers.next_deadline

    @property
    def now(self) -> float:
        """Seconds, monotonic."""
        return trio.current_time()

    def set_timer(self, key: Hashable, at: float, fire: Callable[[], None]) -> None:
        """See `ProcessTime`."""
        self._actions[key] = fire
        self._timers.set(key, at)
        self._hasten(at)

    def cancel_timer(self, key: Hashable) -> None:
        """See `ProcessTime`."""
        if self._actions.pop(key, None) is not None:
            self._timers.cancel(key)

    def set_patience(self, key: Hashable, seconds: float, fire: Callable[[], None]) -> None:
        """See `ProcessTime`; callers are in the same process."""
        self.set_timer(key, trio.current_time() + seconds, fire)

    def fire_due(self, count_max: int) -> None:
        """Fire the timers that are due by now, at most so many."""
        now = trio.current_time()
        for _ in range(count_max):
            key = self._timers.pop_due(now)
            if key is None:
                return
            self._actions.pop(key)()

    def clear(self) -> None:
        """Forget all timers."""
        self._timers.clear()
        self._actions.clear()

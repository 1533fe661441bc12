"""A core's timers on the real clock."""

import heapq
import math
from collections.abc import Callable, Hashable
from typing import Any

import trio

_SLACK = 64


class TimerHeap:
    """A heap of timer deadlines. Setting a timer again replaces it.

    Replaced and cancelled entries stay in the heap and are skipped by their token. The heap is
    rebuilt once most of it is stale, which bounds its size.
    """

    def __init__(self) -> None:
        self._heap: list[tuple[float, int, Hashable]] = []
        self._tokens: dict[Hashable, int] = {}
        self._last_token = 0

    def __len__(self) -> int:
        return len(self._tokens)

    def set(self, timer: Hashable, at: float) -> None:
        """Set `timer` to fire at `at`, in seconds on the node's clock."""
        self._last_token = token = self._last_token + 1
        self._tokens[timer] = token
        heapq.heappush(self._heap, (at, token, timer))
        if len(self._heap) > 2 * len(self._tokens) + _SLACK:
            self._rebuild()

    def cancel(self, timer: Hashable) -> None:
        """Cancel `timer` if it is set."""
        self._tokens.pop(timer, None)

    def clear(self) -> None:
        """Cancel all timers."""
        self._heap.clear()
        self._tokens.clear()

    def next_deadline(self) -> float:
        """Return the earliest deadline, or infinity if no timer is set."""
        heap, tokens = self._heap, self._tokens
        while heap:
            at, token, timer = heap[0]
            if tokens.get(timer) == token:
                return at
            heapq.heappop(heap)
        return math.inf

    def pop_due(self, now: float) -> Any | None:  # noqa: ANN401 - each core has its own timers
        """Remove and return the earliest timer due at `now`, or None if there is none.

        Timers with the same deadline are returned in the order they were set.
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
        hasten: Called with each new deadline, so that the owning task does not sleep past it.
    """

    def __init__(self, hasten: Callable[[float], None]) -> None:
        self._hasten = hasten
        self._timers = TimerHeap()
        self._actions: dict[Hashable, Callable[[], None]] = {}
        self.next_deadline = self._timers.next_deadline

    @property
    def now(self) -> float:
        """The monotonic time in seconds."""
        return trio.current_time()

    def set_timer(self, key: Hashable, at: float, fire: Callable[[], None]) -> None:
        self._actions[key] = fire
        self._timers.set(key, at)
        self._hasten(at)

    def cancel_timer(self, key: Hashable) -> None:
        if self._actions.pop(key, None) is not None:
            self._timers.cancel(key)

    def set_patience(self, key: Hashable, seconds: float, fire: Callable[[], None]) -> None:
        """Set a caller's timeout, as an ordinary timer since callers share this process."""
        self.set_timer(key, trio.current_time() + seconds, fire)

    def fire_due(self, count_max: int) -> None:
        """Fire up to `count_max` timers that are due."""
        now = trio.current_time()
        for _ in range(count_max):
            key = self._timers.pop_due(now)
            if key is None:
                return
            self._actions.pop(key)()

    def clear(self) -> None:
        """Cancel all timers."""
        self._timers.clear()
        self._actions.clear()

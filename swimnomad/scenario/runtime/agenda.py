"""What a run has yet to do while its steps go on: the ends of faults with a length, and churn."""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable
from heapq import heappop, heappush
from typing import NamedTuple

Action = Callable[[], Awaitable[None]]


class Entry(NamedTuple):
    """Something to do, see `Agenda.add`."""

    step: str
    action: Action
    disturbs: bool


class Agenda:
    """Actions with their times (seconds since the cluster stood), and the step each belongs to."""

    def __init__(self) -> None:
        self._heap: list[tuple[float, int, Entry]] = []
        self._sequence = 0

    @property
    def next_time(self) -> float:
        """When the next one is due; infinity if there is none."""
        return self._heap[0][0] if self._heap else math.inf

    def add(self, time: float, step: str, action: Action, *, disturbs: bool = True) -> None:
        """Do something at a time. Ties keep their order.

        Args:
            time: When.
            step: Stands for it in errors.
            action: What is done.
            disturbs: Whether nodes may need time afterwards until they agree again.
        """
        self._sequence += 1
        heappush(self._heap, (time, self._sequence, Entry(step, action, disturbs)))

    def clear(self) -> None:
        """Forget what was to be done."""
        self._heap.clear()

    def take(self, now: float) -> Entry | None:
        """Take out the next one if it is due."""
        if self.next_time > now:
            return None
        return heappop(self._heap)[2]

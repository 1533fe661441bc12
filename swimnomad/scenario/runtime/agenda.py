"""Actions that are scheduled alongside the steps of a run, such as the end of a fault."""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable
from heapq import heappop, heappush
from typing import NamedTuple

Action = Callable[[], Awaitable[None]]


class Entry(NamedTuple):
    """A scheduled action; see `Agenda.add`."""

    step: str
    action: Action
    disturbs: bool


class Agenda:
    """A queue of actions, ordered by their time since the start of the run.

    Args:
        snap: Rounds the time of each action.
    """

    def __init__(self, snap: Callable[[float], float] = float) -> None:
        self.snap = snap
        self._heap: list[tuple[float, int, Entry]] = []
        self._sequence = 0

    @property
    def next_time(self) -> float:
        """The time of the next action; infinity if there is none."""
        return self._heap[0][0] if self._heap else math.inf

    def add(self, time: float, step: str, action: Action, *, disturbs: bool = True) -> None:
        """Schedule an action. Actions with equal times run in insertion order.

        Args:
            time: Seconds since the start of the run.
            step: The name of its step, for error messages.
            action: The function to await.
            disturbs: Whether the cluster may need time to converge again afterwards.
        """
        self._sequence += 1
        heappush(self._heap, (self.snap(time), self._sequence, Entry(step, action, disturbs)))

    def clear(self) -> None:
        self._heap.clear()

    def take(self, now: float) -> Entry | None:
        """Remove and return the next entry if it is due."""
        if self.next_time > now:
            return None
        return heappop(self._heap)[2]

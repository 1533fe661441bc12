"""Actions that are scheduled alongside the steps of a run, such as the end of a fault."""

import math
from collections.abc import Callable
from heapq import heappop, heappush
from typing import NamedTuple

from swimnomad.scenario.steps.base.backend import Work

POLL = 0.1
"""Seconds between two evaluations of a step's condition, and at most between two turns."""
EPSILON = 1e-9
"""Tolerance for deadlines, in seconds, since the clock is a float."""


def to_nanoseconds(time: float) -> float:
    """Round a time, so that floating-point errors cannot reorder simultaneous actions."""
    return round(time, 9)


class Entry(NamedTuple):
    """A scheduled action; see `Agenda.add`."""

    time: float
    sequence: int
    step: str
    action: Work
    disturbs: bool
    is_background: bool


class Agenda:
    """A queue of actions, ordered by their time since the start of the run."""

    def __init__(self) -> None:
        self.on_added: Callable[[float], None] = lambda _: None
        self._heap: list[Entry] = []
        self._sequence = 0

    @property
    def next_time(self) -> float:
        """The time of the next action; infinity if there is none."""
        return self._heap[0].time if self._heap else math.inf

    def add(
        self,
        time: float,
        step: str,
        action: Work,
        *,
        disturbs: bool = True,
        is_background: bool = False,
    ) -> None:
        """Schedule an action. Actions with equal times start in insertion order.

        Args:
            time: Seconds since the start of the run.
            step: The name of its step, for error messages.
            action: The function to await.
            disturbs: Whether the cluster may need time to converge again afterwards.
            is_background: Whether later steps may start before it has finished.
        """
        self._sequence += 1
        entry = Entry(to_nanoseconds(time), self._sequence, step, action, disturbs, is_background)
        heappush(self._heap, entry)
        self.on_added(entry.time)

    def take(self, now: float) -> Entry | None:
        """Remove and return the next entry if it is due."""
        return heappop(self._heap) if self.next_time <= now + EPSILON else None


async def nothing() -> None:
    """Do nothing. Scheduling this action keeps the run alive until it is due."""

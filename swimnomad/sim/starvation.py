"""A starved process, which handles its input in order but with a delay.

Real causes are CPU contention, garbage collection and slow disks. Unlike a paused process it keeps
responding, with delays that its peers cannot distinguish from a bad network.
"""

import random
from collections import deque
from collections.abc import Callable

from swimnomad.base.latency import Latency
from swimnomad.sim.schedule import Schedule

Action = Callable[[], None]


class LateReader:
    """A FIFO queue that delays each item by at least a randomly sampled time.

    Args:
        schedule: The simulation's schedule.
        rng: Random generator for the delays.
        delay: Delay distribution, in seconds.
    """

    def __init__(self, schedule: Schedule, rng: random.Random, delay: Latency) -> None:
        self._schedule = schedule
        self._rng = rng
        self._delay = delay
        self._turn = 0
        self._last = 0.0
        self._items: deque[Action] = deque()
        self._due = 0
        self.is_held = False
        """Whether due items are held back because the process is paused."""

    def add(self, read: Action) -> None:
        """Queue `read` to run after a random delay."""
        delay = self._delay.sample(self._rng, self._turn)
        self._turn += 1
        self._last = max(self._last, self._schedule.now + delay)
        self._items.append(read)
        self._schedule.at(self._last, self._read_next)

    add_datagram = add_timer = add

    def resume(self) -> None:
        """Resume after a pause and run the items that became due meanwhile."""
        self.is_held = False
        due, self._due = self._due, 0
        for _ in range(due):
            self._read_next()

    def take_all(self) -> list[Action]:
        """Remove and return all queued items."""
        items = list(self._items)
        self._items.clear()
        return items

    def _read_next(self) -> None:
        if self.is_held:
            self._due += 1
        elif self._items:
            self._items.popleft()()

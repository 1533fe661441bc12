"""The bounded input queue of the task that owns a core."""

import math
from collections import deque
from typing import Any

import trio

from swimnomad.live.runtime.alarm import Alarm


class Inbox:
    """A FIFO queue of inputs for a core, bounded in both items and bytes.

    It has many producers and one consumer. When it is full, `offer` drops the input (datagrams),
    `put` waits (commands and stream data), and `post` adds it anyway (end-of-stream events, which
    are bounded by the number of streams).
    """

    def __init__(self, items_max: int, bytes_max: int) -> None:
        self._items: deque[tuple[Any, int]] = deque()
        self._items_max = items_max
        self._bytes_max = bytes_max
        self._bytes = 0
        self._taker: trio.lowlevel.Task | None = None
        self._alarm = Alarm(self.wake)
        self._waiting = trio.lowlevel.ParkingLot()

    def __len__(self) -> int:
        return len(self._items)

    @property
    def is_full(self) -> bool:
        """Whether `offer` would reject an input."""
        return len(self._items) >= self._items_max or self._bytes >= self._bytes_max

    def offer(self, incoming: Any, size: int) -> bool:  # noqa: ANN401 - each core has its own inputs
        """Add an input of `size` bytes if there is space, and return whether it was added."""
        if len(self._items) >= self._items_max or self._bytes >= self._bytes_max:
            return False
        self._items.append((incoming, size))
        self._bytes += size
        self.wake()
        return True

    async def put(self, incoming: Any, size: int = 0) -> None:  # noqa: ANN401 - as above
        """Add an input of `size` bytes, waiting for space. If cancelled, it was not added."""
        while not self.offer(incoming, size):
            await self._waiting.park()

    async def wait_for_room(self) -> None:
        """Wait until the queue is not full, after which `post` is equivalent to `put`."""
        while self.is_full:
            await self._waiting.park()

    def post(self, incoming: Any) -> None:  # noqa: ANN401 - as above
        """Add an input even if the queue is full."""
        self._items.append((incoming, 0))
        self.wake()

    def take(self) -> Any | None:  # noqa: ANN401 - as above
        """Remove and return the oldest input, or None if the queue is empty."""
        if not self._items:
            return None
        incoming, size = self._items.popleft()
        self._bytes -= size
        if self._waiting and not self.is_full:
            self._waiting.unpark()
        return incoming

    async def wait(self, deadline: float = math.inf) -> None:
        """Wait for an input or for `deadline`. This is always a checkpoint."""
        if self._items or deadline <= trio.current_time():
            await trio.lowlevel.checkpoint()
            return
        assert self._taker is None, "only one task may wait on the inbox"
        self._taker = trio.lowlevel.current_task()
        self._alarm.set(deadline)
        await trio.lowlevel.wait_task_rescheduled(self._give_up_waiting)

    def hasten(self, deadline: float) -> None:
        """Make a pending `wait` return no later than `deadline`."""
        if self._taker is not None and deadline < self._alarm.tick:
            self._alarm.set(deadline)

    def _give_up_waiting(self, _: Any) -> trio.lowlevel.Abort:  # noqa: ANN401 - trio's, unused
        # Trio now reschedules the task itself, and waking it twice would be an error.
        self._taker = None
        return trio.lowlevel.Abort.SUCCEEDED

    def wake(self) -> None:
        """Make a pending `wait` return now."""
        if self._taker is not None:
            trio.lowlevel.reschedule(self._taker)
            self._taker = None

"""Virtual time: a heap of actions, each at its moment, ties in the order they were asked for."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Hashable, Mapping
from heapq import heappop, heappush
from typing import Any, Protocol


class TimerSetting(Protocol):
    """That a timer was set; equal to itself alone."""

    @property
    def timer(self) -> Hashable:
        """The timer's key."""
        ...


_Lane = deque[tuple[float, int, Callable[[Any, int], None], Any, int, Mapping[Hashable, Any]]]
"""Timers of one kind, such as the time limits of all probes: time, sequence, and the arguments of
`Schedule.set_timer`.

Most last equally long, so they are due in the order in which they were set, and most are cancelled
soon. So only the first one stands in the heap, and most others never get there.
"""


class Schedule:
    """The clock of a simulated world and everything that is yet to happen in it.

    Entries are `(time, sequence, action, arguments)`: the sequence number settles ties, so the
    order never depends on what an action compares like. Nothing is ever taken out of the heap; an
    action that has become pointless finds that out by itself when its time comes.
    """

    __slots__ = ("_heap", "_lanes", "_sequence", "executed", "now")

    def __init__(self) -> None:
        self.now = 0.0
        """Seconds since the world began."""
        self.executed = 0
        """Actions carried out so far."""
        self._heap: list[tuple[float, int, Callable[..., None], tuple[Any, ...]]] = []
        self._sequence = 0
        self._lanes: defaultdict[type, _Lane] = defaultdict(deque)

    def at(self, time: float, action: Callable[..., None], *arguments: object) -> None:
        """Call `action(*arguments)` at `time`; a time that has passed means now, after the rest."""
        self._sequence = sequence = self._sequence + 1
        if time < self.now:
            time = self.now
        heappush(self._heap, (time, sequence, action, arguments))

    def set_timer(
        self,
        time: float,
        setting: TimerSetting,
        timers: Mapping[Any, TimerSetting],
        fire: Callable[[Any, int], None],
        changes: int,
    ) -> None:
        """Call `fire(setting, changes)` at `time` if `timers` still holds the setting then.

        It may be called even if not; that only takes time.
        """
        self._sequence = sequence = self._sequence + 1
        lane = self._lanes[type(setting.timer)]
        if lane and time >= lane[-1][0]:
            lane.append((time, sequence, fire, setting, changes, timers))
            return
        time = max(time, self.now)
        if lane:
            heappush(self._heap, (time, sequence, fire, (setting, changes)))
        else:
            lane.append((time, sequence, fire, setting, changes, timers))
            heappush(self._heap, (time, sequence, self._fire_first, (lane,)))

    def _fire_first(self, lane: _Lane) -> None:
        """The first timer of a lane is due: put the next one that is still set into the heap."""
        _, _, fire, setting, changes, _ = lane.popleft()
        while lane:
            time, sequence, _, following, _, timers = lane[0]
            if timers.get(following.timer) is following:
                heappush(self._heap, (time, sequence, self._fire_first, (lane,)))
                break
            lane.popleft()
        fire(setting, changes)

    def next_time(self) -> float | None:
        """When the next action is due; None if nothing is left to happen."""
        return self._heap[0][0] if self._heap else None

    def step(self) -> bool:
        """Carry out the earliest action; False if there is none."""
        if not self._heap:
            return False
        self.now, _, action, arguments = heappop(self._heap)
        self.executed += 1
        action(*arguments)
        return True

    def run_until(self, time: float) -> None:
        """Carry out everything due up to and including `time`, then let it be `time`."""
        heap = self._heap
        executed = 0
        try:
            while heap and heap[0][0] <= time:
                self.now, _, action, arguments = heappop(heap)
                executed += 1
                action(*arguments)
        finally:
            self.executed += executed
        self.now = max(self.now, time)

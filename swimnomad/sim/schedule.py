"""Virtual time: a heap of actions, each at its moment, ties in the order they were asked for.

`_schedule.c` has both classes of this file in C.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from heapq import heappop, heappush
from typing import Any, Final

from swimnomad.base.native import find_native
from swimnomad.protocol.swim.effects import SetTimer


class Timers:
    """The timers of one process. One that was cancelled or set anew takes no turn.

    Attributes:
        settings: By their keys. A timer is cancelled by taking it out; so must one that fires.
        changes: Whoever raises this number takes all timers off the schedule; `settings` stays.
    """

    __slots__ = ("_schedule", "changes", "fire", "settings")

    def __init__(self, schedule: Schedule, fire: Callable[[SetTimer], None]) -> None:
        self._schedule = schedule
        self.fire = fire
        self.settings: dict[Hashable, SetTimer] = {}
        self.changes = 0

    def set(self, setting: SetTimer, time: float) -> None:
        """Fire at `time`, which is the setting's own time unless the process has another clock."""
        self.settings[setting.timer] = setting
        self._schedule.at(time, _TIMER, self, setting, self.changes)


_TIMER: Final[Any] = object()
"""Stands for the action of a timer."""


class Schedule:
    """The clock of a simulated world and everything that is yet to happen in it.

    Entries are `(time, sequence, action, arguments)`: the sequence number settles ties, so the
    order never depends on what an action compares like. Nothing is ever taken out of the heap; an
    action that has become pointless finds that out by itself when its time comes.
    """

    __slots__ = ("_heap", "_sequence", "executed", "now")

    def __init__(self) -> None:
        self.now = 0.0
        """Seconds since the world began."""
        self.executed = 0
        """Actions carried out so far."""
        self._heap: list[tuple[float, int, Callable[..., None], tuple[Any, ...]]] = []
        self._sequence = 0

    def at(self, time: float, action: Callable[..., None], *arguments: object) -> None:
        """Call `action(*arguments)` at `time`; a time that has passed means now, after the rest."""
        self._sequence = sequence = self._sequence + 1
        if time < self.now:
            time = self.now
        heappush(self._heap, (time, sequence, action, arguments))

    def timers(self, fire: Callable[[SetTimer], None]) -> Timers:
        """Timers that call `fire` with their setting."""
        return Timers(self, fire)

    def next_time(self) -> float | None:
        """When the next action is due; None if nothing is left to happen."""
        heap = self._heap
        while heap:
            time, _, action, arguments = heap[0]
            if action is not _TIMER:
                return time
            timers, setting, changes = arguments
            if timers.settings.get(setting.timer) is setting and changes == timers.changes:
                return time
            heappop(heap)
        return None

    def step(self) -> bool:
        """Carry out the earliest action; False if there is none."""
        if self.next_time() is None:
            return False
        self._run_first()
        return True

    def run_until(self, time: float) -> None:
        """Carry out everything due up to and including `time`, then let it be `time`."""
        while (due := self.next_time()) is not None and due <= time:
            self._run_first()
        self.now = max(self.now, time)

    def _run_first(self) -> None:
        self.now, _, action, arguments = heappop(self._heap)
        self.executed += 1
        if action is _TIMER:
            arguments[0].fire(arguments[1])
        else:
            action(*arguments)


NativeSchedule: Final[type[Schedule] | None] = find_native("sim._schedule", "Schedule")


def new_schedule() -> Schedule:
    """A schedule at the time 0, with nothing in it."""
    return (NativeSchedule or Schedule)()

"""Virtual time: a heap of actions ordered by time, with ties in insertion order.

`_schedule.c` is an optional C implementation of `Timers` and `Schedule`.
"""

from collections.abc import Callable, Hashable
from heapq import heappop, heappush
from typing import Any, Final, NamedTuple

from swimnomad.base.native import find_native
from swimnomad.base.timers import SetTimer
from swimnomad.protocol.swim.inputs import Timer


class Jump(NamedTuple):
    """A period of idle time that is being skipped; see `idle.py`."""

    drained: float
    """Time by which the probes and push/pulls that were in flight have finished."""
    wake: Callable[[], None]
    """Ends the jump on all hosts."""
    polls: list[Callable[[], None]]
    """Actions to run when it has ended."""


class Timers:
    """The timers of one process. Cancelled and replaced timers are skipped.

    Attributes:
        settings: Pending timers by key. Remove an entry to cancel it, and when it fires.
        changes: Incrementing this unschedules all timers but leaves `settings` intact.
    """

    __slots__ = ("_schedule", "changes", "fire", "settings")

    def __init__(self, schedule: Schedule, fire: Callable[[SetTimer[Timer]], None]) -> None:
        self._schedule = schedule
        self.fire = fire
        self.settings: dict[Hashable, SetTimer[Timer]] = {}
        self.changes = 0

    def set(self, setting: SetTimer[Timer], time: float) -> None:
        """Schedule a timer at simulated `time`, which may differ from its local time."""
        self.settings[setting.timer] = setting
        self._schedule.at(time, _TIMER, self, setting, self.changes)


_TIMER: Final[Any] = sentinel("_TIMER")
"""Sentinel that marks a heap entry as a timer."""


class Schedule:
    """The simulation's clock and its pending actions.

    Entries are `(time, sequence, action, arguments)`. The sequence number breaks ties, so actions
    are never compared. Entries cannot be cancelled; an obsolete action must detect that it is
    obsolete when it runs.
    """

    __slots__ = ("_heap", "_sequence", "executed", "now")

    def __init__(self) -> None:
        self.now = 0.0
        """Seconds since the simulation started."""
        self.executed = 0
        """Number of actions executed so far."""
        self._heap: list[tuple[float, int, Callable[..., None], tuple[Any, ...]]] = []
        self._sequence = 0

    def at(self, time: float, action: Callable[..., None], *arguments: object) -> None:
        """Schedule `action(*arguments)` at `time`; a past time is treated as now."""
        self._sequence = sequence = self._sequence + 1
        if time < self.now:
            time = self.now
        heappush(self._heap, (time, sequence, action, arguments))

    def timers(self, fire: Callable[[SetTimer[Timer]], None]) -> Timers:
        """Create a set of timers that call `fire` when they expire."""
        return Timers(self, fire)

    def next_time(self) -> float | None:
        """Return the time of the next action, or None if there is none."""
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
        """Execute the earliest action; return False if there is none."""
        if self.next_time() is None:
            return False
        self._run_first()
        return True

    def run_until(self, time: float) -> None:
        """Execute all actions due up to and including `time`, and advance the clock to it."""
        heap = self._heap
        while heap and heap[0][0] <= time:
            self._run_first()
        self.now = max(self.now, time)

    def _run_first(self) -> None:
        """Remove the earliest entry, and execute it unless it is an obsolete timer."""
        time, _, action, arguments = heappop(self._heap)
        if action is _TIMER:
            timers, setting, changes = arguments
            if timers.settings.get(setting.timer) is not setting or changes != timers.changes:
                return
            action, arguments = timers.fire, (setting,)
        self.now = time
        self.executed += 1
        action(*arguments)


NativeSchedule: Final[type[Schedule] | None] = find_native("sim._schedule", "Schedule")


def new_schedule() -> Schedule:
    """Create an empty schedule, using the C implementation if it is available."""
    return (NativeSchedule or Schedule)()

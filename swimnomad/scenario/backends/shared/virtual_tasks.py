"""Concurrent coroutines in one simulated world, whose time advances when all of them are waiting.

The caller decides how far time advances, which lets a user watch the simulation and interact.
"""

import math
from collections.abc import Callable, Coroutine, Generator
from typing import Any, Protocol

Task = Coroutine[Any, Any, None]


class VirtualClock(Protocol):
    """The part of a simulated world that lets its time pass."""

    def run(self, until: float, must_stop: Callable[[], object] | None, /) -> bool:
        """Advance to `until` and return True, unless `must_stop` is true after an event."""
        ...


class VirtualAlarm:
    """Implements `Alarm`. It is the only thing that a virtual task may await."""

    __slots__ = ("condition", "has_rung", "time")

    def __init__(self) -> None:
        self.time = math.inf
        self.condition: Callable[[], bool] | None = None
        self.has_rung = False

    def wait(self, time: float, condition: Callable[[], bool] | None = None) -> VirtualAlarm:
        self.time, self.condition, self.has_rung = time, condition, False
        return self

    def ring(self) -> None:
        self.has_rung = True

    def __await__(self) -> Generator[VirtualAlarm]:
        yield self


class VirtualTasks:
    """A scheduler for the coroutines of one simulated world.

    The outcome depends on when each task was started, but not on the step sizes passed to
    `advance`. Tasks that are due at the same time resume in the order in which they were started.
    """

    def __init__(self, clock: VirtualClock) -> None:
        self._clock = clock
        self._started = 0
        self._tasks: dict[int, Task] = {}
        self._alarms: dict[int, VirtualAlarm] = {}
        """What each task is waiting for, by its number."""

    def start(self, coroutine: Task) -> None:
        """Run a coroutine until it waits for the first time."""
        self._started += 1
        self._step(self._started, coroutine)

    def run[T](
        self, coroutine: Coroutine[Any, Any, T], after_event: Callable[[], None] | None = None
    ) -> T:
        """Run a coroutine to completion, advancing the world as far as necessary.

        Consecutive calls interleave with other tasks as if they were parts of one coroutine.
        """
        results: list[T] = []

        async def main() -> None:
            results.append(await coroutine)

        task = main()
        try:
            self._step(0, task)
            while not results:
                if not self._resume_next():
                    self._run_world(math.inf, after_event)
        finally:
            self._tasks.pop(0, None)
            self._alarms.pop(0, None)
            task.close()  # It must clean up if the world or another task has raised an exception.
        return results[0]

    def advance(self, until: float, is_enough: Callable[[], bool] = lambda: False) -> bool:
        """Advance the world to `until`, stopping early once `is_enough` returns true.

        Returns:
            Whether `until` was reached and everything due by then has run.
        """
        has_arrived = False
        while True:
            while self._resume_next():
                has_arrived = False
            if has_arrived or is_enough():
                return has_arrived
            has_arrived = self._run_world(until, is_enough)

    def close(self) -> None:
        """Close all waiting coroutines."""
        tasks, self._tasks, self._alarms = self._tasks, {}, {}
        for task in tasks.values():
            task.close()

    def _run_world(self, until: float, is_enough: Callable[[], object] | None) -> bool:
        """Advance until a task is ready, at most to `until`; return whether that was reached."""
        stop, conditions = until, []
        for alarm in self._alarms.values():
            stop = min(stop, alarm.time)
            if alarm.condition is not None:
                conditions.append((alarm, alarm.condition))

        def is_any_ready() -> bool:
            found = False
            for alarm, condition in conditions:
                if not condition():
                    alarm.has_rung = found = True
            return found

        def must_stop() -> bool:
            return is_any_ready() | bool(is_enough and is_enough())

        if is_any_ready():  # Another task may have met a condition.
            return False
        if not self._clock.run(stop, must_stop if conditions else is_enough):
            return False
        for alarm in self._alarms.values():
            alarm.has_rung |= alarm.time <= stop
        return stop == until

    def _resume_next(self) -> bool:
        """Resume the oldest task that is ready, and return whether there was one."""
        if ready := [number for number, alarm in self._alarms.items() if alarm.has_rung]:
            number = min(ready)
            del self._alarms[number]
            self._step(number, self._tasks.pop(number))
        return bool(ready)

    def _step(self, number: int, task: Task) -> None:
        try:
            alarm = task.send(None)
        except StopIteration:
            return
        assert isinstance(alarm, VirtualAlarm), "a virtual task may only await a VirtualAlarm"
        self._tasks[number], self._alarms[number] = task, alarm

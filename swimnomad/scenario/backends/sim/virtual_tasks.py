"""Concurrent coroutines in one simulated world, whose time advances when all of them are waiting.

`run_to_end` drives a single coroutine and completes each wait immediately. Here the caller decides
how far time advances, which lets a user watch the simulation and interact with it.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Coroutine, Generator
from functools import partial
from typing import Any, TypeVar

from swimnomad.sim.schedule import Schedule

T = TypeVar("T")


class TimePasses:
    """An awaitable that suspends a task until `time`, or until `condition` becomes false.

    With `is_cut_short`, it also ends when another task starts, so that the waiting task can check
    again what is due.
    """

    __slots__ = ("condition", "is_cut_short", "time")

    def __init__(
        self,
        time: float,
        condition: Callable[[], bool] | None = None,
        *,
        is_cut_short: bool = False,
    ) -> None:
        self.time = time
        self.condition = condition
        self.is_cut_short = is_cut_short

    def __await__(self) -> Generator[TimePasses, None, None]:
        yield self


class VirtualTasks:
    """A scheduler for the coroutines of one simulated world.

    The outcome depends on when each task was started, but not on the step sizes passed to
    `advance`. Tasks that are due at the same time resume in the order in which they were started.
    """

    def __init__(self, schedule: Schedule) -> None:
        self._schedule = schedule
        self._started = 0
        self._is_new = False
        """Whether a task has started since the waiting tasks were last woken."""
        self._waiting: dict[int, tuple[TimePasses, Coroutine[Any, Any, None]]] = {}
        self._ready: list[int] = []
        """The tasks that are about to resume, last first."""
        self._is_held = False
        """Whether `run` has just returned, so that no other task may resume yet."""

    @property
    def is_busy(self) -> bool:
        """Whether any task is waiting."""
        return bool(self._waiting)

    def start(self, coroutine: Coroutine[Any, Any, None]) -> None:
        """Run a coroutine until it waits for the first time."""
        self._started += 1
        self._is_new = True
        self._step(self._started, coroutine)

    def run(self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Run a coroutine to completion, advancing the world as far as necessary.

        Consecutive calls interleave with other tasks as if they were parts of one coroutine.
        """
        results: list[T] = []

        async def main() -> None:
            results.append(await coroutine)
            self._is_held = True

        if self._is_held:
            self._step(0, main())
        else:
            self.start(main())
        while not results:
            self.advance(math.inf, lambda: bool(results))
        return results[0]

    def close(self) -> None:
        """Close all waiting coroutines."""
        waiting, self._waiting = self._waiting, {}
        for _, coroutine in waiting.values():
            coroutine.close()

    def advance(self, until: float, is_enough: Callable[[], bool] = lambda: False) -> bool:
        """Advance the world to `until`, stopping early once `is_enough` returns true.

        Returns:
            Whether `until` was reached and everything due by then has run.
        """
        schedule = self._schedule
        self._is_held = False
        self._resume_ready()
        while True:
            while self._is_new and not self._is_held:
                self._is_new = False
                self._resume(lambda wait: wait.is_cut_short)
            if is_enough():
                return False
            waits = [wait for wait, _ in self._waiting.values()]
            stop = min([until, *(wait.time for wait in waits)])
            has_conditions = any(wait.condition is not None for wait in waits)
            while (due := schedule.next_time()) is not None and due <= stop:
                schedule.step()
                if has_conditions and self._resume(_is_settled):
                    break
                if is_enough():
                    return False
            else:
                schedule.run_until(stop)
                if not self._resume(partial(_is_due, stop)):
                    return True

    def _resume(self, is_ready: Callable[[TimePasses], bool]) -> bool:
        """Resume the tasks that are ready, and return whether there were any."""
        ready = [number for number, (wait, _) in self._waiting.items() if is_ready(wait)]
        self._ready = sorted(ready, reverse=True)
        self._resume_ready()
        return bool(ready)

    def _resume_ready(self) -> None:
        while self._ready and not self._is_held:
            number = self._ready.pop()
            if number in self._waiting:  # An earlier task may have closed all tasks.
                _, coroutine = self._waiting.pop(number)
                self._step(number, coroutine)

    def _step(self, number: int, coroutine: Coroutine[Any, Any, None]) -> None:
        try:
            wait = coroutine.send(None)
        except StopIteration:
            return
        assert isinstance(wait, TimePasses), "a virtual task may only await TimePasses"
        self._waiting[number] = wait, coroutine


def _is_due(now: float, wait: TimePasses) -> bool:
    return wait.time <= now


def _is_settled(wait: TimePasses) -> bool:
    return wait.condition is not None and not wait.condition()

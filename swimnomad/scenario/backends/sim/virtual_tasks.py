"""Coroutines beside each other in one simulated world, which moves on when all of them wait.

`run_to_end` carries one coroutine through virtual time, and whatever it waits for passes at once.
Here the world runs as far as somebody wants it to: for people who watch it, and act meanwhile.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Generator
from functools import partial
from typing import Any, TypeVar

from swimnomad.sim.schedule import Schedule

T = TypeVar("T")


class TimePasses:
    """Awaited where a simulation has to go on, up to a time, or as long as a condition holds.

    With `is_cut_short` it may be over earlier, when something else was begun: who waits looks again
    at what is due.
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
        """Hand itself to what runs the coroutine."""
        yield self


class VirtualTasks:
    """The coroutines that live in one world.

    What happens depends on the moments at which they were started, and not on how far the world was
    run at one time. Those that are due together go on in the order in which they were started.
    """

    def __init__(self, schedule: Schedule) -> None:
        self._schedule = schedule
        self._started = 0
        self._is_new = False
        """Whether something was begun that others have not heard of."""
        self._waiting: dict[int, tuple[TimePasses, Coroutine[Any, Any, None]]] = {}

    def start(self, coroutine: Coroutine[Any, Any, None]) -> None:
        """Run a coroutine until it waits for the first time."""
        self._started += 1
        self._is_new = True
        self._go_on(self._started, coroutine)

    def run(self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Run a coroutine to its end, and the world as far as that takes."""
        results: list[T] = []

        async def main() -> None:
            results.append(await coroutine)

        self.start(main())
        while not results:
            self.advance(self._schedule.now + 1.0, lambda: bool(results))
        return results[0]

    def close(self) -> None:
        """End them all where they wait."""
        waiting, self._waiting = self._waiting, {}
        for _, coroutine in waiting.values():
            coroutine.close()

    def advance(self, until: float, is_enough: Callable[[], bool] = lambda: False) -> bool:
        """Run the world up to a time, or until there is enough, which is asked again and again.

        Returns:
            Whether it is that time, and everything due by then has happened.
        """
        schedule = self._schedule
        while True:
            while self._is_new:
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
        """Let those go on that are ready; whether there was one."""
        ready = [number for number, (wait, _) in self._waiting.items() if is_ready(wait)]
        for number in sorted(ready):
            if number in self._waiting:  # else one before it has ended them all
                _, coroutine = self._waiting.pop(number)
                self._go_on(number, coroutine)
        return bool(ready)

    def _go_on(self, number: int, coroutine: Coroutine[Any, Any, None]) -> None:
        try:
            wait = coroutine.send(None)
        except StopIteration:
            return
        assert isinstance(wait, TimePasses), "a task in virtual time waited for something else"
        self._waiting[number] = wait, coroutine


def _is_due(now: float, wait: TimePasses) -> bool:
    return wait.time <= now


def _is_settled(wait: TimePasses) -> bool:
    return wait.condition is not None and not wait.condition()

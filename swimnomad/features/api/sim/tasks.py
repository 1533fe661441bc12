"""Runs the real agent's coroutines as part of a simulated process.

They pause, starve and die with it, and their timeouts follow its clock.
"""

import logging
import math
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from functools import partial
from typing import Any

import outcome

from swimnomad.base.incremental import Incremental, run_now
from swimnomad.features.servers.sim.process_loop import ProcessLoop
from swimnomad.features.servers.sim.waits import Wait, Wake
from swimnomad.live.http import app
from swimnomad.live.logs.log import AgentLog
from swimnomad.live.logs.logging_bridge import LoggingBridge
from swimnomad.live.runtime.loop import CURRENT_LOOP, TimeLimit, current_loop
from swimnomad.nomad.client import rpc
from swimnomad.nomad.process import leaving
from swimnomad.nomad.routing import access
from swimnomad.sim.schedule import Schedule

Task = Coroutine[Wait, Any, None]


class Cancelled(BaseException):
    """Ends a task. Its clean-up must not wait."""


@dataclass
class _NoLimit:
    deadline: float = math.inf
    cancelled_caught: bool = False


class SimSignal:
    """A `Signal` for the tasks of one process."""

    def __init__(self, process: ProcessLoop) -> None:
        self._process = process
        self._waiting: dict[object, Wake] = {}

    def notify(self) -> None:
        for wake in self._waiting.values():
            wake(True)

    async def wait(self, deadline: float = math.inf) -> bool:
        key = object()

        def begin(wake: Wake) -> None:
            self._waiting[key] = wake
            if deadline < math.inf:
                self._process.set_timer(key, deadline, partial(wake, False))

        try:
            return bool(await Wait(begin))
        finally:
            del self._waiting[key]
            self._process.cancel_timer(key)


class SimTasks:
    """The `EventLoop` of a simulated process. Computation takes no simulated time.

    Attributes:
        process: Its clock and timers.
        log: Receives what the tasks write to Python's `logging`.
    """

    def __init__(self, process: ProcessLoop, schedule: Schedule, log: AgentLog) -> None:
        self.process, self.log = process, log
        self._schedule = schedule
        self._tasks: dict[Task, Wait | None] = {}
        """What each task waits for; None if it is ready or running."""
        self._ready: dict[Task, object] = {}
        """The tasks that can continue, with the outcome of their wait."""
        self._is_due = False
        """Whether the process is running the ready tasks, or will do so when it can."""

    def __contains__(self, task: Task) -> bool:
        """Return whether a task has been started and has not ended."""
        return task in self._tasks

    def start(self, task: Task) -> Task:
        """Run a task as soon as the process can, possibly at once. Never call it from a core."""
        self._tasks[task] = self._ready[task] = None
        self._run_in_time()
        return task

    def cancel(self, task: Task) -> None:
        """End a task, if it has not finished yet."""
        if task in self._tasks:
            self._ready.pop(task, None)
            self._step(task, partial(task.throw, Cancelled()))
            assert task not in self._tasks, "a cancelled task must not wait"

    def cancel_all(self) -> None:
        """End all tasks, because the process has exited."""
        for task in list(self._tasks):
            self.cancel(task)

    def _run_in_time(self) -> None:
        if self._ready and not self._is_due:
            self._is_due = True
            self.process.read(self._run_ready)

    def _run_ready(self) -> None:
        while self._ready:
            task = next(iter(self._ready))
            self._step(task, partial(task.send, self._ready.pop(task)))
        self._is_due = False

    def _step(self, task: Task, resume: Callable[[], Wait]) -> None:
        token = CURRENT_LOOP.set(self)
        try:
            wait = self._tasks[task] = resume()
        except StopIteration, Cancelled:
            del self._tasks[task]
        except Exception:
            del self._tasks[task]
            raise
        else:
            wait.begin(partial(self._wake, task, wait))
        finally:
            CURRENT_LOOP.reset(token)

    def _wake(self, task: Task, wait: Wait, result: object) -> None:
        if self._tasks.get(task) is wait:
            self._tasks[task], self._ready[task] = None, result
            # Deferred, because the caller may be a core that the task would call again.
            self._schedule.at(self._schedule.now, self._run_in_time)

    async def gather[T](
        self, calls: Sequence[Callable[[], Awaitable[T]]], count: int
    ) -> dict[int, T]:
        """Run calls until `count` have ended, and return their results by position."""
        ended: dict[int, outcome.Outcome[T]] = {}
        signal = self.signal()

        async def run(position: int) -> None:
            ended[position] = await outcome.acapture(calls[position])
            signal.notify()

        tasks = [self.start(run(position)) for position in range(len(calls))]
        try:
            while len(ended) < count:
                await signal.wait()
            return {position: result.unwrap() for position, result in ended.items()}
        finally:
            for task in tasks:
                self.cancel(task)

    # --- `EventLoop` implementation ---------------------------------------------------------------

    def now(self) -> float:
        return self.process.now

    def signal(self) -> SimSignal:
        return SimSignal(self.process)

    async def checkpoint(self) -> None:
        """Do nothing: a task can be busy only while the simulated time stands still."""

    async def first_of[T](
        self, main: Callable[[], Awaitable[T]], other: Callable[[], Awaitable[T]]
    ) -> T:
        return next(iter((await self.gather([main, other], 1)).values()))

    def client_timeout(self, seconds: float) -> AbstractContextManager[TimeLimit]:
        """Return no limit: real sockets have theirs in `listeners.py`, in real time."""
        return nullcontext(_NoLimit())

    async def run_sliced[T](self, work: Incremental[T]) -> T:
        return run_now(work)

    async def offload[T](self, call: Callable[[], T], subject: object, cost: int = 1) -> T:
        return call()


def _divert_to_node(record: logging.LogRecord) -> bool:
    """Move a simulated node's record to its log. A traceback also remains in `logging`."""
    loop = current_loop()
    if not isinstance(loop, SimTasks):
        return True
    LoggingBridge(loop.log).emit(record)
    return bool(record.exc_info)


for _logger in (app.logger, rpc.logger, leaving.logger, access.logger):
    _logger.addFilter(_divert_to_node)

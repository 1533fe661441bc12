"""Runs a function on asyncio's own selector loop."""

# mypy: disable-error-code="attr-defined, override"
# ruff: noqa: ANN401 - overrides methods of any signature

import asyncio
import selectors
from collections.abc import Callable, Coroutine
from typing import Any

from swimnomad.features.apps.sim.hooks.polling import Epoll
from swimnomad.features.apps.sim.net.state import READABLE, WRITABLE
from swimnomad.features.apps.sim.process import Process, running

_MASKS = {
    selectors.EVENT_READ: READABLE,
    selectors.EVENT_WRITE: WRITABLE,
    selectors.EVENT_READ | selectors.EVENT_WRITE: READABLE | WRITABLE,
}


class _Selector(selectors.SelectSelector):
    """A selector that exists on every platform, and does not round timeouts up."""

    def __init__(self, process: Process) -> None:
        super().__init__()
        self._epoll = Epoll(process)
        self.interrupt = self._epoll.interrupt
        self._keys: dict[int, selectors.SelectorKey] = {}

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        self._epoll.register(fileobj, _MASKS[events])
        key = super().register(fileobj, events, data)
        self._keys[key.fd] = key
        return key

    def unregister(self, fileobj: Any) -> selectors.SelectorKey:
        key = super().unregister(fileobj)
        del self._keys[key.fd]
        self._epoll.forget(key.fd)
        return key

    def modify(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        self.unregister(fileobj)
        return self.register(fileobj, events, data)

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        ready = []
        for descriptor, events in self._epoll.poll(timeout):
            key = self._keys[descriptor]
            can_read = selectors.EVENT_READ if events & ~WRITABLE else 0
            can_write = selectors.EVENT_WRITE if events & ~READABLE else 0
            ready.append((key, (can_read | can_write) & key.events))
        return ready


class _Loop(asyncio.SelectorEventLoop):
    """The standard loop. It keeps its tasks, and anything that schedules a callback wakes it."""

    def __init__(self, process: Process) -> None:
        self._process, self._scheduler = process, process.scheduler
        self._poller = _Selector(process)
        self.tasks: dict[asyncio.Task[Any], None] = {}
        super().__init__(self._poller)
        self.set_debug(False)

    def time(self) -> float:
        return self._scheduler.now

    def call_soon(self, callback: Any, *arguments: Any, context: Any = None) -> asyncio.Handle:
        if self._scheduler.current is not self._scheduler.main:  # A test may have set an event.
            self._poller.interrupt()
            self._process.wake()
        return super().call_soon(callback, *arguments, context=context)

    call_soon_threadsafe = call_soon  # type: ignore[assignment]

    def create_task(self, coro: Any, **options: Any) -> asyncio.Task[Any]:
        return self.watch(super().create_task(coro, **options))

    def watch(self, task: asyncio.Task[Any]) -> asyncio.Task[Any]:
        """Keep a task until it ends, and then look at its exception."""
        if task.done():  # It was eager.
            self._on_done(task)
        elif task not in self.tasks:
            self.tasks[task] = None
            task.add_done_callback(self._on_done)
        return task

    def _on_done(self, task: asyncio.Task[Any]) -> None:
        self.tasks.pop(task, None)
        self._process.exceptions.note_task_end(task)

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        has_failed = self._process.exceptions.note_loop_error(context)
        # The garbage collector may find a task between two turns.
        if has_failed and running.process is not self._process:
            self._process.wake()


class AsyncioMain:
    """Does what `asyncio.run` does, in a repeatable order."""

    def __init__(self, process: Process, main: Callable[[], Coroutine[Any, Any, None]]) -> None:
        self._process, self._main = process, main
        self._loop: _Loop | None = None
        self._task: asyncio.Task[None] | None = None

    def run(self) -> None:
        self._loop = loop = _Loop(self._process)
        self._task = loop.create_task(self._main())
        self._finish(loop, [self._task])
        self._end_tasks(loop)
        loop.run_until_complete(loop.shutdown_asyncgens())

    def close(self) -> None:
        """Close the loop and its transports, when the process is discarded."""
        assert self._loop is not None
        try:
            self.abort()
            self._loop.run_until_complete(asyncio.sleep(0))
            self._end_tasks(self._loop)
        finally:
            self._loop.close()
            self._loop = self._task = None

    def _end_tasks(self, loop: _Loop) -> None:
        while tasks := self._cancel_tasks(loop):
            self._finish(loop, tasks)

    def cancel(self) -> None:
        """Cancel the main task. As in `asyncio.run`, the others follow when it has ended."""
        if self._task is not None:
            self._task.cancel()

    def abort(self) -> None:
        """Cancel all tasks, and abort the transports, which would warn when they are dropped."""
        if self._loop is not None:
            self._cancel_tasks(self._loop)
            for transport in list(self._loop._transports.values()):
                if transport._sock is not None:
                    transport.abort()

    @staticmethod
    def _finish(loop: _Loop, tasks: list[asyncio.Task[Any]]) -> None:
        """Run the loop until the tasks have ended, without retrieving their exceptions."""
        while tasks:
            ended = loop.create_future()
            tasks.pop().add_done_callback(ended.set_result)
            loop.run_until_complete(ended)

    @staticmethod
    def _cancel_tasks(loop: _Loop) -> list[asyncio.Task[Any]]:
        # Tasks that were constructed directly are numbered in their default names.
        unwatched = asyncio.all_tasks(loop) - loop.tasks.keys()
        for task in sorted(unwatched, key=lambda task: (len(task.get_name()), task.get_name())):
            loop.watch(task)
        tasks = list(loop.tasks)
        for task in tasks:
            task.cancel()
        return tasks

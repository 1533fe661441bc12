"""asyncio's selector loop on simulated sockets and time, run one iteration at a time."""

# asyncio has no public interface for that, and its private names have no type stubs.
# mypy: disable-error-code="attr-defined, override"
# ruff: noqa: ANN401

from __future__ import annotations

import asyncio
import math
import selectors
import threading
import weakref
from asyncio.selector_events import BaseSelectorEventLoop
from collections.abc import Callable, Coroutine
from heapq import heappop
from itertools import count
from typing import Any, NoReturn

from swimnomad.sim.app.loop_state import LoopState
from swimnomad.sim.app.net.table import FIRST_DESCRIPTOR
from swimnomad.sim.app.running import Process, running

RETRIEVAL_SECONDS = 30.0
"""Time for which an asyncio task's exception may stay unretrieved while the task is referenced."""
CLOCK_RESOLUTION = 1e-9


class _Task(asyncio.Task[Any]):
    """A task with a repeatable hash, because programs iterate over sets of tasks."""

    def __init__(
        self, coro: Coroutine[Any, Any, Any], *, loop: AsyncioLoop, **options: Any
    ) -> None:
        self._number = next(loop.numbers)
        super().__init__(coro, loop=loop, **options)
        loop.watch(self)

    def __hash__(self) -> int:
        return self._number


class _Selector(selectors._BaseSelectorImpl):
    def __init__(self, process: Process) -> None:
        super().__init__()
        self._process = process

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        key = super().register(fileobj, events, data)
        if key.fd < FIRST_DESCRIPTOR:
            self._process.refuse("real sockets and pipes")
        self._process.sockets.changed[key.fd] = None
        return key

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        table, ready = self._process.sockets, []
        for descriptor in list(table.changed):
            key = self._fd_to_key.get(descriptor)
            if key and (events := key.events & table.ready_events(descriptor)):
                ready.append((key, events))
            else:
                del table.changed[descriptor]
        return ready


class AsyncioLoop(BaseSelectorEventLoop):
    """The standard loop with its transports. It never waits, and has no threads."""

    def __init__(self, process: Process) -> None:
        self._process = process
        super().__init__(_Selector(process))
        self.set_debug(False)
        self._thread_id: int | None = threading.get_ident()  # Makes `is_running` true.
        self._failed: list[asyncio.Task[Any]] = []
        self.numbers = count()
        self.tasks: dict[asyncio.Task[Any], None] = {}
        hooks = self._asyncgen_firstiter_hook, self._asyncgen_finalizer_hook
        self.state = LoopState("asyncio", hooks, self)
        self.set_task_factory(None)
        self.create_task(process.main()).add_done_callback(lambda _: self.cancel(all_tasks=True))

    # The interface to the process.

    def step(self) -> bool:
        """Run the callbacks that are ready, and return whether there was anything to do."""
        ready, timers, process = self._ready, self._scheduled, self._process
        if process.sockets.changed:
            self._process_events(self._selector.select())
        due = process.now + CLOCK_RESOLUTION
        while timers and (timers[0]._when <= due or timers[0]._cancelled):
            timer = heappop(timers)
            timer._scheduled = False
            if not timer._cancelled:
                ready.append(timer)
        if not ready:
            return bool(self._failed) and self._release_failed()
        for _ in range(len(ready)):
            handle = ready.popleft()
            if not handle._cancelled:
                handle._run()
        return True

    def deadline(self) -> float:
        """Return the time of the next timer."""
        return float(self._scheduled[0]._when) if self._scheduled else math.inf

    def busy_coroutine(self) -> object:
        """Return the coroutine of a task that is ready, or None."""
        owners = (getattr(handle._callback, "__self__", None) for handle in self._ready)
        return next((task.get_coro() for task in owners if isinstance(task, asyncio.Task)), None)

    def cancel(self, *, all_tasks: bool = False) -> None:
        """Cancel the main task. As in `asyncio.run`, the others follow when it has ended."""
        if not all_tasks:
            next(iter(self.tasks)).cancel()
            return
        # Tasks that were constructed directly are numbered in their default names.
        unwatched = asyncio.all_tasks(self) - self.tasks.keys()
        for task in sorted(unwatched, key=lambda task: (len(task.get_name()), task.get_name())):
            self.watch(task)
        for task in list(self.tasks):
            task.cancel()

    def disconnect(self) -> None:
        """Abort the transports, which would otherwise warn when they are collected."""
        for transport in list(self._transports.values()):
            if transport._sock is not None:
                transport.abort()

    def close(self) -> None:
        self._thread_id = None
        super().close()

    # Tasks and their exceptions.

    def set_task_factory(self, factory: Any) -> None:
        def create(loop: Any, coro: Any, **options: Any) -> Any:
            if factory is None:
                return _Task(coro, loop=loop, **options)
            return self.watch(factory(loop, coro, **options))

        if factory is not None and factory is getattr(asyncio, "eager_task_factory", None):
            super().set_task_factory(asyncio.create_eager_task_factory(_Task))
        else:
            super().set_task_factory(create)

    def watch(self, task: asyncio.Task[Any]) -> asyncio.Task[Any]:
        """Keep a task until it ends, and then check that its exception is retrieved."""
        if task.done():  # It was eager.
            self._on_done(task)
        elif task not in self.tasks:
            self.tasks[task] = None
            task.add_done_callback(self._on_done)
        return task

    def _on_done(self, task: asyncio.Task[Any]) -> None:
        self.tasks.pop(task, None)
        if task._log_traceback:
            self._failed.append(task)

    def _release_failed(self) -> bool:
        # Without another reference, the task reports its exception right here.
        reference = weakref.ref(self._failed.pop(0))
        if (task := reference()) and task._log_traceback:
            self.call_later(RETRIEVAL_SECONDS, self._check_retrieved, task)
        return True

    def _check_retrieved(self, task: asyncio.Task[Any]) -> None:
        if task._log_traceback and (error := task.exception()):
            error.add_note(f"Nothing awaited this task within {RETRIEVAL_SECONDS:g} s.")
            self._process.fail(error, RETRIEVAL_SECONDS)

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        error = context.get("exception")
        # A transport leaves its error in a plain future, for a `wait_closed` that may never come.
        if isinstance(error, OSError) and type(context.get("future")) is asyncio.Future:
            return
        if error is None or isinstance(error, asyncio.CancelledError):
            return
        if running.process is self._process:
            self._process.fail(error)

    # What differs from a real loop.

    def time(self) -> float:
        return self._process.now

    def call_soon(self, callback: Any, *arguments: Any, context: Any = None) -> asyncio.Handle:
        if running.process is not self._process:  # For example, a test has set an event.
            self._process.wake()
        handle = asyncio.Handle(callback, arguments, self, context)
        self._ready.append(handle)
        return handle

    def call_soon_threadsafe(self, *arguments: Any, **options: Any) -> asyncio.Handle:
        if threading.get_ident() != self._process.thread:
            self._process.refuse("threads")
        return self.call_soon(*arguments, **options)

    def run_in_executor(
        self, executor: object, function: Callable[..., object], *arguments: object
    ) -> asyncio.Future[Any]:
        async def call() -> object:
            return function(*arguments)

        return _Task(call(), loop=self)

    def _make_subprocess_transport(self, *_: object, **__: object) -> NoReturn:
        self._process.refuse("subprocesses")

    def _refuse_local_transport(self, *_: object, **__: object) -> NoReturn:
        self._process.refuse("Unix sockets and pipes")

    def _ignore(self, *_: object) -> None:
        pass

    create_unix_connection = create_unix_server = _refuse_local_transport
    connect_read_pipe = connect_write_pipe = _refuse_local_transport
    _make_self_pipe = _close_self_pipe = _write_to_self = _check_thread = _ignore
    # Programs install signal handlers routinely. No signal ever arrives.
    add_signal_handler = remove_signal_handler = _ignore  # type: ignore[assignment]

"""asyncio and trio event loops that run only when asked, on a clock that the caller sets.

Neither library has a public interface for that. All uses of their private names are in this file.
"""

from __future__ import annotations

import asyncio
import math
import random
import sys
import threading
import warnings
import weakref
from collections.abc import Callable, Coroutine, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from contextvars import copy_context
from functools import partial
from itertools import count
from types import SimpleNamespace
from typing import Any, NoReturn, Protocol

import trio
from trio._core import _run

from swimnomad.errors import UsageError

RETRIEVAL_SECONDS = 30.0
"""Time for which an asyncio task's exception may stay unretrieved while the task is referenced."""
_trio: Any = _run


class LoopOwner(Protocol):
    """The process that a loop belongs to."""

    now: float
    wake: Callable[[], None]

    async def main(self) -> None: ...

    def fail(self, error: BaseException, ago: float = 0.0) -> None: ...

    def count_iteration(self) -> None: ...


def _refusing(what: str) -> Any:  # noqa: ANN401 - replaces methods of any signature
    def refuse(*_: object, **__: object) -> NoReturn:
        # Not an OSError, which the application would take for a network problem.
        raise UsageError(f"{what} are not simulated; give the application a fake in its place")

    return refuse


@contextmanager
def _isolated(library: str, trio_state: dict[str, object]) -> Iterator[None]:
    """Hide any event loop that runs the simulation itself, as in the lab or a notebook."""
    state, sniffio = vars(_trio.GLOBAL_RUN_CONTEXT), _trio.sniffio_library
    outer, name, hooks = dict(state), sniffio.name, sys.get_asyncgen_hooks()
    with ExitStack() as stack:
        if loop := asyncio._get_running_loop():
            if task := asyncio.current_task():
                asyncio._leave_task(loop, task)
                stack.callback(asyncio._enter_task, loop, task)
            asyncio._set_running_loop(None)
            stack.callback(asyncio._set_running_loop, loop)
        try:
            state.clear()
            state.update(trio_state)
            sniffio.name = library
            yield
        finally:
            state.clear()
            state.update(outer)
            sniffio.name = name
            sys.set_asyncgen_hooks(*hooks)


class _Task(asyncio.Task[Any]):
    """A task with a repeatable hash, because `TaskGroup` and `wait` iterate over sets of tasks."""

    def __init__(self, loop: AsyncioLoop, coro: Coroutine[Any, Any, Any], **options: Any) -> None:  # noqa: ANN401
        self._number = next(loop.numbers)
        super().__init__(coro, loop=loop, **options)
        loop.tasks[self] = None
        self.add_done_callback(loop.on_done)

    def __hash__(self) -> int:
        return self._number


class AsyncioLoop(asyncio.BaseEventLoop):
    """The standard loop, with a selector that stops it instead of waiting."""

    run_in_executor = _refusing("threads")
    subprocess_exec = subprocess_shell = _refusing("subprocesses")
    create_connection = create_server = create_datagram_endpoint = _refusing("sockets")
    create_unix_connection = create_unix_server = connect_accepted_socket = _refusing("sockets")
    sock_connect = sock_accept = sock_sendall = sock_sendto = sock_sendfile = _refusing("sockets")
    sock_recv = sock_recv_into = sock_recvfrom = sock_recvfrom_into = _refusing("sockets")
    getaddrinfo = getnameinfo = _refusing("sockets and name lookups")
    add_reader = add_writer = connect_read_pipe = connect_write_pipe = _refusing(
        "sockets and pipes"
    )

    def __init__(self, owner: LoopOwner) -> None:
        super().__init__()
        self._owner = owner
        self._selector = self
        self._deadline = math.inf
        self._thread = threading.get_ident()
        self._failed: list[asyncio.Task[Any]] = []
        self.numbers = count()
        self.tasks: dict[asyncio.Task[Any], None] = {}
        self.set_task_factory(_Task)  # type: ignore[arg-type]
        self.create_task(owner.main()).add_done_callback(lambda _: self.cancel(all_tasks=True))

    def entered(self) -> AbstractContextManager[None]:
        self._thread = threading.get_ident()  # The lab starts a simulation in a worker thread.
        return _isolated("asyncio", {})

    def run(self) -> float:
        """Run until every task waits, and return the time of the next timer."""
        self.run_forever()
        return self._deadline

    def cancel(self, *, all_tasks: bool = False) -> None:
        """Cancel the main task. As in `asyncio.run`, the others follow when it has ended."""
        for task in list(self.tasks)[: None if all_tasks else 1]:
            task.cancel()

    def time(self) -> float:
        return self._owner.now

    def select(self, timeout: float | None) -> None:
        if timeout != 0 and not self._failed:
            self._deadline = self.time() + (timeout or math.inf)
            self.stop()
        self._owner.count_iteration()
        while timeout != 0 and self._failed:
            # Without another reference, the task reports its exception right here.
            reference = weakref.ref(self._failed.pop(0))
            if task := reference():
                self.call_later(RETRIEVAL_SECONDS, self._check_retrieved, task)

    def on_done(self, task: asyncio.Task[Any]) -> None:
        del self.tasks[task]
        if task._log_traceback:
            self._failed.append(task)

    def _check_retrieved(self, task: asyncio.Task[Any]) -> None:
        if task._log_traceback and (error := task.exception()):
            error.add_note(f"Nothing awaited this task within {RETRIEVAL_SECONDS:g} s.")
            self._owner.fail(error, RETRIEVAL_SECONDS)

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        if self.is_running() and (error := context.get("exception")):
            self._owner.fail(error)

    def _call_soon(self, *arguments: object) -> object:
        if not self.is_running():  # For example, a test has set one of the application's events.
            self._owner.wake()
        return super()._call_soon(*arguments)  # type: ignore[misc]

    def call_soon_threadsafe(self, *arguments: Any, **options: Any) -> asyncio.Handle:  # type: ignore[override]  # noqa: ANN401
        if threading.get_ident() != self._thread:
            _refusing("threads")()
        return self.call_soon(*arguments, **options)

    # Programs install signal handlers routinely. No signal ever arrives.
    add_signal_handler = remove_signal_handler = _process_events = lambda *_: None  # type: ignore[assignment]


class _Runner(_run.Runner):
    current_trio_token = _refusing("threads, subprocesses and signals")

    def close(self) -> None:
        """Do nothing: there are no file descriptors or signal handlers."""


class TrioLoop:
    """trio's scheduler without I/O. The order of ready tasks is random, but follows the seed."""

    def __init__(self, owner: LoopOwner, seed: str) -> None:
        self._owner, self._rng = owner, random.Random(seed)
        self._scope = trio.CancelScope()
        self._calls: list[Callable[[], object]] = []
        fake: Any = SimpleNamespace
        refuse = _refusing("sockets and pipes")
        self._network = fake(socket=refuse, getaddrinfo=refuse, getnameinfo=refuse)
        self._runner = runner = _Runner(
            clock=fake(
                start_clock=lambda: None,
                current_time=lambda: owner.now,
                deadline_to_sleep_time=lambda deadline: deadline - owner.now,
            ),
            instruments=_trio.Instruments(()),
            io_manager=fake(
                process_events=lambda _: None,
                notify_closing=lambda _: None,
                wait_readable=refuse,
                wait_writable=refuse,
            ),
            entry_queue=fake(
                task=trio.sleep_forever,
                run_sync_soon=lambda *call: self._calls.append(partial(*call)),
            ),
            ki_manager=fake(),
            system_context=copy_context(),
            strict_exception_groups=True,
        )
        self.tasks = runner.tasks
        self.entered = partial(_isolated, "trio", {"runner": runner})
        self._steps = _trio.unrolled_run(
            runner, self._main, (), host_uses_signal_set_wakeup_fd=True
        )
        with self.entered():
            next(self._steps)

    async def _main(self) -> None:
        trio.socket.set_custom_socket_factory(self._network)
        trio.socket.set_custom_hostname_resolver(self._network)
        with self._scope:
            await self._owner.main()

    def run(self) -> float:
        """Run until every task waits, and return the time of the next deadline."""
        runner = self._runner
        runner.asyncgens.install_hooks(runner)
        batch: list[trio.lowlevel.Task] = []
        while runner.tasks:
            while self._calls:
                self._calls.pop(0)()
            runner.deadlines.expire(self._owner.now)
            ready = runner.runq
            if not batch:
                self._owner.count_iteration()
                batch = sorted(ready, key=lambda task: task._counter)
                self._rng.shuffle(batch)
                ready.clear()
            if not batch:
                break
            # trio shuffles with a global generator, so it gets one task at a time.
            runner.runq = type(ready)([batch.pop()])
            with suppress(StopIteration):
                self._steps.send(())
            ready += runner.runq
            runner.runq = ready
        return runner.deadlines.next_deadline()

    def cancel(self, *, all_tasks: bool = False) -> None:
        """Cancel the main task, and with it all others."""
        self._scope.cancel()

    def close(self) -> None:
        with warnings.catch_warnings(action="ignore"):  # A task may have ignored its cancellation.
            self._steps.close()

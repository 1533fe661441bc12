"""Threads that run only when the scheduler of their process lets them."""

# ruff: noqa: ANN401 - uses private attributes of the standard library

import asyncio
import copy
import math
import queue
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from functools import partial, wraps
from multiprocessing.pool import ApplyResult, IMapIterator, IMapUnorderedIterator, MapResult
from typing import Any

import outcome

from swimnomad.features.apps.sim.hooks.locks import adopt_locks
from swimnomad.features.apps.sim.hooks.redirect import Simulated, original, outside
from swimnomad.features.apps.sim.process import Process, running
from swimnomad.features.apps.sim.scheduler import SimulatedThread

_SIMULATED = "_swimnomad_thread"
"""The attribute of a `threading.Thread` that holds its `SimulatedThread`."""


def _start(process: Process, thread: Any) -> None:
    if thread.ident is not None:
        raise RuntimeError("threads can only be started once")
    simulated, is_daemon = SimulatedThread(thread), thread.daemon
    vars(thread).update(
        {_SIMULATED: simulated, "run": partial(_run, process, simulated, thread.run)}
    )
    with outside():
        if process.must_adopt_locks():
            adopt_locks()
        thread._daemonic = True  # It may never run again, and must not keep Python from exiting.
        original(threading.Thread, "start")(thread)
    thread._daemonic = is_daemon
    process.scheduler.add(simulated)
    process.scheduler.offer_switch()


def _run(process: Process, thread: SimulatedThread, run: Callable[[], None]) -> None:
    thread.gate.wait()
    del vars(thread.real)["run"]
    process.enter_thread()
    try:
        if not process.scheduler.is_closing:
            with suppress(SystemExit):
                run()
    except BaseException as error:
        process.fail(error)
    finally:
        del vars(thread.real)[_SIMULATED]
        running.process = None
        process.scheduler.finish(thread)


def install() -> None:
    real_join = threading.Thread.join

    @wraps(real_join)
    def join(thread: threading.Thread, timeout: float | None = None) -> None:
        """Outside a process, a simulated thread cannot end, so this returns at once."""
        if (simulated := vars(thread).get(_SIMULATED)) is None:
            real_join(thread, timeout)
        elif (process := running.process) is not None:
            if simulated is process.scheduler.current:
                raise RuntimeError("cannot join current thread")
            seconds = math.inf if timeout is None else timeout
            process.scheduler.wait(seconds, lambda: simulated.is_done)

    threading.Thread.join = join  # type: ignore[assignment, method-assign]


def _start_new_thread(
    _: Process, function: Callable[..., object], arguments: Any, options: Any = None
) -> int | None:
    thread = threading.Thread(target=function, args=arguments, kwargs=options, daemon=True)
    thread.start()
    return thread.ident


def _start_thread_soon(
    _: Process, fn: Callable[[], object], deliver: Callable[[Any], object], name: str | None = None
) -> None:
    """Start a thread for trio, whose own pool is shared by all nodes and by real threads."""
    threading.Thread(target=lambda: deliver(outcome.capture(fn)), name=name, daemon=True).start()


def _on_own_pool(
    method: str, process: Process, pool: Any, /, *arguments: Any, **options: Any
) -> Any:
    """Call a method of the node's copy of a pool, so that nodes do not run each other's jobs."""
    if not process.is_isolated:
        if pool not in process.pools:
            process.pools[pool] = own = copy.copy(pool)
            own._work_queue, own._threads = queue.SimpleQueue(), set()
            own._idle_semaphore, own._shutdown_lock = threading.Semaphore(0), threading.Lock()
        pool = process.pools[pool]
    return original(ThreadPoolExecutor, method)(pool, *arguments, **options)


def _submit(process: Process, pool: Any, /, *arguments: Any, **options: Any) -> Any:
    """Submit a job. Its future would keep a failed assertion to itself."""

    def on_done(job: Future[object]) -> None:
        if not job.cancelled():
            process.exceptions.note_job_end(original(Future, "exception")(job))

    future = _on_own_pool("submit", process, pool, *arguments, **options)
    future.add_done_callback(on_done)
    return future


def _exception(process: Process, job: Future[object], timeout: float | None = None) -> Any:
    if (error := original(Future, "exception")(job, timeout)) is not None:
        process.exceptions.note_retrieved(error)
    return error


def _wrap_future(process: Process, /, *arguments: Any, **options: Any) -> Any:
    future = original(asyncio, "wrap_future")(*arguments, **options)
    future.add_done_callback(process.exceptions.note_wrapped_job_end)
    return future


def _set_result(cls: type, process: Process, result: object, index: int, job: Any) -> None:
    """Store the outcome of a job of `multiprocessing`'s thread pool, which may never be read."""
    has_succeeded, value = job
    process.exceptions.note_job_end(None if has_succeeded else value)
    original(cls, "_set")(result, index, job)


_POOL_RESULTS = (ApplyResult, MapResult, IMapIterator, IMapUnorderedIterator)
FUNCTIONS: dict[str, Simulated] = {
    "_thread:start_new_thread": _start_new_thread,
    "asyncio:wrap_future": _wrap_future,
    "trio.lowlevel:start_thread_soon": _start_thread_soon,
}
METHODS: list[tuple[type, str, Simulated]] = [
    (threading.Thread, "start", _start),
    (Future, "exception", _exception),
    (ThreadPoolExecutor, "submit", _submit),
    (ThreadPoolExecutor, "shutdown", partial(_on_own_pool, "shutdown")),
    *((cls, "_set", partial(_set_result, cls)) for cls in _POOL_RESULTS),
]

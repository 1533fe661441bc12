"""Passes calls to the thread that has created a simulation, through that thread's event loop.

The nodes of an `app` are greenlets, which cannot move to another thread. During
`await asyncio.to_thread(sim.run, …)` their own thread is idle, and can do the work.
"""

import asyncio
import sys
import threading
import traceback
from collections.abc import Callable
from concurrent.futures import Future, wait
from contextlib import suppress

import outcome
import trio  # noqa: TID251 - the caller's own event loop

from swimnomad.errors import UsageError

START_SECONDS = 10.0
"""Real time within which an event loop must start a call. It may be waiting for the caller."""


class HomeThread:
    """The thread that creates this object."""

    def __init__(self) -> None:
        self._thread, self._loop = threading.get_ident(), asyncio._get_running_loop()

    def call[T](self, function: Callable[[], T]) -> T:
        """Call a function on that thread if it runs an event loop, and otherwise on this one.

        Raises:
            UsageError: If the loop is blocked.
        """
        if threading.get_ident() == self._thread or not (call_soon := self._scheduler()):
            return function()
        ending: Future[outcome.Outcome[T]] = Future()

        def run() -> None:
            if ending.set_running_or_notify_cancel():
                ending.set_result(outcome.capture(function))

        call_soon(run)
        wait([ending], START_SECONDS)
        if ending.cancel():
            text = "the event loop of the thread that created this simulation is blocked"
            raise UsageError(f"{text}; await the call, or make it on that thread")
        return ending.result().unwrap()

    def _scheduler(self) -> Callable[[Callable[[], None]], object] | None:
        """Return the function that schedules a call on the thread's event loop, if it has one."""
        if self._loop is not None and self._loop.is_running():
            return self._loop.call_soon_threadsafe
        # A fixture may have created the simulation before the test's loop started.
        innermost = sys._current_frames().get(self._thread)
        for frame, _ in traceback.walk_stack(innermost) if innermost else ():
            if frame.f_code is asyncio.BaseEventLoop.run_forever.__code__:
                loop: asyncio.BaseEventLoop = frame.f_locals["self"]
                return loop.call_soon_threadsafe
        with suppress(RuntimeError):  # This is not one of trio's worker threads.
            return trio.from_thread.run_sync(trio.lowlevel.current_trio_token).run_sync_soon
        return None

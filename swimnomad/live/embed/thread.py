"""The gossip thread, and how trio and asyncio code waits for its futures."""

import os
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from typing import ClassVar, NoReturn, Protocol
lazy import asyncio

import trio

from swimnomad.errors import UsageError
from swimnomad.live.embed.options import MemberOptions
from swimnomad.live.embed.session import MemberSession


class GossipThread:
    """A trio loop shared by all members of a process. It ends when the last one releases it.

    One loop costs far less than one per member, whose threads would compete for the GIL.
    """

    _lock: ClassVar[threading.Lock] = threading.Lock()
    _shared: ClassVar[GossipThread | None] = None

    def __init__(self) -> None:
        self._users = 0
        self._unused = trio.Event()
        started = Future[trio.lowlevel.TrioToken]()

        async def serve() -> None:
            started.set_result(trio.lowlevel.current_trio_token())
            await self._unused.wait()

        def run() -> None:
            try:
                trio.run(serve)
            except OSError as error:  # too many open files
                started.set_exception(error)

        # A daemon, because Python waits for other threads before `atexit` lets members leave.
        threading.Thread(target=run, name="swimnomad gossip", daemon=True).start()
        self._token = started.result()

    @classmethod
    def acquire(cls) -> GossipThread:
        """Return the thread, starting it if necessary."""
        with cls._lock:
            thread = cls._shared = cls._shared or cls()
            thread._users += 1
            return thread

    def release(self) -> None:
        """Undo one `acquire`."""
        with self._lock:
            self._users -= 1
            if not self._users:
                GossipThread._shared = None
                self.call_soon(self._unused.set)

    def call_soon(self, function: Callable[[], object]) -> bool:
        """Call a function that cannot raise in the thread; return False if the thread has ended."""
        try:
            self._token.run_sync_soon(function)
        except trio.RunFinishedError:
            return False
        return True

    @classmethod
    def forget(cls) -> None:
        """Reset the state in a forked child, which has none of its parent's threads."""
        cls._lock, cls._shared = threading.Lock(), None


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=GossipThread.forget)


class SimulatedProcess(Protocol):
    """What `join` needs from the simulator, which this package cannot import."""

    def default_name(self) -> str: ...

    def join(self, options: MemberOptions) -> MemberSession: ...

    def fail_here(self, error: UsageError) -> NoReturn: ...


class _Simulated(threading.local):
    process: SimulatedProcess | None = None


simulated = _Simulated()
"""Holds the simulated process whose code the current thread is running, if any."""


def _in_trio() -> bool:
    try:
        trio.lowlevel.current_task()
    except RuntimeError:
        return False
    return True


async def result_of[T](future: Future[T], *, shield: bool = False) -> T:
    """Wait for a future in trio or asyncio. Cancellation does not affect the future.

    Args:
        future: The future, which any thread may complete.
        shield: Whether to wait even in a cancelled trio scope. asyncio needs no shield, because it
            delivers a cancellation only once.
    """
    wake: Callable[[], object]

    def on_done(_: object) -> None:
        with suppress(RuntimeError):  # the caller's loop has ended
            wake()

    if _in_trio():
        done = trio.Event()
        wake = partial(trio.lowlevel.current_trio_token().run_sync_soon, done.set)
        future.add_done_callback(on_done)
        with trio.CancelScope(shield=shield):
            await done.wait()
    else:
        finished = asyncio.Event()
        wake = partial(asyncio.get_running_loop().call_soon_threadsafe, finished.set)
        future.add_done_callback(on_done)
        await finished.wait()
    return future.result()

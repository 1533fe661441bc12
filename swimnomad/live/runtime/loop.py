"""The event loop, as the HTTP application, the log and the event streams use it.

It is trio, except while a simulated node runs that code in virtual time.

The simulator's event heap then resumes the handlers, because trio cannot nest in a script's own
event loop. So a handler waits only through this module, and never through trio.
"""

import math
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager
from contextvars import ContextVar
from typing import Final, Protocol

import trio

from swimnomad.base.incremental import Incremental
from swimnomad.live.runtime import timeslices


class Signal(Protocol):
    """A condition variable without a lock."""

    def notify(self) -> None:
        """Wake the tasks that are waiting now."""

    async def wait(self, deadline: float = math.inf) -> bool:
        """Wait for the next `notify`; return False if the deadline came first."""


class TimeLimit(Protocol):
    """The part of `trio.CancelScope` that callers of `client_timeout` use."""

    deadline: float
    cancelled_caught: bool


class EventLoop(Protocol):
    """The ways to wait that both real and simulated agents have."""

    def now(self) -> float:
        """Return the monotonic time in seconds."""

    def signal(self) -> Signal:
        """Return a new signal."""

    async def checkpoint(self) -> None:
        """Let other tasks run, if a busy task could starve them."""

    async def first_of[T](
        self, main: Callable[[], Awaitable[T]], other: Callable[[], Awaitable[T]]
    ) -> T:
        """Start both in this order, return the first result, and cancel the remaining call."""

    def client_timeout(self, seconds: float) -> AbstractContextManager[TimeLimit]:
        """Limit the time for which a block waits for an HTTP client's socket."""

    async def run_sliced[T](self, work: Incremental[T]) -> T:
        """See `timeslices.run_sliced`."""

    async def offload[T](self, call: Callable[[], T], subject: object, cost: int = 1) -> T:
        """See `timeslices.offload`."""


class _TrioSignal:
    def __init__(self) -> None:
        self._waiting = trio.lowlevel.ParkingLot()

    def notify(self) -> None:
        self._waiting.unpark_all()

    async def wait(self, deadline: float = math.inf) -> bool:
        with trio.move_on_at(deadline):
            await self._waiting.park()
            return True
        return False


class _TrioLoop:
    now = staticmethod(trio.current_time)
    signal = _TrioSignal
    checkpoint = staticmethod(trio.lowlevel.checkpoint)
    client_timeout = staticmethod(trio.move_on_after)
    run_sliced = staticmethod(timeslices.run_sliced)
    offload = staticmethod(timeslices.offload)

    async def first_of[T](
        self, main: Callable[[], Awaitable[T]], other: Callable[[], Awaitable[T]]
    ) -> T:
        results: list[T] = []
        errors: list[Exception] = []

        async def run(call: Callable[[], Awaitable[T]]) -> None:
            try:
                results.append(await call())
            except Exception as error:  # Raised outside the nursery, which would wrap it.
                errors.append(error)
            nursery.cancel_scope.cancel()

        async with trio.open_nursery() as nursery:
            nursery.start_soon(run, other)
            await run(main)
        if errors:
            raise errors[0]
        return results[0]


TRIO: Final[EventLoop] = _TrioLoop()
CURRENT_LOOP: Final = ContextVar[EventLoop]("swimnomad event loop", default=TRIO)
current_loop: Final = CURRENT_LOOP.get

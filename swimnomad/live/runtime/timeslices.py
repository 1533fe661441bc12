"""Runs long computations on the event loop in short time slices.

A Raft leader steps down after 0.5 s without a quorum, and a heartbeat needs about ten turns of the
loop. So however many large requests an agent serves, only one of them runs in a turn, and the loop
is idle for a moment after each slice.

A worker thread is only the fallback, for inputs of bounded size. While it computes, the loop waits
for the GIL after every system call, and it cannot be cancelled when the client disconnects.
"""

import math
from collections.abc import Callable
from time import perf_counter
from typing import Final

import msgspec
import trio

from swimnomad.base.incremental import Incremental

FIRST_SLICE: Final = 0.0005
"""Length of a computation's first time slice in seconds, enough for short requests."""
UNQUEUED_FRACTION: Final = 0.5
"""Maximum fraction of time spent on first slices; beyond this, new work is queued immediately."""
SLICE: Final = 0.005
"""Length of a queued computation's time slice, in seconds."""
PAUSE_FRACTION: Final = 0.2
"""Pause after a slice, relative to its duration. A mere checkpoint would leave other tasks one step
per slice, and could starve the threads that write the Raft log, which need the GIL."""
PAUSE_MAX: Final = 0.02
"""Longest pause in seconds, because the process may have been suspended during the slice."""
SMALL_INPUT_BYTES: Final = 16 * 1024
"""Largest input that `offload` handles on the event loop."""


class _Queues:
    """State shared by all agents on one event loop."""

    def __init__(self) -> None:
        self.slices = trio.Lock()
        self.thread = trio.Lock()
        self.unqueued_until = 0.0
        """The time at which the leaky bucket that rate-limits first slices will be empty."""

    def count_first_slice(self, start: float, end: float) -> None:
        until = max(self.unqueued_until, start) + (end - start) / UNQUEUED_FRACTION
        self.unqueued_until = min(until, end + PAUSE_MAX)


_current: Final = trio.lowlevel.RunVar[_Queues]("swimnomad time slices")


async def run_sliced[T](work: Incremental[T]) -> T:
    """Run a computation and return its result. Other tasks may run before each of its steps."""
    queues, start = _queues(), perf_counter()
    try:
        if queues.unqueued_until - start < SLICE:
            try:
                _advance(work, start + FIRST_SLICE)
            finally:
                queues.count_first_slice(start, perf_counter())
        while True:
            async with queues.slices:
                start = perf_counter()
                try:
                    _advance(work, start + SLICE)
                finally:
                    if (used := perf_counter() - start) >= SLICE:
                        await trio.sleep(min(used * PAUSE_FRACTION, PAUSE_MAX))
    except StopIteration as stop:
        result: T = stop.value
        return result


async def offload[T](call: Callable[[], T], subject: object, cost: int = 1) -> T:
    """Call a function that cannot be made incremental, in a thread if its input is large.

    Only one such thread runs at a time.

    Args:
        call: A function that touches no mutable state, such as a recursive parser.
        subject: Its input, which is only measured: bytes, text, or records.
        cost: How many times slower per byte it is than converting JSON to records.
    """
    if cost * _size_of(subject) <= SMALL_INPUT_BYTES:
        return call()
    async with _queues().thread:
        return await trio.to_thread.run_sync(call)


def _size_of(subject: object) -> float:
    if isinstance(subject, bytes | str):
        return len(subject)
    try:
        return len(msgspec.msgpack.encode(subject))
    except TypeError, ValueError, OverflowError, RecursionError:
        return math.inf  # For example, text that is not UTF-8.


def _advance[T](work: Incremental[T], deadline: float) -> None:
    """Run at least one step; raise `StopIteration` when the computation is finished."""
    next(work)
    while perf_counter() < deadline:
        next(work)


def _queues() -> _Queues:
    try:
        return _current.get()
    except LookupError:
        _current.set(_Queues())
        return _current.get()

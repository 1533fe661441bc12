"""Runs long computations on the event loop in short time slices.

A Raft leader steps down after 0.5 s without a quorum, and a heartbeat needs about ten turns of the
loop. So however many large requests an agent serves, only one of them runs in a turn, and the loop
is idle for a moment after each slice.

Worker threads cannot replace this. Each one that computes makes the loop wait for the GIL after
every system call, and it cannot be cancelled when the client disconnects.
"""

from __future__ import annotations

from collections.abc import Callable
from time import perf_counter
from typing import Final, TypeVar

import trio

from swimnomad.incremental import Incremental

T = TypeVar("T")

FIRST_SLICE: Final = 0.0005
"""Seconds that a computation runs before it has to queue; short requests finish within them."""
SLICE: Final = 0.005
"""Seconds that a queued computation runs at a time."""
PAUSE: Final = 0.001
"""Seconds between slices. A mere checkpoint would leave other tasks one step per slice, and could
starve the threads that write the Raft log, which need the GIL."""
SMALL_INPUT_BYTES: Final = 16 * 1024
"""Largest input that `run_parser` handles on the event loop."""

_queue: Final = trio.lowlevel.RunVar[trio.Lock]("swimnomad time slices")
_parser: Final = trio.lowlevel.RunVar[trio.Lock]("swimnomad parser thread")


async def run_sliced(work: Incremental[T]) -> T:
    """Run a computation and return its result.

    Its first step runs before any other task, and so sees the state that the caller saw.
    """
    try:
        _advance(work, FIRST_SLICE)
        while True:
            async with _lock(_queue):
                _advance(work, SLICE)
                await trio.sleep(PAUSE)
    except StopIteration as stop:
        result: T = stop.value
        return result


async def run_parser(size: int, parse: Callable[[], T]) -> T:
    """Call a recursive function on an input of `size` bytes; in a thread if the input is large.

    Only one such thread runs at a time. `parse` must not touch mutable state of the agent.
    """
    if size <= SMALL_INPUT_BYTES:
        return parse()
    async with _lock(_parser):
        return await trio.to_thread.run_sync(parse)


def _advance(work: Incremental[T], seconds: float) -> None:
    """Run steps for this long; raise `StopIteration` when the computation is finished."""
    deadline = perf_counter() + seconds
    next(work)
    while perf_counter() < deadline:
        next(work)


def _lock(variable: trio.lowlevel.RunVar[trio.Lock]) -> trio.Lock:
    """Return the lock that all agents of this event loop share."""
    try:
        return variable.get()
    except LookupError:
        variable.set(trio.Lock())
        return variable.get()

"""Measures how long code keeps trio's event loop from polling its sockets and timers."""

import gc
import time
from contextlib import contextmanager

import trio


class Stalls(trio.abc.Instrument):
    """Tracks the longest event loop iteration."""

    def __init__(self, clock):
        self.longest = 0.0
        self._clock = clock
        self._start = clock()

    def before_io_wait(self, timeout):
        self.longest = max(self.longest, self._clock() - self._start)

    def after_io_wait(self, timeout):
        self._start = self._clock()


@contextmanager
def measure_stalls(clock=time.thread_time):
    """Measure the block, excluding garbage collection left over from earlier tests.

    The default clock is CPU time, which other processes do not advance. On a virtual machine it
    can still jump by tens of milliseconds, so a tighter limit needs a simulated clock.
    """
    gc.freeze()
    stalls = Stalls(clock)
    trio.lowlevel.add_instrument(stalls)
    try:
        yield stalls
    finally:
        stalls.before_io_wait(0)
        trio.lowlevel.remove_instrument(stalls)
        gc.unfreeze()


async def longest_gil_hold(call):
    """Run a function in a thread; return its result and the longest event loop stall.

    The stall is measured in CPU time. It is the duration of the longest C call that holds
    the GIL, plus any scheduling delay.
    """
    results, longest = [], 0.0

    async def work():
        results.append(await trio.to_thread.run_sync(call))

    with measure_stalls():
        async with trio.open_nursery() as nursery:
            nursery.start_soon(work)
            while not results:
                start = time.process_time()
                await trio.sleep(0.001)
                longest = max(longest, time.process_time() - start)
    return results[0], longest

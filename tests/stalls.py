"""Measures how long code keeps trio's event loop from polling its sockets and timers."""

import gc
import time
from contextlib import contextmanager

import trio


class Stalls(trio.abc.Instrument):
    """`longest` is the CPU time of the longest turn of the loop, so a busy machine adds nothing."""

    def __init__(self):
        self.longest = 0.0
        self._start = time.thread_time()

    def before_io_wait(self, timeout):
        self.longest = max(self.longest, time.thread_time() - self._start)

    def after_io_wait(self, timeout):
        self._start = time.thread_time()


@contextmanager
def measure_stalls():
    """Measure the block, without garbage collection of what earlier tests have left behind."""
    gc.freeze()
    stalls = Stalls()
    trio.lowlevel.add_instrument(stalls)
    try:
        yield stalls
    finally:
        stalls.before_io_wait(0)
        trio.lowlevel.remove_instrument(stalls)
        gc.unfreeze()

"""A trio clock that leaves out the time during which the test process is stalled.

On a busy machine, the scheduler or the garbage collector can stop a process for longer than a Raft
lease or a shortened timeout. By the system clock, all agents in that process then time out at once,
although none of them was slow. Trio's `MockClock` is no alternative for agents that use threads or
child processes, because it skips ahead while they work.
"""

import time

import trio
from trio import run

WAIT_MAX = 0.02
"""Longest I/O wait in seconds. The cushion of `wait_all_tasks_blocked` must be shorter."""
STEP_MAX = 0.03
"""Maximum seconds between two readings of the clock; a longer gap is a stall."""
START = 100_000.0
"""First reading. Like trio's default offset, it exposes code that mixes two clocks."""


class SteadyClock(trio.abc.Clock):
    """Follows real time, but counts each stall as `STEP_MAX` seconds."""

    def __init__(self, real_time=time.perf_counter):
        self._real_time = real_time
        self._read_at = real_time()
        self._now = START

    def start_clock(self):
        pass

    def current_time(self):
        before, self._read_at = self._read_at, self._real_time()
        self._now += min(self._read_at - before, STEP_MAX)
        return self._now

    def deadline_to_sleep_time(self, deadline):
        # Wake up regularly, or a long wait would be mistaken for a stall.
        return min(deadline - self.current_time(), WAIT_MAX)


def run_steadily(main, *arguments, clock=None, instruments=()):
    """Run a function like `trio.run`, but on a `SteadyClock` by default."""
    return run(main, *arguments, clock=clock or SteadyClock(), instruments=instruments)

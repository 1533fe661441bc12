"""A shared alarm clock for all endpoints in a process.

A trio deadline costs several times as much as handling a timer in the core, and hundreds of
endpoints in one process fire thousands of timers a second. So deadlines are rounded up to a grid,
and one task sleeps for all of them. Timers can be up to one grid step late, but never early.

Deferrable timers are rationed. If 300 newly joined nodes all gossip in one iteration of trio's
loop, that iteration takes a second. A ping and its ack need four iterations, so probes fail, and
the suspicions cause more gossip. With only a few gossip ticks per iteration, gossip uses the spare
time and probes are answered promptly.
"""

from __future__ import annotations

import heapq
import math
from collections import deque
from collections.abc import Callable

import trio

Ring = Callable[[float], None]
"""An alarm callback, given the tick time that `AlarmClock.set` returned."""

TICK = 0.005
"""Grid step in seconds, 1/40 of the shortest timeout in any profile."""
DEFERRED_PER_ROUND = 8
"""Deferrable alarms fired per loop iteration; only one after a slow iteration."""
LONG_ROUND = 0.03


class AlarmClock:
    """Fires callbacks at the first tick after their deadline. Use `current` to get the instance."""

    def __init__(self) -> None:
        self._alarms: list[tuple[float, int, Ring]] = []
        self._deferred: deque[Callable[[], None]] = deque()
        self._sequence = 0
        self._sleeping_until = -math.inf
        self._earlier = trio.Event()

    @classmethod
    def current(cls) -> AlarmClock:
        """Return the clock of this trio run, starting it on first use."""
        try:
            return _current.get()
        except LookupError:
            clock = cls()
            _current.set(clock)
            trio.lowlevel.spawn_system_task(clock._run, name="alarm clock")
            return clock

    def set(self, at: float, ring: Ring) -> float:
        """Call `ring` once, soon after trio time `at`, and return the time of that tick.

        `ring` must be quick and must not raise.
        """
        tick = math.ceil(at / TICK) * TICK
        if tick < at:  # floating-point rounding
            tick += TICK
        self._sequence += 1
        heapq.heappush(self._alarms, (tick, self._sequence, ring))
        if tick < self._sleeping_until:
            self._sleeping_until = -math.inf  # one wake-up covers all alarms set until then
            self._earlier.set()
        return tick

    def set_deferrable(self, at: float, ring: Callable[[], None]) -> None:
        """Like `set`, but fire later if the process is busy; due alarms fire in order."""
        self.set(at, lambda _: self._deferred.append(ring))

    async def _sleep(self) -> None:
        self._earlier = trio.Event()
        self._sleeping_until = self._alarms[0][0] if self._alarms else math.inf
        with trio.move_on_at(self._sleeping_until):
            await self._earlier.wait()
        self._sleeping_until = -math.inf

    async def _run(self) -> None:
        while True:
            ration = DEFERRED_PER_ROUND
            if self._deferred:
                began = trio.current_time()
                await trio.lowlevel.checkpoint()
                if trio.current_time() - began > LONG_ROUND:
                    ration = 1
            else:
                await self._sleep()
            now = trio.current_time()
            while self._alarms and self._alarms[0][0] <= now:
                tick, _, ring = heapq.heappop(self._alarms)
                ring(tick)
            for _ in range(min(ration, len(self._deferred))):
                self._deferred.popleft()()


_current: trio.lowlevel.RunVar[AlarmClock] = trio.lowlevel.RunVar("swimnomad alarm clock")

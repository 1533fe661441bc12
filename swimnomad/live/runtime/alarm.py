"""A shared alarm clock for all endpoints in a process.

A trio deadline costs several times as much as handling a timer in the core, and hundreds of
endpoints in one process fire thousands of timers a second. So deadlines are rounded up to a grid,
and one task sleeps for all of them. Timers can be up to one grid step late, but never early.

Deferrable timers are rationed. If 300 newly joined nodes all gossip in one iteration of trio's
loop, that iteration takes a second. A ping and its ack need four iterations, so probes fail, and
the suspicions cause more gossip. With only a few gossip ticks per iteration, gossip uses the spare
time and probes are answered promptly.

A cancelled timer wakes nothing. A wake-up costs more than the core's own work, so embedded members
also round their periodic timers, but not their timeouts, to at most 0.2 s.
"""

import heapq
import math
from collections import deque
from collections.abc import Callable

import trio

TICK = 0.005
"""Grid step in seconds, 1/40 of the shortest timeout in any profile."""
DEFERRED_PER_ROUND = 8
"""Deferrable alarms fired per loop iteration; only one after a slow iteration."""
LONG_ROUND = 0.03


def round_up(at: float, step: float) -> float:
    """Return the first multiple of `step` that is not before `at`."""
    rounded = math.ceil(at / step) * step
    return rounded + step if rounded < at else rounded  # floating-point rounding


class Alarm:
    """A deadline that can be moved. `ring` must be quick and must not raise.

    An alarm that is `deferrable` rings later if the process is busy; those that are due ring in
    order.
    """

    __slots__ = ("_clock", "deferrable", "entry", "ring", "tick")

    def __init__(self, ring: Callable[[], None], *, deferrable: bool = False) -> None:
        self.ring = ring
        self.deferrable = deferrable
        self.tick = math.inf
        """The deadline rounded up to the grid, or infinity if the alarm is not set."""
        self.entry = 0
        """The number of the alarm's valid entry in the clock's queues."""
        self._clock: AlarmClock | None = None

    def set(self, at: float) -> None:
        """Ring once, soon after trio time `at`, replacing any setting. Infinity cancels."""
        tick = at if math.isinf(at) else round_up(at, TICK)
        if tick != self.tick:
            self.tick = tick
            clock = self._clock = self._clock or AlarmClock.current()
            clock.move(self)


class AlarmClock:
    """Rings alarms at the first tick after their deadline. Use `current` to get the instance."""

    def __init__(self) -> None:
        self._heap: list[tuple[float, int, Alarm]] = []
        self._deferred: deque[tuple[int, Alarm]] = deque()
        self._entries = 0
        self._sleep: trio.CancelScope | None = None
        self._sleeping_until = math.inf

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

    def move(self, alarm: Alarm) -> None:
        """Take note of an alarm's new tick."""
        alarm.entry = self._entries = self._entries + 1
        if alarm.tick != math.inf:
            heapq.heappush(self._heap, (alarm.tick, alarm.entry, alarm))
        # Moving the deadline costs far less than waking the task, now or for an obsolete tick.
        if self._sleep is not None and (tick := self._next_tick()) != self._sleeping_until:
            self._sleep.deadline = self._sleeping_until = tick

    def _next_tick(self) -> float:
        heap = self._heap
        while heap and heap[0][1] != heap[0][2].entry:
            heapq.heappop(heap)
        return heap[0][0] if heap else math.inf

    async def _run(self) -> None:
        now = trio.current_time()
        while True:
            ration = DEFERRED_PER_ROUND
            if self._deferred:
                await trio.lowlevel.checkpoint()
                if trio.current_time() - now > LONG_ROUND:
                    ration = 1
            else:
                self._sleeping_until = self._next_tick()
                with trio.CancelScope(deadline=self._sleeping_until) as self._sleep:
                    await trio.sleep_forever()
                self._sleep = None
            now = trio.current_time()
            # Collected first, so that an alarm that sets itself again waits for the next round.
            due: list[tuple[int, Alarm]] = []
            while self._next_tick() <= now:
                _, entry, alarm = heapq.heappop(self._heap)
                (self._deferred if alarm.deferrable else due).append((entry, alarm))
            while ration and self._deferred:
                ration -= 1
                due.append(self._deferred.popleft())
            for entry, alarm in due:
                if entry == alarm.entry:
                    alarm.tick = math.inf
                    alarm.ring()


_current: trio.lowlevel.RunVar[AlarmClock] = trio.lowlevel.RunVar("swimnomad alarm clock")

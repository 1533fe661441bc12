"""The clocks of a process."""

import sys
from dataclasses import dataclass, field
from types import CodeType

from swimnomad.features.apps.sim.scheduler import STEP_SECONDS, Scheduler
from swimnomad.sim.clock import EPOCH

EPOCH_NS = int(EPOCH.timestamp()) * 10**9
READING_NS = 1000
"""Cost of reading a clock in a loop."""
TICKS_MAX = 1000
"""Number of ticks within one step from which the caller is taken to be waiting for the clock."""


@dataclass(slots=True)
class _Clock:
    tick_ns: int
    """The time between two readings within one step."""
    always_ticks: bool
    last_ns: int = -(10**9)
    readers: dict[CodeType, tuple[int, int]] = field(default_factory=dict)
    """The line and the instruction at which each function last read it within this step."""

    def is_timing(self, code: CodeType, place: tuple[int, int]) -> bool:
        """Return whether a function is timing some code, rather than reading the time again."""
        before, self.readers[code] = self.readers.get(code), place
        return before is not None and (before[0] != place[0] or before[1] == place[1])


def _reader() -> tuple[CodeType, tuple[int, int]]:
    """Return the function that is reading a clock, with its line and its instruction."""
    frame = sys._getframe(4)
    while frame.f_back and frame.f_globals.get("__name__", "").startswith(__package__):
        frame = frame.f_back
    return frame.f_code, (frame.f_lineno, frame.f_lasti)


class Clocks:
    """Clocks that tick between two readings, so that no measured duration is zero.

    While steps are free, the monotonic and the wall clock tick only if a function reads them for
    a second time, since tests of an `app` compare their values.

    Args:
        scheduler: The source of the time.
        origin: The value of the monotonic clock when the simulation starts, in seconds.

    Attributes:
        readings: The number of times that any clock was read.
    """

    def __init__(self, scheduler: Scheduler, origin: int) -> None:
        self.readings = 0
        self._scheduler, self._origin_ns = scheduler, origin * 10**9
        self._monotonic = _Clock(10, always_ticks=False)
        self._wall = _Clock(1000, always_ticks=False)  # The tick must be visible in a `datetime`.
        self._counter, self._cpu = _Clock(10, always_ticks=True), _Clock(10, always_ticks=True)

    def monotonic_ns(self) -> int:
        return self._origin_ns + self._read(self._monotonic, self._scheduler.now)

    def performance_ns(self) -> int:
        return self._origin_ns + self._read(self._counter, self._scheduler.now)

    def wall_ns(self) -> int:
        return EPOCH_NS + self._read(self._wall, self._scheduler.now)

    def cpu_ns(self) -> int:
        return self._read(self._cpu, self._scheduler.cpu_seconds)

    def _read(self, clock: _Clock, seconds: float) -> int:
        self.readings += 1
        exact = round(seconds * 1e9)
        if exact > clock.last_ns:
            clock.last_ns = exact
            if not (clock.always_ticks or self._scheduler.is_working):
                clock.readers = dict([_reader()])
        elif clock.always_ticks or self._scheduler.is_working or clock.is_timing(*_reader()):
            clock.last_ns += clock.tick_ns
            if clock.last_ns - exact > TICKS_MAX * clock.tick_ns:
                self._scheduler.is_working = True
                self._scheduler.spend(STEP_SECONDS)
        reading = clock.last_ns  # Another thread may run next.
        self._scheduler.compute(READING_NS)
        return reading

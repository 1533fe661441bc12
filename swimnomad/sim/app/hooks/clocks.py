"""`time` and `datetime` on the clock of the node."""

from __future__ import annotations

import time
from typing import Any

import _time_machine  # type: ignore[import-not-found]
import time_machine

from swimnomad.sim.app.hooks.redirect import Simulated, original
from swimnomad.sim.app.running import Process, running
from swimnomad.sim.clock import EPOCH

EPOCH_NS = int(EPOCH.timestamp()) * 10**9


class _WallClock:
    """A clock for time-machine, whose own ones apply to all threads."""

    def time_ns(self) -> int:
        if running.process is None:
            return int(_time_machine.original_time_ns())
        return EPOCH_NS + monotonic_ns(running.process)


def install_wall_clock() -> None:
    """Hook `time.time`, `datetime.now` and their relatives, which time-machine does in C."""
    clocks: list[Any] = time_machine.traveller_stack
    clocks.insert(0, _WallClock())  # A test's own use of time-machine takes precedence.
    _time_machine.patch()


def monotonic_ns(process: Process) -> int:
    return round(process.now * 1e9)


def _clock_ns(process: Process, clock: int) -> int:
    return time.time_ns() if clock == time.CLOCK_REALTIME else monotonic_ns(process)


def _sleep(process: Process, seconds: float) -> None:
    if not seconds >= 0:
        raise ValueError("sleep length must be non-negative")
    process.block(seconds)


FUNCTIONS: dict[str, Simulated] = {
    "time:monotonic": lambda process: process.now,
    "time:monotonic_ns": monotonic_ns,
    "time:perf_counter": lambda process: process.now,
    "time:perf_counter_ns": monotonic_ns,
    "time:clock_gettime": lambda process, clock: _clock_ns(process, clock) / 1e9,
    "time:clock_gettime_ns": _clock_ns,
    "time:asctime": lambda _, parts=None: original(time.asctime)(parts or time.localtime()),
    "time:ctime": lambda _, seconds=None: time.asctime(time.localtime(seconds)),
    "time:sleep": _sleep,
}

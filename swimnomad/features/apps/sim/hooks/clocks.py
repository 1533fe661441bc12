"""`time` and `datetime` on the clock of the node."""

import time
from collections.abc import Callable
from contextlib import suppress

import time_machine

from swimnomad.features.apps.sim.hooks.redirect import Simulated, original
from swimnomad.features.apps.sim.process import Process, running

_CPU_CLOCKS = [
    getattr(time, name)
    for name in ("CLOCK_PROCESS_CPUTIME_ID", "CLOCK_THREAD_CPUTIME_ID")
    if hasattr(time, name)
]


def _wall_ns() -> int:
    if running.process is None:
        return time_machine.escape_hatch.time.time_ns()
    return running.process.clocks.wall_ns()


def install_wall_clock() -> None:
    """Hook `time.time`, `datetime.now` and their relatives, which time-machine does in C.

    Its own clocks apply to all threads, so ours replaces the method that reads one. A test's own
    use of time-machine or freezegun takes precedence.
    """
    if not time_machine.escape_hatch.is_travelling():
        with suppress(RuntimeError):  # freezegun is active.
            traveller = time_machine.travel(time.time()).start()
            traveller.time_ns = _wall_ns  # type: ignore[method-assign]


def _clock_ns(process: Process, clock: int) -> int:
    if clock == time.CLOCK_REALTIME:
        return time.time_ns()
    return process.clocks.cpu_ns() if clock in _CPU_CLOCKS else process.clocks.monotonic_ns()


def _in_seconds(read: Callable[..., int]) -> Simulated:
    return lambda *arguments: read(*arguments) / 1e9


def _asctime(_: Process, parts: time.struct_time | None = None) -> object:
    return original(time, "asctime")(parts or time.localtime())


def _ctime(_: Process, seconds: float | None = None) -> str:
    return time.asctime(time.localtime(seconds))


def _sleep(process: Process, seconds: float) -> None:
    if not seconds >= 0:
        raise ValueError("sleep length must be non-negative")
    process.scheduler.wait(seconds)


_CLOCKS: dict[str, Callable[..., int]] = {
    "monotonic": lambda process: process.clocks.monotonic_ns(),
    "perf_counter": lambda process: process.clocks.performance_ns(),
    "process_time": lambda process: process.clocks.cpu_ns(),
    "thread_time": lambda process: process.clocks.cpu_ns(),
    "clock_gettime": _clock_ns,
}
FUNCTIONS: dict[str, Simulated] = {
    **{f"time:{name}_ns": read for name, read in _CLOCKS.items()},
    **{f"time:{name}": _in_seconds(read) for name, read in _CLOCKS.items()},
    "time:asctime": _asctime,
    "time:ctime": _ctime,
    "time:sleep": _sleep,
}

"""Profiles this process: CPU time, memory, tasks and threads.

Profiles cover the whole process. If it runs several agents, each sees all of them, and only one at
a time can take a CPU profile or a trace.
"""

import gc
import signal
import sys
import threading
import time
import tracemalloc
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from types import CodeType, FrameType

import trio

from swimnomad.live.profiling.allocations import Allocations, samples_of
from swimnomad.live.profiling.goroutine_trace import GoroutineTrace
from swimnomad.live.profiling.stacks import (
    DEPTH_MAX,
    all_tasks,
    await_stack,
    frame_of_code,
    stack_of,
)
from swimnomad.live.profiling.task_trace import TaskTrace
from swimnomad.nomad.interfaces.failures import coded
from swimnomad.nomad.telemetry.pprof import Activity, CodeFrame, Samples, Stack

SAMPLING_PERIOD = 0.01
"""CPU seconds between samples, the same as in Go."""
STACKS_MAX = 20_000
"""Maximum number of distinct stacks per profile; any more are merged into one."""

_OTHER_THREADS = (CodeFrame("(other threads)"),)
_OTHER_STACKS = (CodeFrame("(other stacks)"),)

_Places = tuple[tuple[CodeType, int], ...]


class ProcessProfiler:
    """The `Profiler` implementation of a live agent."""

    async def cpu(self, seconds: float) -> Samples:
        """Sample where the process spends CPU time for `seconds`."""
        if threading.current_thread() is not threading.main_thread():
            raise coded(500, "CPU profiling requires the agent to run in the main thread")
        with _exclusive("cpu profiling already in use"), CpuSampler() as sampler:
            await trio.sleep(seconds)
        return sampler.samples()

    async def trace(self, seconds: float, *, for_go: bool = False) -> bytes:
        """Record an execution trace for `seconds`, as JSON or in Go's format."""
        trace = GoroutineTrace() if for_go else TaskTrace()
        with _exclusive("tracing is already enabled"), trace:
            await trio.sleep(seconds)
        return await trio.to_thread.run_sync(trace.encode)

    async def heap(self, seconds: float, *, collect: bool) -> Samples:
        """Return a heap profile, grouped by allocating stack."""
        with Allocations() as allocations:
            if allocations.is_new:
                await trio.sleep(seconds)
            if collect:
                gc.collect()
            snapshot = await trio.to_thread.run_sync(tracemalloc.take_snapshot)
        return await trio.to_thread.run_sync(samples_of, snapshot)

    def tasks(self) -> Sequence[Activity]:
        """Return the stack of every trio task, starting with the root task."""
        current, found = trio.lowlevel.current_task(), []
        for task in all_tasks():
            if task is current:
                stack = stack_of(sys._getframe(1), until=task.coro.cr_frame)
                found.append(Activity(task.name, "running", stack))
            else:
                found.append(Activity(task.name, "waiting", await_stack(task)))
        return found

    def threads(self) -> Sequence[Activity]:
        """Return the stack of every Python thread, oldest first."""
        frames = sys._current_frames()
        return [
            Activity(thread.name, "running", stack_of(frames[thread.ident]))
            for thread in threading.enumerate()
            if thread.ident in frames
        ]


_in_use: set[str] = set()


@contextmanager
def _exclusive(refusal: str) -> Iterator[None]:
    """Hold a process-wide lock, failing with the message `refusal` if it is taken."""
    if refusal in _in_use:
        raise coded(500, refusal)
    _in_use.add(refusal)
    try:
        yield
    finally:
        _in_use.remove(refusal)


class CpuSampler:
    """A sampling CPU profiler for the main thread.

    SIGPROF is driven by a timer that counts only CPU time. Python runs the handler in the main
    thread between bytecodes, so signals that arrive during a long C call are merged. Each sample is
    therefore weighted by the thread's CPU time since the last one. Other threads only get a total.
    """

    def __init__(self) -> None:
        self._found: dict[_Places, list[int]] = {}
        self._modules: dict[CodeType, str] = {}

    def __enter__(self) -> CpuSampler:
        """Start sampling. Must be called in the main thread."""
        self._previous = signal.signal(signal.SIGPROF, self._note)
        signal.siginterrupt(signal.SIGPROF, False)
        self._time_ns, self._started = time.time_ns(), time.perf_counter_ns()
        self._process = time.process_time_ns()
        self._began = self._last = time.thread_time_ns()
        signal.setitimer(signal.ITIMER_PROF, SAMPLING_PERIOD, SAMPLING_PERIOD)
        return self

    def __exit__(self, *exception: object) -> None:
        signal.setitimer(signal.ITIMER_PROF, 0.0)
        self._duration = time.perf_counter_ns() - self._started
        self._process = time.process_time_ns() - self._process
        self._main = time.thread_time_ns() - self._began
        # A signal may still be pending, and the default action would kill the process.
        is_default = self._previous in (signal.SIG_DFL, None)
        signal.signal(signal.SIGPROF, signal.SIG_IGN if is_default else self._previous)

    def samples(self) -> Samples:
        """Return the collected samples."""
        period = int(SAMPLING_PERIOD * 1e9)
        stacks: dict[Stack, tuple[int, int]] = {}
        for places, (count, spent) in self._found.items():
            stack = tuple(frame_of_code(code, line, self._modules[code]) for code, line in places)
            # Generated functions of different classes may have the same name, file and line.
            before = stacks.get(stack or _OTHER_STACKS, (0, 0))
            stacks[stack or _OTHER_STACKS] = (before[0] + count, before[1] + spent)
        elsewhere = self._process - self._main
        if elsewhere >= period:
            stacks[_OTHER_THREADS] = (elsewhere // period, elsewhere)
        return Samples(
            kinds=(("samples", "count"), ("cpu", "nanoseconds")),
            stacks=stacks,
            period_kind=("cpu", "nanoseconds"),
            period=period,
            time_ns=self._time_ns,
            duration_ns=self._duration,
        )

    def _note(self, number: int, frame: FrameType | None) -> None:
        now = time.thread_time_ns()
        spent, self._last = now - self._last, now
        places: list[tuple[CodeType, int]] = []
        while frame is not None and len(places) < DEPTH_MAX:
            code = frame.f_code
            if code not in self._modules:
                self._modules[code] = frame.f_globals.get("__name__", "")
            places.append((code, frame.f_lineno or 0))
            frame = frame.f_back
        key = tuple(places)
        if key not in self._found and len(self._found) >= STACKS_MAX:
            key = ()
        entry = self._found.setdefault(key, [0, 0])
        entry[0] += 1
        entry[1] += spent

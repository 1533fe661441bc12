"""Records trio's scheduler as an execution trace for `go tool trace`.

Each task appears as a goroutine: created, runnable, running, blocked or ended. The event loop is
the only "P" in Go's terms, and it stops while the loop waits for I/O. Worker threads, system calls
and garbage collection are not recorded.

Go's parser validates every transition and requires sequence numbers on starts and wake-ups.
"""

import itertools
import sys
import time
from dataclasses import dataclass

import trio
from trio.lowlevel import Task

from swimnomad.live.profiling.stacks import all_tasks, await_stack, stack_of
from swimnomad.nomad.telemetry.go_trace import NO_THREAD, THREAD, GoEvent, GoStatus, GoTraceWriter
from swimnomad.nomad.telemetry.pprof import Stack

TRACE_BYTES_MAX = 8 * 1024 * 1024
"""Size at which recording stops; other agents accept responses of up to 16 MiB."""

_PROC = 0
_PROC_RUNNING = 1
_BLOCK_REASONS = (
    ("trio._core._io_", "network"),
    ("trio._channel.MemoryReceiveChannel.", "chan receive"),
    ("trio._channel.MemorySendChannel.", "chan send"),
    ("trio._timeouts.sleep", "sleep"),
    ("trio._threads.", "worker thread"),
)
"""Block reasons by waiting function (default `sync`), as Go's blocking profiles expect them."""


@dataclass(slots=True)
class _Goroutine:
    id: int
    status: GoStatus
    sequence: int = 0


class GoroutineTrace(trio.abc.Instrument):
    """A context manager that records trio's scheduler as a Go execution trace."""

    def __init__(self, bytes_max: int = TRACE_BYTES_MAX) -> None:
        self._bytes_max = bytes_max
        self._writer = GoTraceWriter(time.perf_counter_ns())
        self._goroutines: dict[Task, _Goroutine] = {}
        self._ids = itertools.count(1)
        self._proc_starts = itertools.count(1)
        self._is_full = False

    def __enter__(self) -> GoroutineTrace:
        """Record the existing tasks and start tracing."""
        self._emit(GoEvent.PROC_STATUS, _PROC, _PROC_RUNNING)
        current = trio.lowlevel.current_task()
        for task in all_tasks():
            if task is current:
                thread, status = THREAD, GoStatus.RUNNING
                stack = stack_of(sys._getframe(1), until=task.coro.cr_frame)
            else:
                thread, status, stack = NO_THREAD, GoStatus.WAITING, await_stack(task)
            goroutine = self._goroutines[task] = _Goroutine(next(self._ids), status)
            self._emit(GoEvent.STATUS, goroutine.id, thread, status, self._writer.stack(stack))
        self._emit(GoEvent.PROCS_CHANGE, 1, 0)
        trio.lowlevel.add_instrument(self)
        return self

    def __exit__(self, *exception: object) -> None:
        if not self._is_full:
            trio.lowlevel.remove_instrument(self)

    def encode(self) -> bytes:
        """Return the contents of the trace file."""
        return self._writer.encode()

    def task_spawned(self, task: Task) -> None:
        """Record that the running task created a goroutine."""
        goroutine = self._goroutines[task] = _Goroutine(next(self._ids), GoStatus.RUNNABLE)
        stack = self._writer.stack(await_stack(task))
        self._emit(GoEvent.CREATE, goroutine.id, stack, self._caller_stack())

    def task_scheduled(self, task: Task) -> None:
        """Record that a blocked task was woken, or that the running one is about to yield."""
        goroutine = self._goroutines[task]
        if goroutine.status is GoStatus.WAITING:
            goroutine.sequence += 1
            self._emit(GoEvent.UNBLOCK, goroutine.id, goroutine.sequence, self._caller_stack())
        goroutine.status = GoStatus.RUNNABLE

    def before_task_step(self, task: Task) -> None:
        """Record that a task starts running."""
        # Trio does not report which tasks were already runnable when the trace started.
        self.task_scheduled(task)
        goroutine = self._goroutines[task]
        goroutine.status = GoStatus.RUNNING
        goroutine.sequence += 1
        self._emit(GoEvent.START, goroutine.id, goroutine.sequence)
        if self._writer.size >= self._bytes_max:  # Here, since only a running goroutine can log.
            texts = map(self._writer.string, ("trace", "truncated at the size limit"))
            self._emit(GoEvent.LOG, 0, *texts, 0)
            self._is_full = True
            trio.lowlevel.remove_instrument(self)

    def task_exited(self, task: Task) -> None:
        """Record that the running task has ended."""
        del self._goroutines[task]
        self._emit(GoEvent.DESTROY)

    def after_task_step(self, task: Task) -> None:
        """Record that the running task yielded or blocked, unless it has ended."""
        if (goroutine := self._goroutines.get(task)) is None:
            return
        ended_ns = time.perf_counter_ns()  # Do not charge the stack walk to the task.
        stack = await_stack(task)
        if goroutine.status is GoStatus.RUNNABLE:
            kind, reason = GoEvent.STOP, "yield"
        else:
            kind, reason = GoEvent.BLOCK, _block_reason(stack)
            goroutine.status = GoStatus.WAITING
        self._writer.event(kind, ended_ns, self._writer.string(reason), self._writer.stack(stack))

    def before_io_wait(self, timeout: float) -> None:
        """Record that the event loop goes idle, unless it is only polling."""
        if timeout:
            self._emit(GoEvent.PROC_STOP)

    def after_io_wait(self, timeout: float) -> None:
        """Record that the event loop resumes."""
        if timeout:
            self._emit(GoEvent.PROC_START, _PROC, next(self._proc_starts))

    def _caller_stack(self) -> int:
        """Return the stack that creates or wakes a task; Go attributes the delay to it."""
        is_task = trio.lowlevel.in_trio_task()
        outermost = trio.lowlevel.current_task().coro.cr_frame if is_task else None
        # Skips this method, the hook, and trio's dispatch to instruments.
        return self._writer.stack(stack_of(sys._getframe(3), until=outermost))

    def _emit(self, kind: GoEvent, *arguments: int) -> None:
        self._writer.event(kind, time.perf_counter_ns(), *arguments)


def _block_reason(stack: Stack) -> str:
    for frame in stack:
        for prefix, reason in _BLOCK_REASONS:
            if frame.function.startswith(prefix):
                return reason
    return "sync"

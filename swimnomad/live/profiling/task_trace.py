"""Records each step of the event loop's tasks as a JSON trace.

The trace opens in Perfetto (ui.perfetto.dev), chrome://tracing and speedscope. One track shows task
steps and the I/O waits between them; another shows when tasks start and exit.

Source: "Trace Event Format", the format of catapult's trace-viewer; trio, `trio.abc.Instrument`.
"""

import os
import time
from typing import Any

import msgspec
import trio
from trio.lowlevel import Task

EVENTS_MAX = 60_000
"""Maximum number of events kept (the rest are only counted), since agents accept up to 16 MiB."""

_LOOP, _TASKS = 1, 2
"""Track IDs in the trace viewer."""


class TaskTrace(trio.abc.Instrument):
    """A context manager that records task scheduling events."""

    def __init__(self) -> None:
        self._events: list[tuple[str, str, int, int, dict[str, object]]] = []
        self._lost = 0
        self._since = 0
        self._scheduled: dict[Task, int] = {}

    def __enter__(self) -> TaskTrace:
        self._started = self._since = time.perf_counter_ns()
        trio.lowlevel.add_instrument(self)
        return self

    def __exit__(self, *exception: object) -> None:
        trio.lowlevel.remove_instrument(self)

    def encode(self) -> bytes:
        """Return the trace as JSON, with times in microseconds since its start."""
        process = os.getpid()
        events: list[dict[str, Any]] = [
            {"ph": "M", "name": "thread_name", "pid": process, "tid": row, "args": {"name": name}}
            for row, name in ((_LOOP, "event loop"), (_TASKS, "tasks"))
        ]
        for category, name, begin, end, details in self._events:
            event = {
                "name": name,
                "cat": category,
                "pid": process,
                "ts": (begin - self._started) / 1000,
                "args": details,
            }
            if category == "life":
                event |= {"ph": "i", "s": "t", "tid": _TASKS}
            else:
                event |= {"ph": "X", "dur": (end - begin) / 1000, "tid": _LOOP}
            events.append(event)
        trace = {
            "displayTimeUnit": "ms",
            "otherData": {"events_left_out": self._lost},
            "traceEvents": events,
        }
        return msgspec.json.encode(trace)

    def task_spawned(self, task: Task) -> None:
        now = time.perf_counter_ns()
        self._add("life", task.name, now, now, {"happened": "began", "task": id(task)})

    def task_exited(self, task: Task) -> None:
        now = time.perf_counter_ns()
        self._scheduled.pop(task, None)
        self._add("life", task.name, now, now, {"happened": "ended", "task": id(task)})

    def task_scheduled(self, task: Task) -> None:
        self._scheduled[task] = time.perf_counter_ns()

    def before_task_step(self, task: Task) -> None:
        self._since = time.perf_counter_ns()

    def after_task_step(self, task: Task) -> None:
        begin, now = self._since, time.perf_counter_ns()
        ready = self._scheduled.pop(task, begin)
        details: dict[str, object] = {"task": id(task), "waited_us": max(begin - ready, 0) / 1000}
        self._add("step", task.name, begin, now, details)

    def before_io_wait(self, timeout: float) -> None:
        self._since = time.perf_counter_ns()

    def after_io_wait(self, timeout: float) -> None:
        self._add("wait", "(waiting)", self._since, time.perf_counter_ns(), {})

    def _add(
        self, category: str, name: str, begin: int, end: int, details: dict[str, object]
    ) -> None:
        if len(self._events) < EVENTS_MAX:
            self._events.append((category, name, begin, end, details))
        else:
            self._lost += 1

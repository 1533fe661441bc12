"""What the tasks of the event loop do, written down step by step.

The result is a JSON object of trace events, which Perfetto (ui.perfetto.dev), Chrome's
chrome://tracing and speedscope open. One row shows the thread: each step of a task, and between
them the waits for something to happen. Another shows tasks that begin and end.

Source: "Trace Event Format", the format of catapult's trace-viewer; trio, `trio.abc.Instrument`.
"""

from __future__ import annotations

import os
import time
from typing import Any

import msgspec
import trio
from trio.lowlevel import Task

EVENTS_MAX = 60_000
"""Further events are counted and left out: other agents take answers of up to 16 MiB."""

_LOOP, _TASKS = 1, 2
"""Rows of the picture."""


class TaskTrace(trio.abc.Instrument):
    """Takes notes for the length of the block."""

    def __init__(self) -> None:
        self._events: list[tuple[str, str, int, int, dict[str, object]]] = []
        self._lost = 0
        self._since = 0
        self._scheduled: dict[Task, int] = {}

    def __enter__(self) -> TaskTrace:
        """Begin."""
        self._started = self._since = time.perf_counter_ns()
        trio.lowlevel.add_instrument(self)
        return self

    def __exit__(self, *exception: object) -> None:
        """End."""
        trio.lowlevel.remove_instrument(self)

    def encode(self) -> bytes:
        """The trace as JSON; times are microseconds from its begin."""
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
        """A task begins."""
        now = time.perf_counter_ns()
        self._add("life", task.name, now, now, {"happened": "began", "task": id(task)})

    def task_exited(self, task: Task) -> None:
        """A task is over."""
        now = time.perf_counter_ns()
        self._scheduled.pop(task, None)
        self._add("life", task.name, now, now, {"happened": "ended", "task": id(task)})

    def task_scheduled(self, task: Task) -> None:
        """A task could go on from here."""
        self._scheduled[task] = time.perf_counter_ns()

    def before_task_step(self, task: Task) -> None:
        """A task goes on."""
        self._since = time.perf_counter_ns()

    def after_task_step(self, task: Task) -> None:
        """It waits again, or is over."""
        begin, now = self._since, time.perf_counter_ns()
        ready = self._scheduled.pop(task, begin)
        details: dict[str, object] = {"task": id(task), "waited_us": max(begin - ready, 0) / 1000}
        self._add("step", task.name, begin, now, details)

    def before_io_wait(self, timeout: float) -> None:
        """No task can go on."""
        self._since = time.perf_counter_ns()

    def after_io_wait(self, timeout: float) -> None:
        """Something happened, or it is time for something."""
        self._add("wait", "(waiting)", self._since, time.perf_counter_ns(), {})

    def _add(
        self, category: str, name: str, begin: int, end: int, details: dict[str, object]
    ) -> None:
        if len(self._events) < EVENTS_MAX:
            self._events.append((category, name, begin, end, details))
        else:
            self._lost += 1

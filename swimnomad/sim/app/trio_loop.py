"""trio's private scheduler on simulated sockets and time, run one batch of tasks at a time."""

from __future__ import annotations

import random
import socket
import warnings
from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context
from functools import partial
from selectors import EVENT_READ, EVENT_WRITE
from types import SimpleNamespace
from typing import Any

import trio
from trio._core import _run

from swimnomad.sim.app.loop_state import LoopState
from swimnomad.sim.app.net.table import FIRST_DESCRIPTOR
from swimnomad.sim.app.running import Process

_trio: Any = _run


class _Runner(_run.Runner):
    def close(self) -> None:
        """Do nothing: there are no file descriptors or signal handlers."""


class _IoManager:
    """Lets tasks wait for simulated sockets."""

    def __init__(self, process: Process) -> None:
        self._process = process
        self._waiting: dict[tuple[int, int], trio.Event] = {}
        self.wait_readable = partial(self._wait, EVENT_READ)
        self.wait_writable = partial(self._wait, EVENT_WRITE)

    async def _wait(self, event: int, sock: int | socket.socket) -> None:
        descriptor = sock if isinstance(sock, int) else sock.fileno()
        if descriptor < 0:
            raise trio.ClosedResourceError("this socket is closed")
        if descriptor < FIRST_DESCRIPTOR:
            self._process.refuse("real sockets and pipes")
        if (descriptor, event) in self._waiting:
            raise trio.BusyResourceError("another task is already waiting for this socket")
        self._process.sockets.changed[descriptor] = None
        self._waiting[descriptor, event] = ready = trio.Event()
        try:
            await ready.wait()
        finally:
            was_closed = self._waiting.pop((descriptor, event), None) is None
        if was_closed:
            raise trio.ClosedResourceError("another task closed this socket")

    def notify_closing(self, sock: int | socket.socket) -> None:
        descriptor = sock if isinstance(sock, int) else sock.fileno()
        for event in (EVENT_READ, EVENT_WRITE):
            if (ready := self._waiting.pop((descriptor, event), None)) is not None:
                ready.set()

    def wake_tasks(self) -> None:
        table = self._process.sockets
        while table.changed:
            descriptor = table.changed.popitem()[0]
            for event in (EVENT_READ, EVENT_WRITE):
                if (descriptor, event) in self._waiting and table.ready_events(descriptor) & event:
                    self._waiting[descriptor, event].set()


class TrioLoop:
    """The order of ready tasks is random, as in trio, but follows the seed."""

    def __init__(self, process: Process, seed: str) -> None:
        self._process, self._rng = process, random.Random(seed)
        self._scope = trio.CancelScope()
        self._calls: list[Callable[[], object]] = []
        self._io = io = _IoManager(process)
        fake: Any = SimpleNamespace
        self._runner = runner = _Runner(
            clock=fake(
                start_clock=lambda: None,
                current_time=lambda: process.now,
                deadline_to_sleep_time=lambda deadline: deadline - process.now,
            ),
            instruments=_trio.Instruments(()),
            io_manager=fake(
                process_events=lambda _: None,
                notify_closing=io.notify_closing,
                wait_readable=io.wait_readable,
                wait_writable=io.wait_writable,
            ),
            entry_queue=fake(
                task=trio.sleep_forever,
                run_sync_soon=lambda *call, **_: self._calls.append(partial(*call)),
            ),
            ki_manager=fake(),
            system_context=copy_context(),
            strict_exception_groups=True,
        )
        self.tasks = runner.tasks
        self.deadline = runner.deadlines.next_deadline
        self.state = LoopState("trio", trio_context={"runner": runner})
        self._last_task: trio.lowlevel.Task | None = None
        self._steps = _trio.unrolled_run(
            runner, self._main, (), host_uses_signal_set_wakeup_fd=True
        )
        self.state.swap()
        try:
            runner.asyncgens.install_hooks(runner)
            next(self._steps)
        finally:
            self.state.swap()

    async def _main(self) -> None:
        with self._scope:
            await self._process.main()

    def step(self) -> bool:
        """Run the tasks that are ready, and return whether there were any."""
        runner = self._runner
        if not runner.tasks:
            return False
        self._wake_tasks()
        ready = runner.runq
        batch = sorted(ready, key=lambda task: task._counter)
        self._rng.shuffle(batch)
        ready.clear()
        for task in reversed(batch):
            self._wake_tasks()
            # trio shuffles with a global generator, so it gets one task at a time.
            runner.runq, self._last_task = type(ready)([task]), task
            with suppress(StopIteration):
                self._steps.send(())
            ready += runner.runq
            runner.runq = ready
        return bool(batch)

    def _wake_tasks(self) -> None:
        while self._calls:
            self._calls.pop(0)()
        self._io.wake_tasks()
        self._runner.deadlines.expire(self._process.now)

    def busy_coroutine(self) -> object:
        """Return the coroutine of the task that ran last, or None."""
        return self._last_task.coro if self._last_task else None

    def cancel(self, *, all_tasks: bool = False) -> None:
        """Cancel the main task, and with it all others."""
        self._scope.cancel()

    def disconnect(self) -> None:
        """Do nothing: trio's streams do not warn when they are collected."""

    def close(self) -> None:
        with warnings.catch_warnings(action="ignore"):  # A task may have ignored its cancellation.
            self._steps.close()

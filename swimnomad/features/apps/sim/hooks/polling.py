"""`select`, `poll` and `epoll` on simulated sockets."""

# ruff: noqa: ANN401 - a descriptor, or any object with `fileno`

import errno
import math
from collections.abc import Iterable, Mapping
from itertools import count
from operator import index
from typing import Any, Self

from swimnomad.features.apps.sim.hooks import pipes
from swimnomad.features.apps.sim.net.state import (
    ERROR,
    HANG_UP,
    INVALID,
    READABLE,
    WRITABLE,
    os_error,
)
from swimnomad.features.apps.sim.net.table import FIRST_DESCRIPTOR
from swimnomad.features.apps.sim.process import Process

ONE_SHOT, EDGE_TRIGGERED = 1 << 30, 1 << 31
ALWAYS_REPORTED = ERROR | HANG_UP | INVALID
_INTERRUPTED = 2 * FIRST_DESCRIPTOR
"""A descriptor that no socket has."""
Events = list[tuple[int, int]]
"""Descriptors, each with its events."""
_numbers = count()


def _descriptor(process: Process, file: Any) -> int:
    descriptor = index(file.fileno() if hasattr(file, "fileno") else file)
    if descriptor < 0:
        raise ValueError(f"file descriptor cannot be a negative integer ({descriptor})")
    if descriptor < FIRST_DESCRIPTOR and descriptor not in process.sockets.pipes:
        process.refuse("real sockets and pipes")
    return descriptor


def _events_of(process: Process, descriptor: int) -> int:
    if state := process.sockets.states.get(descriptor):
        return state.ready_events()
    if descriptor >= FIRST_DESCRIPTOR:
        return INVALID
    return pipes.events_of(descriptor)


def _wait(process: Process, masks: Mapping[int, int], seconds: float) -> Events:
    def ready() -> Events:
        found = ((one, _events_of(process, one) & mask) for one, mask in masks.items())
        return [(descriptor, events) for descriptor, events in found if events]

    process.scheduler.wait_until(process.scheduler.now + seconds, ready, is_poll=True)
    return ready()


def select_sockets(
    process: Process,
    readers: Iterable[Any],
    writers: Iterable[Any],
    exceptional: object,
    timeout: float | None = None,
) -> tuple[list[Any], list[Any], list[Any]]:
    """Do what `select.select` does."""
    if timeout is not None and not timeout >= 0:
        raise ValueError("timeout must be non-negative")
    wanted = {READABLE | HANG_UP: list(readers), WRITABLE: list(writers)}
    masks: dict[int, int] = {}
    for event, files in wanted.items():
        for file in files:
            descriptor = _descriptor(process, file)
            masks[descriptor] = masks.get(descriptor, ERROR | INVALID) | event
    descriptors = {id(file): _descriptor(process, file) for its in wanted.values() for file in its}
    found = dict(_wait(process, masks, math.inf if timeout is None else timeout))
    if any(events & INVALID for events in found.values()):
        raise os_error(errno.EBADF)
    readable, writable = (
        [file for file in files if found.get(descriptors[id(file)], 0) & (event | ERROR)]
        for event, files in wanted.items()
    )
    return readable, writable, []


class Poll:
    """`select.poll`."""

    def __init__(self, process: Process) -> None:
        self._process = process
        self._masks: dict[int, int] = {}

    def register(self, file: Any, mask: int = READABLE | WRITABLE) -> None:
        self._masks[_descriptor(self._process, file)] = mask | ALWAYS_REPORTED

    def modify(self, file: Any, mask: int) -> None:
        if _descriptor(self._process, file) not in self._masks:
            raise os_error(errno.ENOENT)
        self.register(file, mask)

    def unregister(self, file: Any) -> None:
        del self._masks[_descriptor(self._process, file)]

    def poll(self, timeout_ms: float | None = None) -> Events:
        is_endless = timeout_ms is None or timeout_ms < 0
        return _wait(
            self._process, self._masks, math.inf if is_endless else (timeout_ms or 0) / 1000
        )


class Epoll:
    """`select.epoll`. It looks only at sockets that have changed, so idle ones cost nothing."""

    def __init__(self, process: Process, *_: object, **__: object) -> None:
        self.closed = False
        self._process, self._states = process, process.sockets.states
        self._number, self._has_pipes = next(_numbers), False
        self._masks: dict[int, int] = {}
        self._changed: dict[int, None] = {}
        """The descriptors that may be ready. Real pipes always may."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.closed = True
        for descriptor in list(self._masks):
            self.forget(descriptor)

    def register(self, file: Any, eventmask: int = READABLE | WRITABLE) -> None:
        descriptor = _descriptor(self._process, file)
        if self._is_registered(descriptor):
            raise os_error(errno.EEXIST)
        if state := self._states.get(descriptor):
            state.watchers[self._number, descriptor] = self._changed
        elif descriptor >= FIRST_DESCRIPTOR:
            raise os_error(errno.EBADF)
        else:
            pipes.check_epoll(self._process, descriptor)
            self._has_pipes = True
        self._set_mask(descriptor, eventmask)

    def modify(self, file: Any, eventmask: int) -> None:
        self._set_mask(self._registered(file), eventmask)

    def unregister(self, file: Any) -> None:
        self.forget(self._registered(file))

    def poll(self, timeout: float | None = None, maxevents: int = -1) -> Events:
        """Wait until a descriptor is ready or `interrupt` is called, and return the ready ones."""
        if self.closed:
            raise ValueError("I/O operation on closed epoll object")
        scheduler, changed = self._process.scheduler, self._changed
        deadline = math.inf if timeout is None or timeout < 0 else scheduler.now + timeout
        # The scheduler asks often, so it only looks for a change, which may not be an event.
        condition = self._ready if self._has_pipes else changed.__len__
        if changed:
            self._ready()  # This forgets the sockets that have been read since the last call.
        ready: Events = []
        while not ready and scheduler.wait_until(deadline, condition, is_poll=True):
            is_interrupted = _INTERRUPTED in changed
            ready = self._ready()
            if is_interrupted:
                break
        if 0 < maxevents < len(ready):
            del ready[maxevents:]
            for descriptor, _ in ready:  # The others come first in the next call.
                changed[descriptor] = changed.pop(descriptor)
        for descriptor, _ in ready:
            if self._masks[descriptor] & ONE_SHOT:
                self._masks[descriptor] = 0
        return ready

    def interrupt(self) -> None:
        """End the current `poll`."""
        self._changed[_INTERRUPTED] = None

    def _ready(self) -> Events:
        ready = []
        for descriptor in list(self._changed):
            mask = self._masks.get(descriptor, 0)
            if events := _events_of(self._process, descriptor) & mask & ~INVALID:
                ready.append((descriptor, events))
            elif descriptor >= FIRST_DESCRIPTOR:
                del self._changed[descriptor]
        return ready

    def _set_mask(self, descriptor: int, mask: int) -> None:
        if mask & EDGE_TRIGGERED:
            self._process.refuse("edge-triggered events")
        self._masks[descriptor] = mask | ALWAYS_REPORTED
        self._changed[descriptor] = None

    def _is_registered(self, descriptor: int) -> bool:
        """Return whether a descriptor is registered. Closing it has undone that."""
        if descriptor < FIRST_DESCRIPTOR:
            return descriptor in self._masks
        state = self._states.get(descriptor)
        return state is not None and (self._number, descriptor) in state.watchers

    def _registered(self, file: Any) -> int:
        if not self._is_registered(descriptor := _descriptor(self._process, file)):
            raise os_error(errno.ENOENT)
        return descriptor

    def forget(self, descriptor: int) -> None:
        """Unregister a descriptor, even if it has been closed."""
        del self._masks[descriptor]
        self._changed.pop(descriptor, None)
        if state := self._states.get(descriptor):
            state.watchers.pop((self._number, descriptor), None)

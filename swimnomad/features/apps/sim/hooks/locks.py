"""Locks and simple queues that block only their own thread. `threading` builds the rest on them."""

# ruff: noqa: ANN401 - wraps objects of the `_thread` module

import _thread
import gc
import math
import queue
import sys
import threading
from collections.abc import Callable
from typing import Any
from weakref import WeakSet

from swimnomad.features.apps.sim.hooks.redirect import Simulated, replace_objects
from swimnomad.features.apps.sim.installation import is_installed
from swimnomad.features.apps.sim.process import Process, running
from swimnomad.features.apps.sim.watchdog import Hang

REAL_WAIT = 0.05
"""Real seconds to wait for a lock that a thread outside the simulation may hold briefly."""
_REAL = (_thread.allocate_lock, _thread.RLock, _thread.LockType)
"""In a tuple, where the hooks do not replace them."""
_seen = WeakSet[object]()
"""The real locks that `adopt_locks` has dealt with."""


def _is_called_by_user() -> bool:
    return not is_installed(sys._getframe(2).f_code.co_filename)


class _Waiting(list[Process]):
    """The processes that wait for an object, which another node or the test may change."""

    def until(self, process: Process, seconds: float, condition: Callable[[], object]) -> bool:
        self.append(process)
        try:
            return process.scheduler.wait(seconds, condition)
        finally:
            self.remove(process)

    def wake(self) -> None:
        for process in list(self):
            process.wake()


class Lock:
    """A real lock that is only ever acquired without blocking inside a process."""

    __slots__ = ("__weakref__", "_holder", "_real", "_releases", "_waiting")

    def __init__(self, real: Any) -> None:
        self._real, self._waiting = real, _Waiting()
        self._releases = 0
        self._holder = 0
        """The ID of the simulated thread that acquired it last; 0 for any other thread."""

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return type(self._real)  # For `isinstance`.

    def __getattr__(self, name: str) -> Any:
        return getattr(self._real, name)

    def __reduce_ex__(self, protocol: Any) -> Any:
        return self._real.__reduce_ex__(protocol)

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if (process := running.process) is None:
            self._holder = 0
            return bool(self._real.acquire(blocking, timeout))
        if timeout != -1:
            _REAL[0]().acquire(blocking, timeout)  # A free lock only checks the arguments.
        scheduler = process.scheduler
        # Libraries take locks to fill caches, so switching there would depend on earlier runs.
        if len(scheduler.threads) > 1 and _is_called_by_user():
            scheduler.offer_switch()
        if (is_acquired := self._try(process)) or not blocking:
            return is_acquired
        is_alone = len(scheduler.threads) == 1 and self._holder == id(scheduler.current)
        if is_alone and timeout < 0 and _is_called_by_user():
            process.fail_here(Hang("the only thread waits for a lock that it holds itself"))
        return self._wait(process, timeout)

    __enter__ = acquire

    def release(self) -> None:
        self._real.release()
        self._on_release()

    def __exit__(self, *_: object) -> None:
        self._real.release()
        self._on_release()

    def _try(self, process: Process, real_timeout: float = 0) -> bool:
        if self._real.acquire(True, real_timeout):
            self._holder = id(process.scheduler.current)
            return True
        return False

    def _wait(self, process: Process, timeout: float) -> bool:
        if not self._holder and self._try(process, REAL_WAIT):
            return True
        scheduler = process.scheduler
        deadline = scheduler.now + timeout if timeout >= 0 else math.inf
        while self._waiting.until(process, deadline - scheduler.now, self._may_be_free()):
            if self._try(process):
                return True
        return False

    def _may_be_free(self) -> Callable[[], bool]:
        return lambda: not self._real.locked()

    def _on_release(self) -> None:
        self._releases += 1
        if self._waiting:
            self._waiting.wake()


class RLock(Lock):
    """The same for a reentrant lock, with the methods that `threading.Condition` needs."""

    __slots__ = ()

    def _release_save(self) -> object:
        state = self._real._release_save()
        self._on_release()
        return state

    def _acquire_restore(self, state: object) -> None:
        if (process := running.process) is not None:
            if not self._try(process):
                self._wait(process, -1)
            self._real.release()
        self._real._acquire_restore(state)

    def _may_be_free(self) -> Callable[[], bool]:
        releases = self._releases
        return lambda: self._releases != releases


class SimpleQueue[T](queue.SimpleQueue[T]):
    """The queue of the same name, whose C code would wait on a real lock."""

    def __init__(self) -> None:
        self._waiting = _Waiting()

    def put(self, item: T, block: bool = True, timeout: float | None = None) -> None:
        super().put(item)
        self._waiting.wake()

    def put_nowait(self, item: T) -> None:
        self.put(item)

    def get(self, block: bool = True, timeout: float | None = None) -> T:
        if (process := running.process) is None or not block:
            return super().get(block, timeout)
        if timeout is not None and timeout < 0:
            raise ValueError("'timeout' must be a non-negative number")
        self._waiting.until(process, math.inf if timeout is None else timeout, self.qsize)
        return super().get(block=False)


def adopt_locks() -> None:
    """Wrap the locks that were created outside any process, such as those of a test's module.

    A thread that waited for one of them would block all others. This scans the whole heap.
    """
    kinds = {_REAL[1], _REAL[2], Lock, RLock, threading.Condition}
    found = [one for one in gc.get_objects() if type(one) in kinds]
    _seen.update(one._real for one in found if type(one) in (Lock, RLock))
    locks = [one for one in found if type(one) in _REAL and one not in _seen]
    _seen.update(locks)
    wrappers = {id(one): RLock(one) if type(one) is _REAL[1] else Lock(one) for one in locks}
    conditions = [one for one in found if type(one) is threading.Condition]
    found.clear()
    replace_objects(locks, wrappers)
    for condition in conditions:
        _rebind(vars(condition), wrappers)


def _rebind(attributes: dict[str, Any], wrappers: dict[int, Lock]) -> None:
    """Replace the methods of real locks that a condition has stored."""
    for name, value in attributes.items():
        if wrapper := wrappers.get(id(getattr(value, "__self__", None))):
            attributes[name] = getattr(wrapper, name)


def install() -> None:
    replace_objects([queue.SimpleQueue], {id(queue.SimpleQueue): SimpleQueue})


def _new_lock(_: Process) -> Lock:
    return Lock(_REAL[0]())


FUNCTIONS: dict[str, Simulated] = {
    "_thread:allocate_lock": _new_lock,
    "threading:Lock": _new_lock,
    "_thread:RLock": lambda *_: RLock(_REAL[1]()),
}

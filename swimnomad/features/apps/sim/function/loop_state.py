"""The thread-local state through which code finds its event loop and its task."""

import asyncio
import sys
import threading
from functools import cache
from typing import Any

_PACKAGES = ("trio", "sniffio")


@cache
def thread_locals() -> tuple[threading.local, ...]:
    """Return the objects in which trio and sniffio keep the running loop."""
    found = {
        id(value): value
        for name, module in list(sys.modules.items())
        if name.partition(".")[0] in _PACKAGES
        for value in list(vars(module).values())
        if issubclass(type(value), threading.local)
    }
    return tuple(found.values())


class LoopState:
    """The state of a main thread that is not running. All of them share the simulator's thread.

    While a process runs, this holds the state of any loop that runs the simulation itself, as in
    the lab or a notebook.
    """

    def __init__(self) -> None:
        self._generator_hooks: tuple[Any, ...] = (None, None)
        self._loop: asyncio.AbstractEventLoop | None = None
        self._task: asyncio.Task[Any] | None = None
        self._attributes = tuple(map(vars, thread_locals()))
        """This thread's attributes of each thread-local object."""
        self._kept: tuple[dict[str, object], ...] = ()
        """The attributes that they are exchanged for; empty if there are none."""

    def swap(self) -> None:
        """Exchange this state with the thread's."""
        loop, task = asyncio._get_running_loop(), None
        if loop and (task := asyncio.current_task(loop)):
            asyncio._leave_task(loop, task)
        asyncio._set_running_loop(self._loop)
        if self._loop and self._task:
            asyncio._enter_task(self._loop, self._task)
        self._loop, self._task = loop, task

        hooks = sys.get_asyncgen_hooks()
        sys.set_asyncgen_hooks(*self._generator_hooks)
        self._generator_hooks = hooks

        if self._kept or any(self._attributes):
            entering = self._kept or ({},) * len(self._attributes)
            self._kept = tuple(map(dict, self._attributes)) if any(self._attributes) else ()
            for attributes, values in zip(self._attributes, entering, strict=True):
                attributes.clear()
                attributes.update(values)

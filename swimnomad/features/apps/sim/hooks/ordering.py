"""Makes the order of tasks and connections depend on the seed, and not on memory addresses.

Libraries keep such objects in sets, whose order follows their hashes.
"""

# ruff: noqa: ANN401 - wraps functions of any signature

import asyncio
import concurrent.futures
import socket
import weakref
from collections.abc import Coroutine, Iterable, Iterator, MutableSet
from functools import partial
from typing import Any

from anyio._backends._asyncio import CancelScope
from trio._core import _run as trio_scheduler

from swimnomad.features.apps.sim.hooks.redirect import Simulated, original
from swimnomad.features.apps.sim.process import Process, running

_NUMBERED = (
    asyncio.BaseProtocol,
    asyncio.BaseTransport,
    asyncio.StreamWriter,
    concurrent.futures.Future,
    socket.socket,
)
_hashes: dict[int, tuple[int, object]] = {}
"""The hash of each numbered object by its ID, with the weak reference that removes the entry."""


def _hash(instance: object) -> int:
    """Return a number in the order in which a process has first hashed its objects."""
    key = id(instance)
    if key not in _hashes:
        if running.process is None or not type(instance).__weakrefoffset__:
            return object.__hash__(instance)
        _hashes[key] = next(running.process.numbers), weakref.ref(instance, partial(_forget, key))
    return _hashes[key][0]


def _forget(key: int, _: object) -> None:
    del _hashes[key]


class _Task(asyncio.Task[Any]):
    __slots__ = ("number",)

    def __hash__(self) -> int:
        return self.number  # type: ignore[no-any-return, attr-defined]


def _create_task(
    process: Process, loop: asyncio.BaseEventLoop, coro: Coroutine[Any, Any, Any], **options: Any
) -> Any:
    task = _numbered_task(process, loop, coro, **options)
    if not hasattr(loop, "watch"):  # The loop of a function does this in its own callback.
        task.add_done_callback(process.exceptions.note_task_end)
    return task


def _numbered_task(
    process: Process, loop: asyncio.BaseEventLoop, coro: Coroutine[Any, Any, Any], **options: Any
) -> Any:
    """Create a task whose hash and default name are its number in the process."""
    factory = loop.get_task_factory()
    if loop.is_closed() or factory not in (None, asyncio.eager_task_factory):
        return original(asyncio.BaseEventLoop, "create_task")(loop, coro, **options)
    task: Any = _Task.__new__(_Task)
    task.number = number = next(process.numbers)
    if options.get("name") is None:
        options["name"] = f"Task-{number}"
    if options.get("eager_start") is None:
        options.pop("eager_start", None)
        if factory is not None:
            options["eager_start"] = True
    task.__init__(coro, loop=loop, **options)
    return task


def _as_completed(_: Process, awaitables: Iterable[Any], **options: Any) -> Any:
    tasks = [asyncio.ensure_future(one) for one in dict.fromkeys(awaitables)]
    return original(asyncio, "as_completed")(tasks, **options)


class _OrderedSet(MutableSet[object]):
    def __init__(self, values: Iterable[object] = ()) -> None:
        self._values = dict.fromkeys(values)

    def __contains__(self, value: object) -> bool:
        return value in self._values

    def __iter__(self) -> Iterator[object]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)

    def add(self, value: object) -> None:
        self._values[value] = None

    def discard(self, value: object) -> None:
        self._values.pop(value, None)


def _init(cls: type[Any], _: Process, group: object, *arguments: object, **options: object) -> None:
    original(cls, "__init__")(group, *arguments, **options)
    for name in ("_tasks", "_child_scopes"):
        if isinstance(getattr(group, name, None), set):
            setattr(group, name, _OrderedSet())


class _TrioRandom:
    """Replaces the generator with which trio shuffles its tasks."""

    def __init__(self, real: object) -> None:
        self._real = real

    def __getattr__(self, name: str) -> Any:
        process = running.process
        return getattr(self._real if process is None else process.task_order, name)


def install() -> None:
    for cls in _NUMBERED:
        cls.__hash__ = _hash  # type: ignore[assignment, method-assign]
    # trio keeps these two names for testing tools; pytest-trio sets them too.
    names = vars(trio_scheduler)
    names["_ALLOW_DETERMINISTIC_SCHEDULING"], names["_r"] = True, _TrioRandom(names["_r"])


FUNCTIONS: dict[str, Simulated] = {"asyncio:as_completed": _as_completed}
METHODS: list[tuple[type, str, Simulated]] = [
    (asyncio.BaseEventLoop, "create_task", _create_task),
    *((cls, "__init__", partial(_init, cls)) for cls in (asyncio.TaskGroup, CancelScope)),
]

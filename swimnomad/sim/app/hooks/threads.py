"""Runs the functions that are given to a thread pool in place."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import copy_context
from typing import Any

import anyio.lowlevel

from swimnomad.sim.app.hooks.redirect import Simulated
from swimnomad.sim.app.running import Process


def _call(_: Process, function: Callable[..., object], *arguments: object, **__: object) -> object:
    return copy_context().run(function, *arguments)


async def _run_sync(
    process: Process, function: Callable[..., object], *arguments: object, **_: object
) -> object:
    await anyio.lowlevel.checkpoint()
    return _call(process, function, *arguments)


def _submit(
    _: Process,
    __: object,
    function: Callable[..., object],
    /,
    *arguments: object,
    **options: object,
) -> Future[object]:
    future = Future[object]()
    try:
        future.set_result(function(*arguments, **options))
    except Exception as error:
        future.set_exception(error)
    return future


def _wait(process: Process, condition: Any, timeout: float | None = None) -> bool:  # noqa: ANN401
    """Time out in `Event.wait`, `Queue.get` and the like, since no other thread can notify."""
    if timeout is None:
        process.refuse("waits for other threads")
    lock_state = condition._release_save()
    try:
        return process.block(timeout)
    finally:
        condition._acquire_restore(lock_state)


FUNCTIONS: dict[str, Simulated] = {
    "trio.to_thread:run_sync": _run_sync,
    "trio.from_thread:run_sync": _call,
    "trio.from_thread:check_cancelled": lambda _: None,
    "anyio.to_thread:run_sync": _run_sync,
    "anyio.from_thread:run_sync": _call,
    "anyio.from_thread:check_cancelled": lambda _: None,
}
METHODS: list[tuple[type, str, Simulated]] = [
    (threading.Condition, "wait", _wait),
    (ThreadPoolExecutor, "submit", _submit),
]

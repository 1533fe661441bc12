"""Pipes and standard streams. They are real, but a call that must wait blocks only its thread."""

# ruff: noqa: ANN401 - wraps functions of any signature

import errno
import os
import select
import stat
from functools import partial
from importlib import import_module
from math import inf
from typing import Any
lazy import fcntl

from swimnomad.base.children import STDIN_ENDED
from swimnomad.features.apps.sim.hooks.redirect import Simulated, original
from swimnomad.features.apps.sim.hooks.socket_calls import SimulatedSocket
from swimnomad.features.apps.sim.net.state import (
    ERROR,
    HANG_UP,
    INVALID,
    READABLE,
    WRITABLE,
    os_error,
)
from swimnomad.features.apps.sim.process import Process

open_stream = import_module("_pyio").open
"""`open` as written in Python. Its files call `os.read` and `os.write`, and so reach the hooks."""


def events_of(descriptor: int) -> int:
    """Return the events of `poll` for a real descriptor."""
    poller = original(select, "poll")()
    poller.register(descriptor)
    events: int = sum(found for _, found in poller.poll(0))
    # Standard output is a file, which unlike a pipe or a terminal would always be readable.
    if events & READABLE and fcntl.fcntl(descriptor, fcntl.F_GETFL) & os.O_WRONLY:
        return events & ~READABLE
    return events


def check_epoll(process: Process, descriptor: int) -> None:
    """Raise the error that `epoll` gives for `/dev/null`, the default standard input."""
    if _is_ended_input(descriptor):
        process.note(STDIN_ENDED)
        raise os_error(errno.EPERM)


def _is_ended_input(descriptor: int) -> bool:
    return os.path.samestat(os.fstat(descriptor), os.stat(os.devnull))


def _wait(process: Process, descriptor: int, event: int) -> None:
    def is_ready() -> int:
        return events_of(descriptor) & (event | ERROR | HANG_UP | INVALID)

    if is_ready():
        return
    if os.get_blocking(descriptor):
        process.scheduler.wait(inf, is_ready)
    else:
        process.scheduler.retry()


def _read(name: str, process: Process, descriptor: int, *arguments: Any) -> Any:
    """Call one of the functions of `os` that read from a descriptor."""
    if descriptor in process.sockets.states:
        sock = SimulatedSocket(process, descriptor, 0)
        return sock.recv_into(*arguments) if name == "readinto" else sock.recv(*arguments)
    real = partial(original(os, name), descriptor, *arguments)
    if descriptor not in process.sockets.pipes or arguments == (0,):
        return real()
    _wait(process, descriptor, READABLE)
    if not (result := real()):
        if _is_ended_input(descriptor):
            process.note(STDIN_ENDED)
        process.scheduler.retry()
    return result


def _write(process: Process, descriptor: int, data: Any) -> Any:
    """Do what `os.write` does, in pieces for which a writable pipe always has space."""
    if descriptor in process.sockets.states:
        return SimulatedSocket(process, descriptor, 0).send(data)
    real = partial(original(os, "write"), descriptor)
    if descriptor not in process.sockets.pipes:
        return real(data)
    if not os.get_blocking(descriptor):
        _wait(process, descriptor, WRITABLE)
        return real(data)
    view, written = memoryview(data).cast("B"), 0
    while written < len(view):
        _wait(process, descriptor, WRITABLE)
        written += real(view[written : written + select.PIPE_BUF])
    return written


def _create(name: str, process: Process, *arguments: Any) -> Any:
    created = original(os, name)(*arguments)
    if hasattr(select, "poll"):  # Windows cannot poll a pipe.
        process.sockets.pipes.update(created if isinstance(created, tuple) else [created])
    return created


def _fdopen(process: Process, fd: int, *arguments: Any, **options: Any) -> Any:
    is_pipe = fd in process.sockets.pipes and stat.S_ISFIFO(os.fstat(fd).st_mode)
    return (open_stream if is_pipe else original(os, "fdopen"))(fd, *arguments, **options)


FUNCTIONS: dict[str, Simulated] = {
    **{f"os:{name}": partial(_create, name) for name in ("pipe", "pipe2", "eventfd")},
    **{f"os:{name}": partial(_read, name) for name in ("read", "readinto", "eventfd_read")},
    "os:write": _write,
    "os:fdopen": _fdopen,
}

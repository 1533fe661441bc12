"""The calls that take the number of a descriptor.

`pipes.py` has those that read and write. Any other fails on a simulated socket, with `EBADF`.
"""

# ruff: noqa: ANN401 - a descriptor, or any object with `fileno`

import errno
import os
import socket
import struct
from functools import partial
from typing import Any
lazy import fcntl

from swimnomad.features.apps.sim.hooks.redirect import Simulated, original, owner_and_name
from swimnomad.features.apps.sim.net.messages import LOOPBACK
from swimnomad.features.apps.sim.net.state import SocketState, os_error
from swimnomad.features.apps.sim.net.table import FIRST_DESCRIPTOR
from swimnomad.features.apps.sim.process import Process

_GET_INTERFACE_ADDRESS = 0x8915
"""`SIOCGIFADDR`, with which programs find their own address; see netdevice(7)."""


def _on_socket(
    path: str, simulated: Simulated, process: Process, file: Any, /, *arguments: Any
) -> Any:
    descriptor = file if isinstance(file, int) else file.fileno()
    if descriptor < FIRST_DESCRIPTOR:
        pipes = process.sockets.pipes
        if simulated is _close:
            pipes.discard(descriptor)
        result = original(*owner_and_name(path))(file, *arguments)
        if simulated is _duplicate and descriptor in pipes:
            pipes.add(result)
        return result
    if descriptor not in process.sockets.states:
        raise os_error(errno.EBADF)
    return simulated(process, descriptor, *arguments)


def _state(process: Process, descriptor: int) -> SocketState:
    return process.sockets.states[descriptor]


def _close(process: Process, descriptor: int) -> None:
    process.sockets.close(descriptor)


def _duplicate(process: Process, descriptor: int) -> int:
    return process.sockets.add_descriptor(_state(process, descriptor))


def _get_blocking(process: Process, descriptor: int) -> bool:
    return not _state(process, descriptor).is_nonblocking


def _set_blocking(process: Process, descriptor: int, is_blocking: object) -> None:
    _state(process, descriptor).is_nonblocking = not is_blocking


def _fcntl(process: Process, descriptor: int, command: int, argument: int = 0) -> int:
    if command == fcntl.F_GETFL:
        return os.O_RDWR | (0 if _get_blocking(process, descriptor) else os.O_NONBLOCK)
    if command == fcntl.F_SETFL:
        _set_blocking(process, descriptor, not argument & os.O_NONBLOCK)
    elif command not in (fcntl.F_GETFD, fcntl.F_SETFD):  # There are no child processes.
        process.refuse("these commands of fcntl")
    return 0


def _ioctl(process: Process, _: int, request: int, argument: object = 0, *__: object) -> bytes:
    if request != _GET_INTERFACE_ADDRESS or not isinstance(argument, bytes):
        process.note(f"The ioctl {request:#x} on a socket is not simulated, and failed.")
        raise os_error(errno.ENOTTY)
    process.observations += 1
    name = argument.partition(b"\0")[0]
    if not (host := {b"lo": LOOPBACK, b"eth0": process.sockets.own_host}.get(name)):
        raise os_error(errno.ENODEV)
    reply = struct.pack("16sH2x4s", name, socket.AF_INET, socket.inet_aton(host))
    return reply + argument[len(reply) :]


_CALLS: dict[str, Simulated] = {
    "os:close": _close,
    "os:dup": _duplicate,
    "os:get_blocking": _get_blocking,
    "os:set_blocking": _set_blocking,
    "socket:close": _close,
    "socket:dup": _duplicate,
    "fcntl:fcntl": _fcntl,
    "fcntl:ioctl": _ioctl,
}
FUNCTIONS: dict[str, Simulated] = {
    path: partial(_on_socket, path, simulated) for path, simulated in _CALLS.items()
}

"""Makes a `socket.socket` that a process creates call a `SimulatedSocket` in place of its C code.

The methods are replaced in the class itself, so that subclasses such as `ssl.SSLSocket` work, and
so do libraries that check for the exact type.
"""

# ruff: noqa: ANN401, A002 - the signatures of the standard library

import errno
import gc
import socket
import ssl
import weakref
from collections.abc import Callable
from functools import partial, wraps
from types import CellType
from typing import Any

from swimnomad.features.apps.sim.hooks.redirect import (
    Simulated,
    original,
    redirect_method,
    replace_references,
)
from swimnomad.features.apps.sim.hooks.socket_calls import SimulatedSocket
from swimnomad.features.apps.sim.hooks.tls import TlsLayer
from swimnomad.features.apps.sim.net.state import os_error
from swimnomad.features.apps.sim.net.table import FIRST_DESCRIPTOR
from swimnomad.features.apps.sim.process import Process, running

_TYPE_MASK = 0xF
_UNIX = getattr(socket, "AF_UNIX", socket.AF_INET)
_METHODS = (
    *("fileno", "getsockname", "getpeername", "getsockopt", "setsockopt"),
    *("gettimeout", "settimeout", "getblocking", "setblocking"),
    *("get_inheritable", "set_inheritable"),
    *("bind", "listen", "_accept", "connect", "connect_ex", "shutdown", "detach", "_real_close"),
    *("send", "sendall", "sendto", "sendmsg"),
    *("recv", "recv_into", "recvfrom", "recvfrom_into", "recvmsg", "recvmsg_into"),
)
_OUTWARD = ("bind", "connect", "connect_ex", "send", "sendall", "sendto", "sendmsg")
"""The methods that a process must not call on a socket from outside the simulation."""
_simulated: dict[int, SimulatedSocket] = {}
"""The simulated sockets, by the ID of their `socket.socket`, which has no slot for one."""


def _init(
    process: Process,
    sock: Any,
    family: int = -1,
    type: int = -1,
    proto: int = -1,
    fileno: int | None = None,
) -> None:
    sock._io_refs, sock._closed = 0, False
    if fileno is None:
        fileno = _open(process, family, type)
    elif fileno < FIRST_DESCRIPTOR:
        process.refuse("real sockets")
    key = id(sock)
    _simulated[key] = simulated = SimulatedSocket(process, fileno, max(proto, 0))
    if type != -1 and type & getattr(socket, "SOCK_NONBLOCK", 0):
        simulated.setblocking(False)
    elif (default := socket.getdefaulttimeout()) is not None:
        simulated.settimeout(default)
    reference = weakref.ref(sock, partial(_on_collected, key))
    process.finalizers[key] = lambda: (reference, _simulated.pop(key))


def _open(process: Process, family: int, type: int) -> int:
    kind = socket.SOCK_STREAM if type == -1 else type & _TYPE_MASK
    found = socket.AddressFamily(socket.AF_INET if family == -1 else family)
    is_internet = found in (socket.AF_INET, socket.AF_INET6)
    if not is_internet or kind not in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
        process.refuse("Unix and raw sockets")
    return process.sockets.open(found, "tcp" if kind == socket.SOCK_STREAM else "udp")


def _on_collected(key: int, _: object) -> None:
    simulated = _simulated.pop(key)
    del simulated.process.finalizers[key]
    simulated._real_close()


def _socketpair(
    process: Process, family: int | None = None, type: int = socket.SOCK_STREAM, proto: int = 0
) -> tuple[socket.socket, socket.socket]:
    if type & _TYPE_MASK != socket.SOCK_STREAM:
        raise os_error(errno.EOPNOTSUPP)
    table = process.sockets
    one, other = table.open(_UNIX, "tcp"), table.open(_UNIX, "tcp")
    table.states[one].partner, table.states[other].partner = table.states[other], table.states[one]
    return socket.socket(type=type, fileno=one), socket.socket(type=type, fileno=other)


def _wrap_socket(process: Process, context: Any, sock: Any, *arguments: Any, **options: Any) -> Any:
    if (simulated := _simulated.get(id(sock))) is None:
        process.refuse("real sockets")
    return TlsLayer(context, simulated, *arguments, **options)


def _method(name: str) -> Callable[..., Any]:
    calls = getattr(socket.socket, name), getattr(SimulatedSocket, name)

    @wraps(calls[0])
    def method(sock: Any, /, *arguments: Any, **options: Any) -> Any:
        if (simulated := _simulated.get(id(sock))) is not None:
            return calls[1](simulated, *arguments, **options)
        if name in _OUTWARD and running.process is not None and sock.fileno() >= 0:
            running.process.refuse("real sockets")
        return calls[0](sock, *arguments, **options)

    return method


def _attribute(name: str) -> property:
    real = next(vars(cls)[name] for cls in socket.socket.__mro__ if name in vars(cls))

    def get(sock: Any) -> Any:
        simulated = _simulated.get(id(sock))
        return real.__get__(sock) if simulated is None else getattr(simulated, name)

    return property(get)


def _real_tls_send(process: Process, sock: Any, *arguments: Any) -> Any:
    if id(sock) not in _simulated:
        process.refuse("real sockets")
    return original(ssl.SSLSocket, "send")(sock, *arguments)


def install() -> None:
    methods = {name: _method(name) for name in _METHODS if hasattr(socket.socket, name)}
    # trio keeps some of the methods in closures.
    replacements = {id(getattr(socket.socket, name)): method for name, method in methods.items()}
    for holder in gc.get_referrers(*(getattr(socket.socket, name) for name in methods)):
        if type(holder) is CellType:
            replace_references(holder, replacements)
    for name, method in methods.items():
        setattr(socket.socket, name, method)
    for name in ("family", "type", "proto", "timeout"):
        setattr(socket.socket, name, _attribute(name))
    redirect_method(socket.socket, "__init__", _init)
    redirect_method(ssl.SSLContext, "_wrap_socket", _wrap_socket)
    redirect_method(ssl.SSLSocket, "send", _real_tls_send)


FUNCTIONS: dict[str, Simulated] = {"socket:socketpair": _socketpair}

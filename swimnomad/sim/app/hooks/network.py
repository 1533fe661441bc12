"""Creating simulated sockets, polling them, and looking up the names of nodes."""

# ruff: noqa: ANN401, A002 - the signatures of the standard library

from __future__ import annotations

import math
import select
import socket
from collections.abc import Iterable
from selectors import EVENT_READ, EVENT_WRITE
from typing import Any

from trio._socket import _SocketType

from swimnomad.sim.app.hooks.redirect import Simulated, original
from swimnomad.sim.app.hooks.sockets import SimulatedSocket
from swimnomad.sim.app.net.messages import is_loopback
from swimnomad.sim.app.net.table import FIRST_DESCRIPTOR
from swimnomad.sim.app.running import Process


def _new_socket(process: Process, cls: type, *_: object, **__: object) -> Any:
    if cls not in (socket.socket, SimulatedSocket):
        process.refuse("blocking TLS sockets and other subclasses of `socket`")
    return original(socket.socket.__new__)(SimulatedSocket)


class _TrioSocket(_SocketType):
    """trio's socket, which otherwise rejects a subclass and bypasses its methods."""

    def __init__(self, process: Process, sock: socket.socket) -> None:
        if not isinstance(sock, SimulatedSocket):
            process.refuse("real sockets")
        sock.setblocking(False)
        self._sock, self._did_shutdown_SHUT_WR = sock, False

    async def _nonblocking_helper(self, wait_fn: Any, fn: Any, *args: Any, **kwargs: Any) -> Any:
        method = getattr(SimulatedSocket, fn.__name__)
        return await super()._nonblocking_helper(wait_fn, method, *args, **kwargs)


def _getaddrinfo(
    process: Process,
    host: str | bytes | None,
    port: str | bytes | int | None,
    family: int = 0,
    type: int = 0,
    proto: int = 0,
    flags: int = 0,
) -> list[tuple[Any, ...]]:
    name = host.decode() if isinstance(host, bytes) else host
    address = process.sockets.resolve(name or ("" if flags & socket.AI_PASSIVE else "localhost"))
    if family not in (socket.AF_UNSPEC, socket.AF_INET):
        raise socket.gaierror(socket.EAI_NONAME, "simulated nodes have only IPv4")
    if flags & socket.AI_NUMERICHOST and name and name != address:
        raise socket.gaierror(socket.EAI_NONAME, f"{name!r} is not an IP address")
    service = port.decode() if isinstance(port, bytes) else str(port or 0)
    number = int(service) if service.isdigit() else socket.getservbyname(service)
    protocols = {socket.SOCK_STREAM: socket.IPPROTO_TCP, socket.SOCK_DGRAM: socket.IPPROTO_UDP}
    return [
        (socket.AF_INET, kind, protocol, "", (address, number))
        for kind, protocol in protocols.items()
        if type in (0, kind) and proto in (0, protocol)
    ]


def _host_entry(process: Process, name: str) -> tuple[str, list[str], list[str]]:
    address = process.sockets.resolve(name)
    nodes = (node for node, host in process.sockets.hosts.items() if host.address.host == address)
    return next(nodes, "localhost" if is_loopback(address) else address), [], [address]


def _getnameinfo(process: Process, address: tuple[str, int], flags: int) -> tuple[str, str]:
    host, port = address
    return host if flags & socket.NI_NUMERICHOST else _host_entry(process, host)[0], str(port)


def _descriptor(sock: Any) -> int:
    return sock if isinstance(sock, int) else int(sock.fileno())


def _select(
    process: Process,
    readers: Iterable[Any],
    writers: Iterable[Any],
    exceptional: object,
    timeout: float | None = None,
) -> tuple[list[Any], list[Any], list[Any]]:
    wanted = {EVENT_READ: list(readers), EVENT_WRITE: list(writers)}
    if any(
        0 <= _descriptor(sock) < FIRST_DESCRIPTOR for socks in wanted.values() for sock in socks
    ):
        process.refuse("real sockets and pipes")

    def ready(event: int) -> list[Any]:
        table = process.sockets
        return [sock for sock in wanted[event] if table.ready_events(_descriptor(sock)) & event]

    process.block(math.inf if timeout is None else timeout, lambda: any(map(ready, wanted)))
    return ready(EVENT_READ), ready(EVENT_WRITE), []


class _Poll:
    """`select.poll`, with which HTTP clients test whether an idle connection was closed."""

    def __init__(self, process: Process) -> None:
        self._process = process
        self._masks: dict[int, int] = {}

    def register(self, sock: Any, mask: int = -1) -> None:
        self._masks[_descriptor(sock)] = mask

    modify = register

    def unregister(self, sock: Any) -> None:
        del self._masks[_descriptor(sock)]

    def poll(self, timeout_ms: float | None = None) -> list[tuple[int, int]]:
        readable, writable, _ = _select(
            self._process,
            [descriptor for descriptor, mask in self._masks.items() if mask & select.POLLIN],
            [descriptor for descriptor, mask in self._masks.items() if mask & select.POLLOUT],
            (),
            None if timeout_ms is None or timeout_ms < 0 else timeout_ms / 1000,
        )
        events = dict.fromkeys(readable, select.POLLIN)
        for descriptor in writable:
            events[descriptor] = events.get(descriptor, 0) | select.POLLOUT
        return list(events.items())


FUNCTIONS: dict[str, Simulated] = {
    "socket:getaddrinfo": _getaddrinfo,
    "socket:getnameinfo": _getnameinfo,
    "socket:gethostname": lambda process: process.name,
    "socket:gethostbyname": lambda process, name: process.sockets.resolve(name),
    "socket:gethostbyname_ex": _host_entry,
    "socket:gethostbyaddr": _host_entry,
    "select:select": _select,
    "select:poll": _Poll,
    "trio.socket:from_stdlib_socket": _TrioSocket,
}
METHODS: list[tuple[type, str, Simulated]] = [(socket.socket, "__new__", _new_socket)]

"""Fails the run at calls that would leave the simulation. This is no sandbox: C code can."""

from __future__ import annotations

import socket
import ssl
import threading

from swimnomad.sim.app.hooks.redirect import Simulated
from swimnomad.sim.app.running import running

_AUDIT_EVENTS = {
    "subprocesses": (
        *("subprocess.Popen", "os.system", "os.exec"),
        *("os.fork", "os.forkpty", "os.spawn", "os.posix_spawn"),
    ),
    "real sockets": (
        *("socket.__new__", "socket.bind", "socket.connect"),
        *("socket.sendto", "socket.sendmsg"),
    ),
    "real name lookups": ("socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr"),
    "signals": ("os.kill", "os.killpg"),
}
_REFUSED = {event: what for what, events in _AUDIT_EVENTS.items() for event in events}


def audit(event: str, _: object) -> None:
    if event in _REFUSED and running.process is not None:
        running.process.refuse(_REFUSED[event])


def _refusing(what: str) -> Simulated:
    return lambda process, *_, **__: process.refuse(what)


FUNCTIONS: dict[str, Simulated] = {
    "_thread:start_new_thread": _refusing("threads"),
    "socket:socketpair": _refusing("socket pairs and nested event loops"),
    "multiprocessing.util:spawnv_passfds": _refusing("subprocesses"),
    "signal:raise_signal": _refusing("signals"),
    "trio.from_thread:run": _refusing("async calls from threads"),
    "anyio.from_thread:run": _refusing("async calls from threads"),
}
METHODS: list[tuple[type, str, Simulated]] = [
    (threading.Thread, "start", _refusing("threads")),
    # A socket that was connected before the simulation raises no audit event.
    (socket.socket, "send", _refusing("real sockets")),
    (socket.socket, "sendall", _refusing("real sockets")),
    (ssl.SSLSocket, "send", _refusing("real sockets")),
]

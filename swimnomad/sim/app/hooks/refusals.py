"""Fails the run at calls that would leave the simulation. `confinement.py` deals with C code."""

from __future__ import annotations

import socket
import subprocess

from swimnomad.sim.app.hooks.redirect import Simulated, redirect_class


def _refusing(what: str) -> Simulated:
    return lambda process, *_, **__: process.refuse(what)


def install() -> None:
    # Only this name: the class itself is the base of `socket.socket`.
    vars(socket)["SocketType"] = redirect_class("socket:SocketType", _refusing("real sockets"))


_SUBPROCESSES = (
    *("os:system", "os:fork", "os:forkpty", "os:execv", "os:execve"),
    *("os:posix_spawn", "os:posix_spawnp", "os:spawnv", "os:spawnve", "os:startfile"),
    "multiprocessing.util:spawnv_passfds",
)
FUNCTIONS: dict[str, Simulated] = {
    **dict.fromkeys(_SUBPROCESSES, _refusing("subprocesses")),
    "os:killpg": _refusing("signals to other processes"),
    "select:kqueue": _refusing("kernel queues"),
}
METHODS: list[tuple[type, str, Simulated]] = [
    (subprocess.Popen, "__init__", _refusing("subprocesses"))
]

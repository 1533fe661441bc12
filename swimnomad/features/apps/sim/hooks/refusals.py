"""Fails the run at calls that would leave the simulation. `confinement.py` deals with C code."""

import socket
import subprocess
import sys
import traceback

from swimnomad.features.apps.sim.hooks.redirect import Simulated, redirect_class
from swimnomad.features.apps.sim.process import Process

_WAYS_OUT = {
    "django.utils.autoreload": "pass --noreload",
    "werkzeug._reloader": "pass --no-reload",
    "uvicorn.supervisors": "leave out --reload and --workers",
    "hypercorn.run": "pass -w 0",
    "celery.concurrency.prefork": "pass --pool=solo",
    "distributed.nanny": "pass --no-nanny",
    "sentry_sdk": "give Sentry a `release`",
}
"""How to do without the subprocess that a module starts."""


def _refusing(what: str) -> Simulated:
    return lambda process, *_, **__: process.refuse(what)


def _refuse_subprocess(process: Process, /, *_: object, **__: object) -> None:
    for frame, _line in traceback.walk_stack(sys._getframe()):
        for module, way_out in _WAYS_OUT.items():
            if str(frame.f_globals.get("__name__")).startswith(module):
                process.refuse("subprocesses", way_out)
    process.refuse("subprocesses")


def install() -> None:
    # Only this name: the class itself is the base of `socket.socket`.
    vars(socket)["SocketType"] = redirect_class("socket:SocketType", _refusing("real sockets"))


_SUBPROCESSES = (
    *("os:system", "os:fork", "os:forkpty", "os:execv", "os:execve"),
    *("os:posix_spawn", "os:posix_spawnp", "os:spawnv", "os:spawnve", "os:startfile"),
    "multiprocessing.util:spawnv_passfds",
)
_MACHINE_SETTINGS = ("socket:sethostname", "time:clock_settime", "time:clock_settime_ns")
FUNCTIONS: dict[str, Simulated] = {
    **dict.fromkeys(_SUBPROCESSES, _refuse_subprocess),
    **dict.fromkeys(_MACHINE_SETTINGS, _refusing("changes of the host name or the clock")),
    "_interpreters:create": _refusing("subinterpreters"),
    "os:killpg": _refusing("signals to other processes"),
    "select:kqueue": _refusing("kernel queues"),
}
METHODS: list[tuple[type, str, Simulated]] = [(subprocess.Popen, "__init__", _refuse_subprocess)]

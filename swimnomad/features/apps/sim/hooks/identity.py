"""The process ID and the host name of a node, and the facts that it shares with the machine."""

import os
import platform
import sys
import zlib
from functools import partial
from pkgutil import resolve_name
from typing import Any

from swimnomad.features.apps.sim.hooks.redirect import Simulated, original, outside
from swimnomad.features.apps.sim.process import Process

_LOCAL_ADDRESS = 0x02 << 40
"""The bit of a MAC address that no manufacturer has assigned."""
_MACHINE_FACTS = (
    *("platform:system", "platform:release", "platform:version", "platform:machine"),
    *("platform:platform", "platform:processor", "platform:architecture"),
    "ctypes.util:find_library",
)
"""Functions whose result is the same on all nodes. Some run a command to find it."""


def _name(process: Process) -> str:
    process.observations += 1
    return process.name


def _getpid(process: Process) -> int:
    # psutil looks the ID up in the real system.
    if sys._getframe(2).f_globals.get("__name__", "").startswith("psutil"):
        return int(original(os, "getpid")())
    process.observations += 1
    return process.pid


def _uname(process: Process) -> os.uname_result:
    system, _, *rest = original(os, "uname")()
    return os.uname_result((system, _name(process), *rest))


def _platform_uname(process: Process) -> platform.uname_result:
    with outside():
        real = platform.uname()
        processor = real.processor
    simulated = platform.uname_result(
        real.system, _name(process), real.release, real.version, real.machine
    )
    vars(simulated)["processor"] = processor  # It is cached there.
    return simulated


def _ask_machine(path: str, _: Process, *arguments: object, **options: object) -> Any:  # noqa: ANN401
    with outside():
        return resolve_name(path)(*arguments, **options)


FUNCTIONS: dict[str, Simulated] = {
    "os:getpid": _getpid,
    "os:uname": _uname,
    "socket:gethostname": _name,
    "platform:uname": _platform_uname,
    "uuid:getnode": lambda process: _LOCAL_ADDRESS | zlib.crc32(_name(process).encode()),
    **{path: partial(_ask_machine, path) for path in _MACHINE_FACTS},
}

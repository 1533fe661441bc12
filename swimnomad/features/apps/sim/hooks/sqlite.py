"""SQLite's clock, randomness and waits for a locked database, which are all in its C code.

They are functions of its default VFS, which SQLite lets a program replace; see
https://www.sqlite.org/c3ref/vfs.html.
"""

import ctypes
import os
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from typing import Any
lazy import _sqlite3

from swimnomad.features.apps.sim.process import Process, running
from swimnomad.features.apps.sim.scheduler import Killed

_UNIX_EPOCH_MS = 210_866_760_000_000
"""The start of 1970, in milliseconds since the start of the Julian calendar."""
_Pointer = ctypes.c_void_p
_Randomness = ctypes.CFUNCTYPE(ctypes.c_int, _Pointer, ctypes.c_int, _Pointer)
_Sleep = ctypes.CFUNCTYPE(ctypes.c_int, _Pointer, ctypes.c_int)
_CurrentTime = ctypes.CFUNCTYPE(ctypes.c_int, _Pointer, ctypes.POINTER(ctypes.c_int64))


class _Vfs(ctypes.Structure):
    _fields_ = (
        ("sizes", ctypes.c_int * 3),
        ("earlier", _Pointer * 11),
        ("randomness", _Pointer),
        ("sleep", _Pointer),
        ("later", _Pointer * 2),
        ("current_time", _Pointer),
    )


@cache
def _library() -> ctypes.CDLL | None:
    """Return the library that the `sqlite3` module uses, unless that hides its functions."""
    with suppress(ImportError, OSError, AttributeError):
        library = ctypes.CDLL(getattr(_sqlite3, "__file__", None))
        library.sqlite3_vfs_find.restype = ctypes.POINTER(_Vfs)
        return library
    return None


def _randomness(process: Process, size: int, buffer: int) -> int:
    ctypes.memmove(buffer, os.urandom(size), size)
    return size


def _sleep(process: Process, microseconds: int) -> int:
    # An exception cannot pass through C code. The next blocking call raises `Killed` again.
    with suppress(Killed):
        process.scheduler.wait(microseconds / 1e6)
    return microseconds


def _current_time(process: Process, milliseconds: Any) -> int:  # noqa: ANN401 - a pointer
    milliseconds[0] = _UNIX_EPOCH_MS + time.time_ns() // 10**6
    return 0


def _replace(vfs: _Vfs, name: str, signature: Any, simulated: Callable[..., int]) -> None:  # noqa: ANN401
    real = signature(getattr(vfs, name))

    def call(pointer: int, *arguments: object) -> int:
        if (process := running.process) is None:
            return int(real(pointer, *arguments))
        return simulated(process, *arguments)

    callback = signature(call)
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(callback))  # SQLite keeps it until the very end.
    setattr(vfs, name, ctypes.cast(callback, _Pointer))


def _note_missing_library(event: str, _: object) -> None:
    if event == "sqlite3.connect" and running.process is not None:
        running.process.note("SQLite's clock, randomness and busy timeout were not simulated.")


def install() -> None:
    if (library := _library()) is None:
        sys.addaudithook(_note_missing_library)
        return
    vfs = library.sqlite3_vfs_find(None).contents
    _replace(vfs, "randomness", _Randomness, _randomness)
    _replace(vfs, "sleep", _Sleep, _sleep)
    _replace(vfs, "current_time", _CurrentTime, _current_time)


def forget_randomness() -> None:
    """Make SQLite seed its generator again at its next use."""
    if library := _library():
        library.sqlite3_randomness(0, None)

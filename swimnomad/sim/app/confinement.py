"""Keeps C extensions off the real network, on Linux. The hooks reach only Python code."""

from __future__ import annotations

import ctypes
import errno
import os
import socket
import struct
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import cache

_NEW_NETWORK = 0x40000000
_OWN_NETWORK = "/proc/thread-self/ns/net"
_SOCKET_CALLS = {"x86_64": (0xC000003E, 41), "aarch64": (0xC00000B7, 198)}
"""The audit architecture and the number of `socket`, by machine; see seccomp(2)."""
_LOAD, _JUMP_IF_EQUAL, _RETURN = 0x20, 0x15, 0x06
_ALLOW, _FAIL, _TRAP = 0x7FFF0000, 0x00050000, 0x00030000
_SET_SECCOMP, _SET_NO_NEW_PRIVILEGES, _MODE_FILTER = 22, 38, 2


@cache
def _libc() -> ctypes.CDLL:
    return ctypes.PyDLL(None)  # These calls are too short to release the GIL for.


def forbid_sockets() -> bool:
    """Make the creation of a network socket kill this process with SIGSYS, and its children too.

    Returns:
        False if the system cannot enforce that.
    """
    if sys.platform != "linux" or os.uname().machine not in _SOCKET_CALLS:
        return False
    architecture, call = _SOCKET_CALLS[os.uname().machine]
    # Each instruction is an operation, the distances of its two jumps, and a constant.
    instructions = [
        (_LOAD, 0, 0, 4),
        (_JUMP_IF_EQUAL, 0, 5, architecture),
        (_LOAD, 0, 0, 0),
        (_JUMP_IF_EQUAL, 0, 4, call),
        (_LOAD, 0, 0, 16),
        (_JUMP_IF_EQUAL, 2, 0, socket.AF_NETLINK),  # It lists interfaces.
        (_JUMP_IF_EQUAL, 2, 0, socket.AF_UNIX),  # glibc tries its name cache, and does without.
        (_RETURN, 0, 0, _TRAP),
        (_RETURN, 0, 0, _ALLOW),
        (_RETURN, 0, 0, _FAIL | errno.EACCES),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *one) for one in instructions))
    program = struct.pack("HP", len(instructions), ctypes.addressof(code))
    zero, prctl = ctypes.c_ulong(0), _libc().prctl
    return not (
        prctl(_SET_NO_NEW_PRIVILEGES, ctypes.c_ulong(1), zero, zero, zero)
        or prctl(_SET_SECCOMP, ctypes.c_ulong(_MODE_FILTER), program, zero, zero)
    )


@cache
def empty_namespace() -> int | None:
    """Return a descriptor of a network namespace without any interface, if one can be used."""
    created: list[int] = []

    def create() -> None:
        with suppress(OSError), open(_OWN_NETWORK, "rb") as own:
            can_return = not _libc().setns(own.fileno(), _NEW_NETWORK)
            if can_return and not _libc().unshare(_NEW_NETWORK):
                created.append(os.open(_OWN_NETWORK, os.O_RDONLY))

    if sys.platform == "linux":
        thread = threading.Thread(target=create)  # Only that thread moves to the new namespace.
        thread.start()
        thread.join()
    return created[0] if created else None


def enter_empty_network() -> Callable[[], None]:
    """Move this thread to an empty network namespace, and return the function that moves it back.

    Unlike `forbid_sockets`, this can be undone, so it suits code in the simulator's own process.
    Without `CAP_SYS_ADMIN`, it does nothing.
    """
    if (empty := empty_namespace()) is None:
        return lambda: None
    own = os.open(_OWN_NETWORK, os.O_RDONLY)
    _libc().setns(empty, _NEW_NETWORK)

    def leave() -> None:
        _libc().setns(own, _NEW_NETWORK)
        os.close(own)

    return leave

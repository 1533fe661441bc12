"""Keeps C extensions off the real network, on Linux. The hooks reach only Python code.

A function runs on a thread with a seccomp filter. A filter cannot be removed, so the caller's
thread gets it only in a forked child that ends with the run. A network namespace could be left
again, but only by root.
"""

import ctypes
import errno
import os
import socket
import struct
import sys
import threading

from swimnomad.errors import UsageError

UNCONFINED_VARIABLE = "SWIMNOMAD_ALLOW_UNCONFINED"
_SOCKET_CALLS = {"x86_64": (0xC000003E, 41), "aarch64": (0xC00000B7, 198)}
"""The audit architecture and the number of `socket`, by machine; see seccomp(2)."""
_LOAD, _JUMP_IF_EQUAL, _RETURN = 0x20, 0x15, 0x06
_ALLOW, _FAIL, _TRAP = 0x7FFF0000, 0x00050000, 0x00030000
_SET_SECCOMP, _SET_NO_NEW_PRIVILEGES, _MODE_FILTER = 22, 38, 2


class _State(threading.local):
    is_confined = False


_state = _State()


def is_unconfined_allowed() -> bool:
    """Return whether the user accepts that an application's C code can reach the real network."""
    return os.environ.get(UNCONFINED_VARIABLE) == "1"


def unconfined_error() -> UsageError:
    """Return the error that refuses a run on a system without confinement."""
    return UsageError(
        "on this system, nothing keeps an application's C extensions from reaching real servers;"
        f" use Linux on x86-64 or ARM64, or set {UNCONFINED_VARIABLE}=1 to accept that"
    )


def confine_process() -> bool:
    """Make the creation of a network socket kill this process with SIGSYS, and its children too.

    Returns:
        False if the system cannot enforce that.
    """
    return _filter_sockets(_TRAP)


def confine_thread() -> bool:
    """Make the creation of a network socket fail in this thread for good, and in those it starts.

    Returns:
        False if the system cannot enforce that.
    """
    _state.is_confined = _state.is_confined or _filter_sockets(_FAIL | errno.EACCES)
    return _state.is_confined


def is_thread_confined() -> bool:
    """Return whether this thread has called `confine_thread` with success."""
    return _state.is_confined


def _filter_sockets(action: int) -> bool:
    """Install a seccomp filter that answers the creation of a network socket with an action."""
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
        (_RETURN, 0, 0, action),
        (_RETURN, 0, 0, _ALLOW),
        (_RETURN, 0, 0, _FAIL | errno.EACCES),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *one) for one in instructions))
    program = struct.pack("HP", len(instructions), ctypes.addressof(code))
    zero, prctl = ctypes.c_ulong(0), ctypes.CDLL(None).prctl
    return not (
        prctl(_SET_NO_NEW_PRIVILEGES, ctypes.c_ulong(1), zero, zero, zero)
        or prctl(_SET_SECCOMP, ctypes.c_ulong(_MODE_FILTER), program, zero, zero)
    )

"""Closes gossip sockets in a forked child, which would otherwise keep their ports in use."""

import os
import socket
import threading
from contextlib import suppress
from weakref import WeakSet

CLOSE_TIMEOUT = 5.0
"""Seconds for which `fork` waits in the parent until the child has closed the sockets."""
_sockets: WeakSet[socket.socket] = WeakSet()
_handshakes: dict[int, tuple[socket.socket, socket.socket]] = {}
"""The parent's and the child's end of a socket pair, for each thread that is forking."""


def close_on_fork(sock: socket.socket) -> None:
    """Close this socket in every child that is forked from now on."""
    _sockets.add(sock)


def _before() -> None:
    if _sockets:
        _handshakes[threading.get_ident()] = socket.socketpair()


def _in_parent() -> None:
    # Without waiting, the parent could leave and bind again before the child has run at all.
    if pair := _handshakes.pop(threading.get_ident(), None):
        pair[1].close()
        with pair[0] as ours, suppress(OSError):
            ours.settimeout(CLOSE_TIMEOUT)
            ours.recv(1)


def _in_child() -> None:
    for sock in (*_sockets, *(end for pair in _handshakes.values() for end in pair)):
        with suppress(OSError):
            sock.close()
    _sockets.clear()
    _handshakes.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before, after_in_parent=_in_parent, after_in_child=_in_child)

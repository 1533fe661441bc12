"""Binds a gossip endpoint's UDP socket and TCP listener to the same port."""

import errno
import socket
from typing import NamedTuple

from swimnomad.base.names import Address, address_of
from swimnomad.base.platforms import IS_WINDOWS
from swimnomad.errors import UsageError, error_text
from swimnomad.live.gossip.forking import close_on_fork

SOCKET_BUFFER_BYTES = 2 * 1024 * 1024
BACKLOG = 512
_TRIES_MAX = 10


class BoundSockets(NamedTuple):
    """A UDP socket and a TCP listener, both non-blocking, on one address and port."""

    udp: socket.socket
    listener: socket.socket
    address: Address

    def close(self) -> None:
        self.udp.close()
        self.listener.close()


def family_of(host: str) -> socket.AddressFamily:
    """Return the address family of an IP address string."""
    return socket.AF_INET6 if ":" in host else socket.AF_INET


def bind_pair(wanted: Address) -> BoundSockets:
    """Bind a UDP socket and a TCP listener to the same address.

    With port 0, TCP picks the port. That port may be taken for UDP, so up to ten ports are tried.

    Raises:
        UsageError: If the address cannot be bound.

    Source: memberlist v0.2.2, memberlist.go, newMemberlist.
    """
    tries = _TRIES_MAX if wanted.port == 0 else 1
    for attempt in range(1, tries + 1):
        listener = _bind(socket.SOCK_STREAM, wanted)
        address = address_of(listener.getsockname())
        try:
            udp = _bind(socket.SOCK_DGRAM, Address(wanted.host, address.port))
        except _PortTaken:
            listener.close()
            if attempt == tries:
                raise
            continue
        except BaseException:
            listener.close()
            raise
        enlarge_buffers(udp, SOCKET_BUFFER_BYTES)
        return BoundSockets(udp, listener, address)
    raise AssertionError("unreachable: the last attempt returns or raises")


class _PortTaken(UsageError):
    """The port is in use."""


def _bind(kind: socket.SocketKind, wanted: Address) -> socket.socket:
    protocol = "tcp" if kind == socket.SOCK_STREAM else "udp"
    sock = socket.socket(family_of(wanted.host), kind)
    close_on_fork(sock)
    try:
        sock.setblocking(False)
        if kind == socket.SOCK_STREAM and not IS_WINDOWS:
            # As Go does: a restart must not wait for connections in TIME_WAIT. On Windows, this
            # option would let two listeners share a port.
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind((wanted.host, wanted.port))
        if kind == socket.SOCK_STREAM:
            sock.listen(BACKLOG)
    except OSError as error:
        sock.close()
        text = f"cannot listen on {protocol} {wanted}: bind: {error_text(error)}"
        raise (_PortTaken if error.errno == errno.EADDRINUSE else UsageError)(text) from None
    return sock


def enlarge_buffers(sock: socket.socket, wanted_bytes: int) -> None:
    """Request large kernel buffers, halving the size until the kernel accepts it."""
    for option in (socket.SO_RCVBUF, socket.SO_SNDBUF):
        size = wanted_bytes
        while size > 0:
            try:
                sock.setsockopt(socket.SOL_SOCKET, option, size)
                break
            except OSError:
                size //= 2

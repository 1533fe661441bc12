"""Keeps the machine's other users away from an agent that has no mutual TLS.

Raft takes no token and replicates all tokens, and RPC forwards them. Without certificates, the only
identity of a peer is the user who owns its socket, which Linux reports.

Source: sock_diag(7), and linux/inet_diag.h.
"""

import os
import socket
import struct
from collections.abc import Callable
from typing import Final, NamedTuple

import trio

from swimnomad.base.names import Address, address_of, ip_of_host, is_loopback
from swimnomad.base.platforms import IS_LINUX
from swimnomad.live.runtime.throttle import Throttle, suppressed

_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_NLM_F_REQUEST: Final = 1
_NO_COOKIE: Final = 2**64 - 1
_REQUEST: Final = struct.Struct("=IHH8x BB6x 4s16s16s4xQ")
"""`nlmsghdr` and `inet_diag_req_v2`, which ends with both ports, both addresses and a cookie."""
_REPLY: Final = struct.Struct("=4xH10x xB62xII")
"""The type from `nlmsghdr`, and the state, user and inode from `inet_diag_msg`."""
_BEFORE_ACCEPT: Final = (1, 3, 10)
"""The TCP states ESTABLISHED, SYN_RECV and LISTEN."""
_LISTEN: Final = 10
_ACCEPT_PAUSE_MIN: Final = 0.001
_ACCEPT_PAUSE_MAX: Final = 0.1
_LOG_INTERVAL: Final = 60.0
_LOGGED_HOSTS_MAX: Final = 32


class _PeerSocket(NamedTuple):
    """The other end of a connection, or the sender of a packet.

    Attributes:
        user: Its owner's ID. None if it is closed, not yet accepted, or on another machine.
        awaits_accept: Whether the peer has yet to accept the connection.
    """

    user: int | None = None
    awaits_accept: bool = False


class PeerGuard:
    """Admits only the peers whose sockets belong to this process's user.

    Args:
        is_needed: Returns whether peers are checked. A reload of the TLS settings can change that.
        warn: Logs a refusal.
        trusts_other_hosts: Whether to skip the check for connections to other machines.
    """

    def __init__(
        self,
        is_needed: Callable[[], bool],
        warn: Callable[[str], None],
        *,
        trusts_other_hosts: bool = False,
    ) -> None:
        self._is_needed = is_needed
        self._warn = warn
        self._trusts_other_hosts = trusts_other_hosts
        self._throttle = Throttle(_LOG_INTERVAL, _LOGGED_HOSTS_MAX)

    def admits(self, sock: socket.socket, remote: Address) -> bool:
        """Return whether to use an accepted connection, or a packet that `sock` has received.

        For a packet this is no proof, because a local sender can forge its source address.
        """
        if not self._is_needed():
            return True
        local = address_of(sock.getsockname())
        refusal = _refusal(_find_peer(local, remote, is_udp=sock.type == socket.SOCK_DGRAM))
        if refusal:
            count = self._throttle.admit((remote.host, refusal), trio.current_time())
            if count is not None:
                self._warn(f"refused {remote}: {refusal}{suppressed(count)}")
        return not refusal

    async def check_server(self, sock: socket.socket | trio.socket.SocketType) -> None:
        """Check an outgoing connection before anything is sent. The caller must set a deadline.

        The connection has no owner until the server accepts it, so this waits for that. The owner
        of the listening socket would prove nothing: another one may have taken the connection.

        Raises:
            OSError: If the server is refused, or the connection is lost.
        """
        pause = _ACCEPT_PAUSE_MIN
        while self._is_needed():
            local, remote = address_of(sock.getsockname()), address_of(sock.getpeername())
            # A connection to one of this machine's other addresses has that address as its source.
            is_local = is_loopback(remote.host) or remote.host == local.host
            if self._trusts_other_hosts and not is_local:
                return
            peer = _find_peer(local, remote, is_udp=False)
            if not peer.awaits_accept:
                if refusal := _refusal(peer):
                    raise PermissionError(refusal)
                return
            await trio.sleep(pause)
            pause = min(2 * pause, _ACCEPT_PAUSE_MAX)


def _refusal(peer: _PeerSocket) -> str:
    """Return why a peer is not trusted, or an empty string."""
    if peer.user == os.geteuid():
        return ""
    owner = "an unknown user, or is closed" if peer.user is None else f"user {peer.user}"
    rule = f"with ACLs, a peer needs mutual TLS unless Linux reports it as user {os.geteuid()}"
    return f"the peer's socket belongs to {owner}; {rule}"


def _find_peer(local: Address, remote: Address, *, is_udp: bool) -> _PeerSocket:
    """Ask the kernel about the socket at `remote` that would receive a packet from `local`."""
    if not IS_LINUX:
        return _PeerSocket()
    # Linux expects the two ends in the opposite order for UDP.
    first, second = (local, remote) if is_udp else (remote, local)
    request = _REQUEST.pack(
        _REQUEST.size,
        _SOCK_DIAG_BY_FAMILY,
        _NLM_F_REQUEST,
        socket.AF_INET6 if ":" in remote.host else socket.AF_INET,
        socket.IPPROTO_UDP if is_udp else socket.IPPROTO_TCP,
        struct.pack(">HH", first.port, second.port),
        ip_of_host(first.host),
        ip_of_host(second.host),
        _NO_COOKIE,
    )
    try:
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as kernel:
            kernel.send(request)
            reply = kernel.recv(_REPLY.size, socket.MSG_DONTWAIT)  # `send` has queued it.
    except OSError:
        return _PeerSocket()
    kind, state, user, inode = _REPLY.unpack(reply.ljust(_REPLY.size, b"\0"))
    if kind != _SOCK_DIAG_BY_FAMILY:  # an error, such as "no such socket"
        return _PeerSocket()
    # A socket without an inode is open in no process, and Linux may report root as its user. If
    # there is no such connection, the reply describes a socket that listens at the same address.
    if not inode or state == _LISTEN:
        return _PeerSocket(awaits_accept=state in _BEFORE_ACCEPT)
    return _PeerSocket(user)

"""Outgoing RPC connections: TCP, optional TLS, then the protocol byte.

Source: nomad v1.0.4, helper/pool/pool.go, getNewConn.
"""

import ipaddress
import socket
from collections.abc import Awaitable, Callable
from typing import Final

import trio

from swimnomad.base.names import Address
from swimnomad.errors import error_text
from swimnomad.live.rpc.secure import secure
from swimnomad.live.rpc.serving import TLS
from swimnomad.live.runtime.peer_guard import PeerGuard
from swimnomad.live.tls.contexts import TlsClient
from swimnomad.live.tls.failures import CertificateRefused, describe_failure

_IP_BIND_ADDRESS_NO_PORT: Final = 24  # linux/in.h; the socket module does not name it

Dial = Callable[[Address], Awaitable[trio.abc.Stream]]
"""A function that connects to an address or raises OSError."""


class DialFailed(Exception):
    """A connection could not be established."""


class Dialler:
    """A factory for outgoing RPC connections.

    Args:
        tls: The TLS configuration; None for plaintext.
        timeout: Seconds allowed to connect, and again for the TLS handshake.
        dial: A replacement for `dial_tcp`.
    """

    def __init__(self, tls: TlsClient | None, timeout: float, dial: Dial | None = None) -> None:
        self._tls = tls
        self._timeout = timeout
        self._dial: Dial = dial or dial_tcp

    async def open(self, to: Address, region: str, first: int) -> trio.abc.Stream:
        """Connect to a server and send the protocol byte.

        Args:
            to: The server.
            region: The server's region, for verifying its certificate.
            first: The protocol byte.

        Raises:
            DialFailed: The connection or the TLS handshake failed.
        """
        try:
            with trio.fail_after(self._timeout):
                connection = await self._dial(to)
        except OSError as error:
            raise DialFailed(f"dial tcp {to}: connect: {error_text(error)}") from None
        except trio.TooSlowError:
            raise DialFailed(f"dial tcp {to}: i/o timeout") from None
        step = "tls handshake with"
        try:
            with trio.fail_after(self._timeout):
                if self._tls is not None:
                    connection = await _secure(connection, self._tls, to, region)
                step = "connection to"
                try:
                    await connection.send_all(bytes((first,)))
                except trio.BrokenResourceError:
                    # With TLS 1.3, rejection arrives after the handshake; read to get the alert.
                    await connection.receive_some(1)
                    raise
        except BaseException as error:
            await trio.aclose_forcefully(connection)
            if isinstance(error, trio.TooSlowError):
                raise DialFailed(f"{step} {to}: i/o timeout") from None
            if isinstance(error, trio.BrokenResourceError):
                raise DialFailed(f"connection to {to}: {describe_failure(error)}") from None
            raise
        return connection


async def dial_tcp(
    to: Address, *, source_host: str | None = None, guard: PeerGuard | None = None
) -> trio.SocketStream:
    """Open a TCP connection that `guard` allows, from `source_host` if that can reach `to`."""
    family = socket.AF_INET6 if ":" in to.host else socket.AF_INET
    sock = trio.socket.socket(family, socket.SOCK_STREAM)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        if source_host is not None and reaches(source_host, to.host):
            await _bind_source(sock, source_host)
        await sock.connect((to.host, to.port))
        if guard is not None:
            await guard.check_server(sock)
    except BaseException:
        sock.close()
        raise
    return trio.SocketStream(sock)


async def _secure(
    connection: trio.abc.Stream, tls: TlsClient, to: Address, region: str
) -> trio.abc.Stream:
    """Upgrade a connection to TLS if TLS is enabled."""
    name: str | None = None
    try:
        dialling = tls.context_for(region)
        if dialling is None:
            return connection
        context, name = dialling
        await connection.send_all(bytes((TLS,)))
        return await secure(connection, context, server_hostname=name)
    except (trio.BrokenResourceError, CertificateRefused) as error:
        why = describe_failure(error, name=name or "")
        raise DialFailed(f"tls handshake with {to}: {why}") from None


def reaches(source: str, host: str) -> bool:
    """Return whether `source` can reach `host`; loopback can reach only loopback."""
    one, other = ipaddress.ip_address(source), ipaddress.ip_address(host)
    return one.version == other.version and one.is_loopback <= other.is_loopback


async def _bind_source(sock: trio.socket.SocketType, host: str) -> None:
    try:
        sock.setsockopt(socket.IPPROTO_IP, _IP_BIND_ADDRESS_NO_PORT, 1)
        await sock.bind((host, 0))
    except OSError:
        pass  # Best effort: fall back to the source address that the OS picks.

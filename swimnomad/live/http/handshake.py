"""The TLS handshake of the HTTP listener.

A plain HTTP request gets the same plaintext error as from Go's server; any other non-TLS input is
closed without a response. Each failure is logged, except for peers that disconnect without sending
anything, such as port checks.
"""

import logging
import math
import socket
import ssl

import trio

from swimnomad.live.http.lingering import linger
from swimnomad.live.tls.failures import NOT_TLS, PLAIN_HTTP, describe_failure, unsent_alert
lazy from swimnomad.live.tls.contexts import TlsServer

logger = logging.getLogger("swimnomad.http")

PLAIN_ANSWER = b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n"
_RECORD_TYPES = frozenset((0x15, 0x16))
"""The TLS record types for alert and handshake, the only valid first bytes."""
_HTTP_STARTS = (b"GET /", b"HEAD ", b"POST ", b"PUT /", b"OPTIO", b"PATCH", b"DELET")
_START_BYTES = 5
"""Number of leading bytes that Go inspects."""

Entered = trio.SocketStream | trio.SSLStream[trio.SocketStream]


class TlsHandshake:
    """Admits connections, performing a TLS handshake if TLS is enabled."""

    def __init__(self, tls: TlsServer | None, timeout: float) -> None:
        """Create the handshake handler.

        Args:
            tls: Provides the TLS context for each connection, or None to disable TLS.
            timeout: Handshake timeout in seconds; 0 for no limit.
        """
        self._tls = tls
        self._timeout = timeout or math.inf
        self._closing = trio.Event()
        self._scopes: set[trio.CancelScope] = set()

    def close(self) -> None:
        """Abort all current and future handshakes."""
        self._closing.set()
        for scope in self._scopes:
            scope.cancel()

    async def enter(self, stream: trio.SocketStream) -> Entered | None:
        """Return the stream on which to serve HTTP, or None if the peer was rejected.

        The caller closes the stream.
        """
        context = self._tls.context if self._tls else None
        if context is None:
            return stream
        outcome: Entered | bytes = b""
        with trio.move_on_after(self._timeout) as scope:
            self._scopes.add(scope)
            try:
                if not self._closing.is_set():
                    outcome = await _shake_hands(stream, context)
            finally:
                self._scopes.discard(scope)
        if scope.cancelled_caught and not self._closing.is_set():
            _log(stream, f"the handshake timed out after {self._timeout:g} s")
        if not isinstance(outcome, bytes):
            return outcome
        if outcome:
            await linger(stream, outcome)
        return None


async def _shake_hands(stream: trio.SocketStream, context: ssl.SSLContext) -> Entered | bytes:
    """Return the TLS stream, or the final bytes to send to a rejected peer."""
    try:
        first = await stream.socket.recv(1, socket.MSG_PEEK)
    except OSError, trio.ClosedResourceError:  # reset, or closed by us
        return b""
    if not first:
        return b""
    if first[0] not in _RECORD_TYPES:
        return await _plain_answer(stream)
    inside = trio.SSLStream(stream, context, server_side=True)
    try:
        await inside.do_handshake()
    except trio.BrokenResourceError as error:
        _log(stream, describe_failure(error))
        # Trio does not send OpenSSL's alert, which tells the peer what was wrong.
        return unsent_alert(inside)
    except trio.ClosedResourceError:  # the listener has stopped
        return b""
    return inside


async def _plain_answer(stream: trio.SocketStream) -> bytes:
    start = b""
    try:
        while len(start) < _START_BYTES:
            part = await stream.receive_some(_START_BYTES - len(start))
            if not part:
                break
            start += part
    except trio.BrokenResourceError, trio.ClosedResourceError:
        return b""
    is_http = start in _HTTP_STARTS
    _log(stream, PLAIN_HTTP if is_http else NOT_TLS)
    return PLAIN_ANSWER if is_http else b""


def _log(stream: trio.SocketStream, why: str) -> None:
    try:
        host, port = stream.socket.getpeername()[:2]
    except OSError:  # already disconnected
        host, port = "?", 0
    peer = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    logger.warning("TLS handshake error from %s: %s", peer, why)

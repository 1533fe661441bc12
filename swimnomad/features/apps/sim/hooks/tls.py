"""TLS on a blocking socket. OpenSSL would use its descriptor, so it gets memory buffers instead."""

# ruff: noqa: ANN401 - replaces an object of the `_ssl` module

import ssl
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from swimnomad.features.apps.sim.hooks.socket_calls import SimulatedSocket
from swimnomad.features.apps.sim.net.state import READABLE, WRITABLE

HEADER_BYTES, RECORD_BYTES_MAX = 5, 16_384
"""Sizes of a TLS record; RFC 8446, section 5.1."""


class TlsLayer:
    """The connection object inside an `ssl.SSLSocket` whose socket is simulated."""

    __slots__ = ("_header", "_incoming", "_missing", "_outgoing", "_socket", "_tls")

    def __init__(
        self, context: Any, sock: SimulatedSocket, *arguments: Any, **options: Any
    ) -> None:
        self._socket, self._incoming, self._outgoing = sock, ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context._wrap_bio(self._incoming, self._outgoing, *arguments, **options)
        self._header = b""
        self._missing = 0
        """Bytes of the current record that are still to be read."""

    def __getattr__(self, name: str) -> Any:
        return getattr(self._tls, name)

    def __setattr__(self, name: str, value: object) -> None:
        object.__setattr__(self if name in self.__slots__ else self._tls, name, value)

    def do_handshake(self) -> None:
        self._complete(self._tls.do_handshake)

    def read(self, *size_and_buffer: Any) -> Any:
        return self._complete(self._tls.read, *size_and_buffer)

    def write(self, data: Any) -> int:
        try:
            self._socket.wait(WRITABLE)
        except BlockingIOError:
            raise ssl.SSLWantWriteError(ssl.SSL_ERROR_WANT_WRITE, "the buffer is full") from None
        view = memoryview(data).cast("B")
        written: int = self._complete(self._tls.write, view[:RECORD_BYTES_MAX])
        while self._socket.timeout != 0 and written < len(view):
            written += self.write(view[written : written + RECORD_BYTES_MAX])
        return written

    def shutdown(self) -> Any:
        self._complete(self._tls.shutdown)
        return self._tls.owner

    def _complete(self, operation: Callable[..., Any], *arguments: Any) -> Any:
        """Repeat an operation until it has all the data that it needs."""
        deadline = self._socket.deadline()
        while True:
            try:
                result = operation(*arguments)
            except ssl.SSLWantReadError:
                self._flush()
                if not self._receive(deadline):
                    raise
            except ssl.SSLError:
                with suppress(OSError):
                    self._flush()  # The alert explains the error to the peer.
                raise
            else:
                self._flush()
                return result

    def _flush(self) -> None:
        if self._outgoing.pending:
            self._socket.write(self._outgoing.read())

    def _receive(self, deadline: float) -> bool:
        """Read from the socket, and return False if that would block.

        Like OpenSSL, this never reads past a record, because `select` could not see that data.
        """
        try:
            self._socket.wait(READABLE, deadline=deadline)
            data = self._socket.recv(self._missing or HEADER_BYTES - len(self._header))
        except BlockingIOError:
            return False
        if not data:
            self._incoming.write_eof()
            return True
        self._incoming.write(data)
        if self._missing:
            self._missing -= len(data)
        elif len(header := self._header + data) < HEADER_BYTES:
            self._header = header
        else:
            self._header, self._missing = b"", int.from_bytes(header[3:])
        return True

"""TLS handshakes that deliver the failure alert, so that the peer can log the reason.

Source: nomad v1.0.4, helper/tlsutil/config.go.
"""

import ssl
from contextlib import suppress
from typing import Final

import trio

ALERT_TIME: Final = 1.0
"""Seconds allowed for sending a TLS alert."""


async def secure(
    connection: trio.abc.Stream,
    context: ssl.SSLContext,
    *,
    server_hostname: str | None = None,
    is_server: bool = False,
) -> trio.SSLStream[trio.abc.Stream]:
    """Wrap a connection in TLS and complete the handshake.

    A close without close_notify is treated as EOF, since the inner protocol delimits its messages.

    Raises:
        trio.BrokenResourceError: The handshake failed; see `__cause__`. The connection is unusable.
    """
    secured = trio.SSLStream(
        connection,
        context,
        server_hostname=server_hostname,
        server_side=is_server,
        https_compatible=True,
    )
    try:
        await secured.do_handshake()
    except trio.BrokenResourceError:
        await _send_alert(secured, connection)
        raise
    return secured


async def _send_alert(
    secured: trio.SSLStream[trio.abc.Stream], connection: trio.abc.Stream
) -> None:
    # Trio raises as soon as OpenSSL fails, leaving the alert unsent in its outgoing buffer.
    # There is no public API for that buffer.
    outgoing: ssl.MemoryBIO | None = getattr(secured, "_outgoing", None)
    alert = b"" if outgoing is None else outgoing.read()
    if not alert:
        return
    gone = (trio.BrokenResourceError, trio.ClosedResourceError, trio.BusyResourceError)
    with trio.move_on_after(ALERT_TIME), suppress(*gone):
        await connection.send_all(alert)

"""The end of a connection whose client may still be sending.

If a socket is closed with something unread, the kernel may take back what was sent last. So only
the sending half is closed at first, and what the client still sends is read for a moment.
"""

from __future__ import annotations

import trio

LINGER_MAX = 1.0
"""Seconds that a client gets to read the last answer and close the connection."""
_UNREAD_BYTES_MAX = 8 * 1024 * 1024
"""Most that is passed over; a client that is refused has often sent all of it already."""


async def linger(stream: trio.abc.Stream, last_words: bytes = b"") -> None:
    """Send `last_words`, and read what the client still sends; closing is the caller's part."""
    left = _UNREAD_BYTES_MAX
    with trio.move_on_after(LINGER_MAX):
        try:
            if last_words:
                await stream.send_all(last_words)
            if isinstance(stream, trio.abc.HalfCloseableStream):  # which TLS is not
                await stream.send_eof()
            while left > 0 and (part := await stream.receive_some()):
                left -= len(part)
        except (trio.BrokenResourceError, trio.ClosedResourceError):
            pass

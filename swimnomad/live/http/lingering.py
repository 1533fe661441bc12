"""Lingering close for connections whose client may still be sending.

Closing a socket with unread input can make the kernel discard the last data sent. So only the write
side is shut down at first, and the client's remaining input is drained for a short time.
"""

import trio

LINGER_MAX = 1.0
"""Seconds that a client has to read the last response and close the connection."""
_UNREAD_BYTES_MAX = 8 * 1024 * 1024
"""Maximum number of bytes to drain; a rejected client has often sent its whole request already."""


async def linger(stream: trio.abc.Stream, last_words: bytes = b"") -> None:
    """Send `last_words` and drain the client's input. The caller closes the stream."""
    left = _UNREAD_BYTES_MAX
    with trio.move_on_after(LINGER_MAX):
        try:
            if last_words:
                await stream.send_all(last_words)
            if isinstance(stream, trio.abc.HalfCloseableStream):  # TLS streams are not
                await stream.send_eof()
            while left > 0 and (part := await stream.receive_some()):
                left -= len(part)
        except trio.BrokenResourceError, trio.ClosedResourceError:
            pass

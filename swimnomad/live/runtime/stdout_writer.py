"""Non-blocking standard output.

Otherwise Ctrl-S in a terminal, a pager or a hung log collector would block the agent mid-line, and
its peers would mark it failed.
"""

import os
import select
from collections.abc import Callable
from contextlib import suppress
from typing import Final, TextIO

import trio

HELD_BYTES_MAX: Final = 1024 * 1024
"""Maximum number of bytes buffered for a stalled reader; further lines are dropped and counted."""
PATIENCE: Final = 1.0
"""Seconds allowed for a slow reader to catch up at shutdown."""


class StdoutWriter:
    """A text writer that never blocks; `report_loss` formats the notice about dropped lines."""

    def __init__(self, stream: TextIO, report_loss: Callable[[int], str]) -> None:
        self._stream = stream
        self._report_loss = report_loss
        self._held = bytearray()
        self._lost = 0
        self._is_held = trio.Event()
        self._descriptor: int | None = None
        with suppress(OSError, ValueError):  # an in-memory stream has no descriptor
            stream.flush()
            self._descriptor = stream.fileno()

    def write(self, text: str) -> None:
        """Write or buffer whole lines. A closed reader (`| head`) is not an error."""
        if self._descriptor is None:
            with suppress(OSError, ValueError):
                self._stream.write(text)
                self._stream.flush()
            return
        if len(self._held) > HELD_BYTES_MAX:
            self._lost += 1
            return
        if self._lost:
            text = self._report_loss(self._lost) + text
            self._lost = 0
        self._held += text.encode("utf-8", "backslashreplace")
        self.flush()
        if self._held:
            self._is_held.set()

    def flush(self, patience: float = 0.0) -> None:
        """Write buffered output for as long as the reader makes progress within `patience`."""
        assert self._descriptor is not None
        poll = select.poll()
        poll.register(self._descriptor, select.POLLOUT)
        try:
            # A writable pipe is only guaranteed to accept PIPE_BUF bytes.
            while self._held and poll.poll(patience * 1000):
                written = os.write(self._descriptor, self._held[: select.PIPE_BUF])
                del self._held[:written]
        except BlockingIOError:
            pass
        except OSError:  # the reader is gone
            self._held.clear()

    async def serve(self) -> None:
        """Flush buffered output whenever the reader resumes, until cancelled."""
        while self._descriptor is not None:
            await self._is_held.wait()
            self._is_held = trio.Event()
            while self._held:
                await trio.lowlevel.wait_writable(self._descriptor)
                self.flush()

    def close(self) -> None:
        """Give the reader a short time to consume the remaining output."""
        if self._held:
            self.flush(PATIENCE)

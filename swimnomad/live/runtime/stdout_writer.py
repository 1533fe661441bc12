"""The output of a program, written without waiting for its reader.

A terminal that was stopped with Ctrl-S, a pager, or a log collector that hangs would block an agent
in the middle of a line, and the other agents would consider it failed.
"""

from __future__ import annotations

import os
import select
from collections.abc import Callable
from contextlib import suppress
from typing import Final, TextIO

import trio

HELD_BYTES_MAX: Final = 1024 * 1024
"""Held back for a reader that has stopped; later lines are lost, and counted."""
PATIENCE: Final = 1.0
"""Seconds that a slow reader gets at the end."""


class StdoutWriter:
    """A text stream that takes everything at once.

    `report_loss` makes a line that says how many were lost.
    """

    def __init__(self, stream: TextIO, report_loss: Callable[[int], str]) -> None:
        self._stream = stream
        self._report_loss = report_loss
        self._held = bytearray()
        self._lost = 0
        self._is_held = trio.Event()
        self._descriptor: int | None = None
        with suppress(OSError, ValueError):  # a stream in memory has none
            stream.flush()
            self._descriptor = stream.fileno()

    def write(self, text: str) -> None:
        """Write whole lines, or hold them back. A reader that has gone (`| head`) is no error."""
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
        """Write what is held back, as long as the reader takes some within `patience` seconds."""
        assert self._descriptor is not None
        poll = select.poll()
        poll.register(self._descriptor, select.POLLOUT)
        try:
            # A pipe that is writable has room for so much, and no more is certain.
            while self._held and poll.poll(patience * 1000):
                written = os.write(self._descriptor, self._held[: select.PIPE_BUF])
                del self._held[:written]
        except BlockingIOError:
            pass
        except OSError:  # nobody will read it
            self._held.clear()

    async def serve(self) -> None:
        """Write what is held back once the reader goes on; runs until cancelled."""
        while self._descriptor is not None:
            await self._is_held.wait()
            self._is_held = trio.Event()
            while self._held:
                await trio.lowlevel.wait_writable(self._descriptor)
                self.flush()

    def close(self) -> None:
        """Give the reader a moment to take the rest."""
        if self._held:
            self.flush(PATIENCE)

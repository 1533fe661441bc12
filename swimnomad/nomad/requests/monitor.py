"""The log of an agent as a stream: lines cut into frames, with signs of life between them.

In JSON every piece is one frame, `{"Data":"…","FileEvent":"log"}` with the text in base64, or `{}`
as a sign of life. Plain, a piece is the text itself, and a sign of life has no content.

Text is gathered for a moment so that many short lines need not travel alone. `Offset` counts from
the beginning of such a batch, not of the stream: a quirk of the reference that readers may know.

Source: nomad v1.0.4, client/lib/streamframer/framer.go.
"""

from __future__ import annotations

import base64
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator
from contextlib import aclosing, asynccontextmanager, contextmanager

import msgspec

from swimnomad.nomad.api.agents import AgentMonitor
from swimnomad.nomad.interfaces.remote import Pieces, RemoteStreamFailed
from swimnomad.nomad.process.services import LogLines, Services

HEARTBEAT = 1.0
"""Seconds between two signs of life."""
BATCH_TIME = 0.2
"""Seconds that text waits for more at most."""
FRAME_BYTES_MAX = 1024
"""Longest text in one frame."""
BURST_BYTES = 16 * 1024
"""Text that is sent before its time is up. Nomad sends every full frame at once; here hundreds of
readers of a busy log would then be all that an agent does."""
REPORT_INTERVAL = 3.0
"""Seconds between two looks for lines that were lost."""
LINES_MAX = 512
"""Lines that wait for one slow reader; further ones are lost and counted."""

LEVELS = ("trace", "debug", "info", "warn", "error")


def known_level(text: str) -> str | None:
    """The level that a request means; None if there is none of that name. Empty means info."""
    level = text.strip().lower() or "info"
    return level if level in LEVELS else None


class OpenMonitors:
    """The monitors that one agent serves at a time, and a bound on them.

    Each one counts, whether it was requested over HTTP or RPC, and whether its log is our own or
    forwarded from another agent. So do readers of events, which cost as much. Nomad has no such
    limit; there each costs a few goroutines, here a share of the one thread that also gossips.
    """

    def __init__(self, agent: str, monitors_max: int) -> None:
        """None is open.

        Args:
            agent: Name of the agent, for those that are turned away by way of another one.
            monitors_max: How many may be open at one time; 0 for no limit.
        """
        self._agent = agent
        self._monitors_max = monitors_max
        self._open = 0

    def __len__(self) -> int:
        """How many are open."""
        return self._open

    @contextmanager
    def one_more(self) -> Iterator[None]:
        """Count a monitor for the length of the block.

        Raises:
            StreamFailed: With code 429, if as many are open as may be.
        """
        if self._monitors_max and self._open >= self._monitors_max:
            text = (
                f"{self._agent} serves {self._open} monitors already, as many as "
                "limits.monitors_max allows: try again when one of them has ended"
            )
            raise RemoteStreamFailed(text, code=429)
        self._open += 1
        try:
            yield
        finally:
            self._open -= 1


def lost_line(count: int) -> bytes:
    """What stands in the log in place of `count` lost lines."""
    return b"[WARN] Monitor dropped %d logs during monitor request\n" % count


class Framer:
    """Cuts text into pieces. It reads no clock: callers pass the time (seconds, monotonic)."""

    def __init__(self, now: float, *, plain: bool) -> None:
        self._plain = plain
        self._started = now
        self._text = bytearray()
        self._offset = 0
        self._heartbeat_at = now + HEARTBEAT
        self._flush_at: float | None = None

    @property
    def next_deadline(self) -> float:
        """When `on_time` has something to do."""
        flush_at = self._flush_at
        return self._heartbeat_at if flush_at is None else min(self._heartbeat_at, flush_at)

    @property
    def wanted(self) -> int:
        """Bytes worth waking up for before `next_deadline`; the first of a batch sets that."""
        return 1 if self._flush_at is None else BURST_BYTES

    def add(self, text: bytes, now: float) -> list[bytes | None]:
        """Take text; return the frames that are full."""
        self._text += text
        pieces: list[bytes | None] = []
        while len(self._text) >= FRAME_BYTES_MAX:
            pieces.append(self._frame())
        if self._flush_at is None:
            # The beats were set when the stream began, wherever the text falls.
            beats = int((now - self._started) / BATCH_TIME) + 1
            self._flush_at = self._started + beats * BATCH_TIME
        return pieces

    def on_time(self, now: float) -> list[bytes | None]:
        """What is due by now."""
        pieces: list[bytes | None] = []
        if self._flush_at is not None and now >= self._flush_at:
            if self._text:
                pieces.append(self._frame())
            self._offset, self._flush_at = 0, None
        if now >= self._heartbeat_at:
            pieces.append(None if self._plain else b"{}")
            # A reader that was away gets one sign of life and not all that it missed.
            missed = int((now - self._heartbeat_at) / HEARTBEAT)
            self._heartbeat_at += (missed + 1) * HEARTBEAT
        return pieces

    def _frame(self) -> bytes:
        data = bytes(self._text[:FRAME_BYTES_MAX])
        del self._text[:FRAME_BYTES_MAX]
        offset, self._offset = self._offset, self._offset + len(data)
        if self._plain:
            return data
        frame: dict[str, object] = {"Data": base64.b64encode(data).decode(), "FileEvent": "log"}
        if offset:
            frame["Offset"] = offset
        return msgspec.json.encode(frame)


async def log_pieces(
    lines: LogLines, clock: Callable[[], float], *, plain: bool
) -> AsyncGenerator[bytes | None, None]:
    """The pieces of an endless stream of log lines."""
    now = clock()
    framer, report_at = Framer(now, plain=plain), now + REPORT_INTERVAL
    while True:
        text = await lines.next_text(framer.wanted, min(framer.next_deadline, report_at))
        now = clock()
        pieces = framer.add(text, now) if text else []
        pieces += framer.on_time(now)
        if now >= report_at:
            lines.report_lost()
            report_at = now + REPORT_INTERVAL
        for piece in pieces:
            yield piece


@asynccontextmanager
async def own_log(services: Services, request: AgentMonitor) -> AsyncIterator[Pieces]:
    """The log of this agent, as the request wants it, for the length of the block.

    Raises:
        StreamFailed: There is no such level.
    """
    level = known_level(request.level)
    if level is None:
        raise RemoteStreamFailed("Unknown log level", code=400)
    with services.log_lines(level, as_json=request.json) as lines:
        async with aclosing(log_pieces(lines, services.now, plain=request.plain)) as pieces:
            yield pieces

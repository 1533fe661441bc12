"""Streaming of an agent's log as frames, with heartbeats in between.

In JSON mode each chunk is one frame: `{"Data":"…","FileEvent":"log"}` with base64 text, or `{}` for
a heartbeat. In plain mode a chunk is the raw text, and a heartbeat has no content.

Text is batched briefly so that short lines share a frame. As in Nomad, `Offset` is relative to the
start of the batch rather than the stream.

Source: nomad v1.0.4, client/lib/streamframer/framer.go.
"""

import base64
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator
from contextlib import aclosing, asynccontextmanager, contextmanager

import msgspec

from swimnomad.nomad.api.agents import AgentMonitor
from swimnomad.nomad.interfaces.remote import Pieces, RemoteStreamFailed
from swimnomad.nomad.process.services import LogLines, Services

HEARTBEAT = 1.0
"""Seconds between stream heartbeats."""
BATCH_TIME = 0.2
"""Maximum seconds that text is held for batching."""
FRAME_BYTES_MAX = 1024
"""Maximum bytes of text in one frame."""
BURST_BYTES = 16 * 1024
"""Number of buffered bytes that triggers an early flush.

Nomad sends every full frame immediately. Here that would saturate an agent with a busy log and
hundreds of readers.
"""
REPORT_INTERVAL = 3.0
"""Seconds between checks for dropped log lines."""
LINES_MAX = 512
"""Maximum lines buffered per reader. Further lines are dropped and counted."""

LEVELS = ("trace", "debug", "info", "warn", "error")


def known_level(text: str) -> str | None:
    """Normalize a log level name, defaulting to info; return None if it is unknown."""
    level = text.strip().lower() or "info"
    return level if level in LEVELS else None


class OpenMonitors:
    """A counter that limits how many monitors an agent serves at once.

    All monitors count, whether opened over HTTP or RPC, local or forwarded, and so do event
    streams. Nomad has no such limit because a monitor only costs it a few goroutines. Here each one
    takes time from the single thread that also runs gossip.
    """

    def __init__(self, agent: str, monitors_max: int) -> None:
        """Create the counter.

        Args:
            agent: The agent's name, so that a forwarded error shows where the limit was hit.
            monitors_max: The maximum number of open monitors, or 0 for no limit.
        """
        self._agent = agent
        self._monitors_max = monitors_max
        self._open = 0

    def __len__(self) -> int:
        return self._open

    @contextmanager
    def one_more(self) -> Iterator[None]:
        """Count one monitor as open for the duration of the `with` block.

        Raises:
            RemoteStreamFailed: The limit has been reached (code 429).
        """
        if self._monitors_max and self._open >= self._monitors_max:
            text = (
                f"{self._agent} has too many open monitors "
                f"(limits.monitors_max is {self._monitors_max}); close one and try again"
            )
            raise RemoteStreamFailed(text, code=429)
        self._open += 1
        try:
            yield
        finally:
            self._open -= 1


def lost_line(count: int) -> bytes:
    """Return the warning that replaces `count` dropped log lines."""
    return b"[WARN] Monitor dropped %d logs during monitor request\n" % count


class Framer:
    """A batcher that splits log text into frames. Callers pass the monotonic time in seconds."""

    def __init__(self, now: float, *, plain: bool) -> None:
        self._plain = plain
        self._started = now
        self._text = bytearray()
        self._offset = 0
        self._heartbeat_at = now + HEARTBEAT
        self._flush_at: float | None = None

    @property
    def next_deadline(self) -> float:
        """The time at which `on_time` must be called next."""
        flush_at = self._flush_at
        return self._heartbeat_at if flush_at is None else min(self._heartbeat_at, flush_at)

    @property
    def wanted(self) -> int:
        """The byte threshold for calling `add` before `next_deadline`."""
        return 1 if self._flush_at is None else BURST_BYTES

    def add(self, text: bytes, now: float) -> list[bytes | None]:
        """Buffer text and return any full frames."""
        self._text += text
        pieces: list[bytes | None] = []
        while len(self._text) >= FRAME_BYTES_MAX:
            pieces.append(self._frame())
        if self._flush_at is None:
            # Flush on a fixed schedule from the start of the stream, as Nomad's ticker does.
            beats = int((now - self._started) / BATCH_TIME) + 1
            self._flush_at = self._started + beats * BATCH_TIME
        return pieces

    def on_time(self, now: float) -> list[bytes | None]:
        """Return the frames and heartbeats that are due."""
        pieces: list[bytes | None] = []
        if self._flush_at is not None and now >= self._flush_at:
            if self._text:
                pieces.append(self._frame())
            self._offset, self._flush_at = 0, None
        if now >= self._heartbeat_at:
            pieces.append(None if self._plain else b"{}")
            # After a delay, send one heartbeat instead of all the missed ones.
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
) -> AsyncGenerator[bytes | None]:
    """Yield frames and heartbeats for a log subscription, indefinitely."""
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
    """Stream this agent's log at the requested level and in the requested format.

    Raises:
        RemoteStreamFailed: The log level is unknown.
    """
    level = known_level(request.level)
    if level is None:
        raise RemoteStreamFailed("Unknown log level", code=400)
    with services.log_lines(level, as_json=request.json) as lines:
        async with aclosing(log_pieces(lines, services.now, plain=request.plain)) as pieces:
            yield pieces

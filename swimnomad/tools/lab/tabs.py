"""What one tab of the page has been told, and what is new for it."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
import trio

from swimnomad.tools.lab.session import Json, LabSession
from swimnomad.tools.report.record import encode_lines

LINES_MAX = 20_000
"""Lines in one event: a browser takes in many at once, but not all of a long story."""
TOLD_INTERVAL = 0.1
"""Seconds between two reports of lines."""


class TabEvents:
    """Everything that a tab is shown, as server-sent events, without an end."""

    def __init__(self, session: LabSession) -> None:
        self._session = session
        self._tab = Tab(session)
        self._next = 0.0

    def __aiter__(self) -> TabEvents:
        """Itself."""
        return self

    async def __anext__(self) -> bytes:
        """The events of the last moments."""
        await self._session.wait_for_news()
        while trio.current_time() < self._next:
            await self._session.wait_for_news()
        self._next = trio.current_time() + TOLD_INTERVAL
        return b"".join(b"data: %b\n\n" % event for event in self._tab.news())


class Tab:
    """One connection; each goes on from where it was, however slow it reads."""

    def __init__(self, session: LabSession) -> None:
        self._session = session
        self._world: int | None = None
        self._lines = 0
        self._packets = session.packet_count
        self._pace: Json = {}
        self._states: dict[str, Json] = {}
        """The last event sent of each type that is only sent when it changes."""
        self._changes = -1
        self._failures = 0
        self._progress: float | None = None

    def news(self) -> Iterator[bytes]:
        """The events since the last call, each as JSON."""
        session = self._session
        stage = session.stage
        if session.progress != self._progress:
            self._progress = session.progress
            yield _encode({"type": "progress", "share": session.progress})
        if session.world != self._world:
            self._world, self._lines, self._packets = session.world, 0, session.packet_count
            self._pace, self._states, self._changes, self._failures = {}, {}, -1, 0
            yield _encode(session.describe_world())
        yield from self._tell_lines()
        yield from self._tell_packets()
        states = session.describe_partitions(), session.describe_summary()
        for state in (*states, session.describe_lesson()):
            if state != self._states.get(state["type"]):
                self._states[state["type"]] = state
                yield _encode(state)
        pace = session.describe_pace()
        # The moment belongs to it, but changes all the time.
        if {**pace, "now": 0} != self._pace:
            self._pace = {**pace, "now": 0}
            yield _encode(pace)
        if stage.changes != self._changes:
            self._changes = stage.changes
            yield _encode(session.describe_deeds())
        for text in stage.failures[self._failures :]:
            yield _encode({"type": "failed", "text": text})
        self._failures = len(stage.failures)

    def _tell_lines(self) -> Iterator[bytes]:
        """What has happened; once also when nothing has, for the time goes on."""
        stage, is_first = self._session.stage, True
        while is_first or self._lines < len(stage.lines):
            lines = stage.lines[self._lines : self._lines + LINES_MAX]
            self._lines += len(lines)
            # In JSON there is no line end but those between the lines.
            listed = encode_lines(lines)[:-1].replace(b"\n", b",")
            now = lines[-1].time if self._lines < len(stage.lines) else stage.now
            head = b'{"type":"lines","world":%d,"now":%b,"lines":['
            yield head % (self._session.world, _encode(now)) + listed + b"]}"
            is_first = False

    def _tell_packets(self) -> Iterator[bytes]:
        session = self._session
        count = min(session.packet_count - self._packets, len(session.packets))
        self._packets = session.packet_count
        if count:
            packets = list(session.packets)[-count:]
            yield _encode({"type": "packets", "world": session.world, "packets": packets})


_encode = msgspec.json.encode

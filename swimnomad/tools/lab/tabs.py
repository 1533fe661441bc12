"""Track what each browser tab has received, and stream the updates to it."""

from collections.abc import Iterator

import msgspec
import trio

from swimnomad.base.unicode import encodable
from swimnomad.tools.lab.session import Json, LabSession
from swimnomad.tools.report.record import encode_lines

LINES_MAX = 20_000
"""Maximum number of record lines per event, so that a long history does not freeze the browser."""
SEND_INTERVAL = 0.1
"""Minimum number of seconds between batches of record lines."""


class TabEvents:
    """The endless stream of server-sent events for one tab."""

    def __init__(self, session: LabSession) -> None:
        self._session = session
        self._tab = Tab(session)
        self._next = 0.0

    def __aiter__(self) -> TabEvents:
        return self

    async def __anext__(self) -> bytes:
        """Wait for updates and return them as server-sent events."""
        await self._session.wait_for_update()
        while trio.current_time() < self._next:
            await self._session.wait_for_update()
        self._next = trio.current_time() + SEND_INTERVAL
        return b"".join(b"data: %b\n\n" % event for event in self._tab.news())


class Tab:
    """One tab's position in the session's history, independent of how fast other tabs read."""

    def __init__(self, session: LabSession) -> None:
        self._session = session
        self._world: int | None = None
        self._lines = 0
        self._packets = session.packet_count
        self._speed: Json = {}
        self._states: dict[str, Json] = {}
        """The last event sent, by type; used to skip unchanged events."""
        self._changes = -1
        self._failures = 0
        self._progress: float | None = None

    def news(self) -> Iterator[bytes]:
        """Yield the JSON-encoded events since the last call."""
        session = self._session
        stage = session.stage
        if session.progress != self._progress:
            self._progress = session.progress
            yield _encode({"type": "progress", "share": session.progress})
        if session.world != self._world:
            self._world, self._lines, self._packets = session.world, 0, session.packet_count
            self._speed, self._states, self._changes, self._failures = {}, {}, -1, 0
            yield _encode(session.describe_world())
        yield from self._new_lines()
        yield from self._packet_messages()
        states = session.describe_partitions(), session.describe_summary()
        for state in (*states, session.describe_lesson()):
            if state != self._states.get(state["type"]):
                self._states[state["type"]] = state
                yield _encode(state)
        speed = session.describe_speed()
        # The event includes the current time, which must not count as a change.
        if {**speed, "now": 0} != self._speed:
            self._speed = {**speed, "now": 0}
            yield _encode(speed)
        if stage.changes != self._changes:
            self._changes = stage.changes
            yield _encode(session.describe_actions())
        for text in stage.failures[self._failures :]:
            yield _encode({"type": "failed", "text": text})
        self._failures = len(stage.failures)

    def _new_lines(self) -> Iterator[bytes]:
        """Yield batches of new record lines; an empty batch keeps the page's clock moving."""
        stage, is_first = self._session.stage, True
        while is_first or self._lines < len(stage.lines):
            lines = stage.lines[self._lines : self._lines + LINES_MAX]
            self._lines += len(lines)
            # JSON escapes newlines in strings, so the only raw ones are line separators.
            listed = encode_lines(lines)[:-1].replace(b"\n", b",")
            now = lines[-1].time if self._lines < len(stage.lines) else stage.now
            head = b'{"type":"lines","world":%d,"now":%b,"lines":['
            yield head % (self._session.world, _encode(now)) + listed + b"]}"
            is_first = False

    def _packet_messages(self) -> Iterator[bytes]:
        session = self._session
        count = min(session.packet_count - self._packets, len(session.packets))
        self._packets = session.packet_count
        if count:
            packets = list(session.packets)[-count:]
            yield _encode({"type": "packets", "world": session.world, "packets": packets})


def _encode(event: object) -> bytes:
    return msgspec.json.encode(encodable(event))

"""The log of one agent, in the form of Nomad's: text lines for people or JSON lines.

Not the standard library's logging: its loggers are global, and here many agents may live in one
process, each with a level of its own.
"""

from __future__ import annotations

import enum
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Protocol

import msgspec
import trio

from swimnomad.base.durations import Duration
from swimnomad.base.names import Value
from swimnomad.nomad.requests.monitor import LINES_MAX, lost_line


class Level(enum.IntEnum):
    """How much a line matters."""

    TRACE = 0
    DEBUG = 1
    INFO = 2
    WARN = 3
    ERROR = 4


def level_of(name: str) -> Level:
    """The level of a name as configurations spell it, in any case.

    The name has been checked (`AgentConfig.validate`).
    """
    return Level[name.upper()]


class LogLine(Value, frozen=True):
    """One line: when (seconds since the epoch), how important, who says what."""

    wall_time: float
    level: Level
    module: str
    message: str
    pairs: Mapping[str, object]


def text_form(line: LogLine) -> str:
    """`2021-02-23T22:29:46.123Z [INFO]  module: message: key=value`, in local time."""
    moment = datetime.fromtimestamp(line.wall_time, UTC).astimezone()
    zone = moment.strftime("%z")
    stamp = f"{moment:%Y-%m-%dT%H:%M:%S}.{moment.microsecond // 1000:03d}"
    head = f"{stamp}{'Z' if zone == '+0000' else zone} {f'[{line.level.name}]':<7}"
    return f"{head} {message_form(line)}"


def message_form(line: LogLine) -> str:
    """`module: message: key=value`, for readers that know the time and the level anyhow."""
    pairs = "".join(f" {key}={_quoted(value)}" for key, value in line.pairs.items())
    return f"{line.module}: {line.message}{':' if pairs else ''}{pairs}"


def json_form(line: LogLine) -> str:
    """One JSON object with @level, @message, @module, @timestamp and the pairs."""
    moment = datetime.fromtimestamp(line.wall_time, UTC).astimezone()
    stamp = moment.isoformat(timespec="microseconds")
    record = {
        "@level": line.level.name.lower(),
        "@message": line.message,
        "@module": line.module,
        "@timestamp": stamp.replace("+00:00", "Z"),
        **line.pairs,
    }
    return msgspec.json.encode(record, enc_hook=_plain, order="sorted").decode()


def _plain(value: object) -> object:
    """What JSON has no word for: durations are whole nanoseconds there."""
    return round(value * 1e9) if isinstance(value, Duration) else str(value)


def _quoted(value: object) -> str:
    text = str(value)
    if text and not any(char in text for char in ' "=\\'):
        return text
    return '"' + text.replace('"', '\\"') + '"'


def _escaped(text: str) -> str:
    """The text with everything escaped that could make up lines or drive a terminal.

    Words of peers end up in messages and values.
    """
    return text if text.isprintable() else "".join(map(_escaped_char, text))


def _escaped_char(char: str) -> str:
    return char if char.isprintable() else char.encode("unicode_escape").decode()


def encoded(line: LogLine, *, as_json: bool) -> bytes:
    """A line as readers get it, its newline included."""
    form = json_form if as_json else text_form
    return f"{form(line)}\n".encode("utf-8", "backslashreplace")


Sink = Callable[[LogLine], None]


class LogWriter(Protocol):
    """Where lines are written; `AgentLog.write`."""

    def __call__(self, level: Level, module: str, message: str, **pairs: object) -> None:
        """Write a line."""
        ...


class LogSubscription:
    """The lines of one reader of a log (`nomad.monitor.LogLines`), at a level of its own.

    When `LINES_MAX` lines wait, further ones are lost and counted.
    """

    def __init__(self, level: Level, *, as_json: bool) -> None:
        self.level = level
        self.as_json = as_json
        self._lines: deque[bytes] = deque()
        self._waiting = 0  # bytes of these lines
        self._wanted = 1
        self._lost = 0
        self._readers = trio.lowlevel.ParkingLot()

    def add(self, line: bytes) -> None:
        """Keep a line, its newline included, for the reader."""
        if len(self._lines) >= LINES_MAX:
            self._lost += 1
            return
        self._keep(line)

    def _keep(self, line: bytes) -> None:
        self._lines.append(line)
        self._waiting += len(line)
        # Not for every line: a hundred readers of a busy log would do little else than wake up.
        if self._waiting >= self._wanted:
            self._readers.unpark_all()

    async def next_text(self, wanted: int, deadline: float) -> bytes:
        """Whole lines, as soon as so many bytes of them wait; whatever there is at `deadline`."""
        await trio.lowlevel.checkpoint()
        self._wanted = wanted
        with trio.move_on_at(deadline):
            while self._waiting < wanted:
                await self._readers.park()
        taken = bytearray()
        while self._lines and len(taken) < wanted:
            taken += self._lines.popleft()
        self._waiting -= len(taken)
        return bytes(taken)

    def report_lost(self) -> None:
        """Put a line that says so among those waiting, if lines were lost since the last time."""
        if not self._lost:
            return
        if len(self._lines) >= LINES_MAX:
            # The report needs room, and this line counts as lost, too.
            self._waiting -= len(self._lines.popleft())
            self._lost += 1
        self._keep(lost_line(self._lost))
        self._lost = 0


class AgentLog:
    """Passes lines of at least `level` to its sinks, and to subscribers what each of them wants.

    A sink must not raise or wait.
    """

    def __init__(self, level: Level = Level.INFO, *sinks: Sink) -> None:
        self.level = level
        self._sinks = list(sinks)
        self._subscriptions: list[LogSubscription] = []
        self._recent: deque[LogLine] = deque(maxlen=LINES_MAX)

    def add_sink(self, sink: Sink) -> None:
        """Pass lines from now on to `sink` too."""
        self._sinks.append(sink)

    def remove_sink(self, sink: Sink) -> None:
        """Stop passing lines to `sink`."""
        self._sinks.remove(sink)

    def keep_recent(self) -> None:
        """Keep the last `LINES_MAX` lines from now on for those who subscribe later."""
        self.add_sink(self._recent.append)

    @property
    def readers(self) -> int:
        """How many read the log besides its sinks."""
        return len(self._subscriptions)

    @contextmanager
    def subscribe(
        self, level: Level, *, as_json: bool, recent: bool = False
    ) -> Iterator[LogSubscription]:
        """Lines of at least `level` from now on, whatever the level of the log is.

        With `recent` those come first that `keep_recent` has kept.
        """
        subscription = LogSubscription(level, as_json=as_json)
        for line in self._recent if recent else ():
            if line.level >= level:
                subscription.add(encoded(line, as_json=as_json))
        self._subscriptions.append(subscription)
        try:
            yield subscription
        finally:
            self._subscriptions.remove(subscription)

    def write(self, level: Level, module: str, message: str, **pairs: object) -> None:
        """Write a line if its level is high enough for anybody."""
        sinks = self._sinks if level >= self.level else []
        readers = [each for each in self._subscriptions if level >= each.level]
        if not sinks and not readers:
            return
        safe = {
            key: value if isinstance(value, int | float) else _escaped(str(value))
            for key, value in pairs.items()
        }
        line = LogLine(time.time(), level, module, _escaped(message), safe)
        for sink in sinks:
            sink(line)
        # Readers share the text: hundreds may watch a busy agent.
        texts: dict[bool, bytes] = {}
        for reader in readers:
            if reader.as_json not in texts:
                texts[reader.as_json] = encoded(line, as_json=reader.as_json)
            reader.add(texts[reader.as_json])

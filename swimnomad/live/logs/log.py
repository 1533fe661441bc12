"""An agent's log in Nomad's format, as text or JSON lines.

The standard `logging` module is not used because its loggers are global, and one process may run
many agents, each with its own level.
"""

import enum
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Protocol

import msgspec

from swimnomad.base.durations import Duration
from swimnomad.base.texts import printable
from swimnomad.base.values import Value
from swimnomad.live.runtime.loop import current_loop
from swimnomad.nomad.requests.monitor import LINES_MAX, lost_line


class Level(enum.IntEnum):
    """The severity of a log line."""

    TRACE = 0
    DEBUG = 1
    INFO = 2
    WARN = 3
    ERROR = 4


def level_of(name: str) -> Level:
    """Return the level for a case-insensitive name that has already been validated."""
    return Level[name.upper()]


class LogLine(Value, frozen=True):
    """A log record; `wall_time` is in seconds since the Unix epoch."""

    wall_time: float
    level: Level
    module: str
    message: str
    pairs: Mapping[str, object]


def text_form(line: LogLine) -> str:
    """Format a line as `2021-02-23T22:29:46.123Z [INFO]  module: message: key=value`."""
    moment = datetime.fromtimestamp(line.wall_time, UTC).astimezone()
    zone = moment.strftime("%z")
    stamp = f"{moment:%Y-%m-%dT%H:%M:%S}.{moment.microsecond // 1000:03d}"
    head = f"{stamp}{'Z' if zone == '+0000' else zone} {f'[{line.level.name}]':<7}"
    return f"{head} {message_form(line)}"


def message_form(line: LogLine) -> str:
    """Format a line as `module: message: key=value`, without the time and level."""
    pairs = "".join(f" {key}={_quoted(value)}" for key, value in line.pairs.items())
    return f"{line.module}: {line.message}{':' if pairs else ''}{pairs}"


def json_form(line: LogLine) -> str:
    """Format a line as JSON with @level, @message, @module, @timestamp and its pairs."""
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
    """Convert a non-JSON value: durations to integer nanoseconds, anything else to a string."""
    return round(value * 1e9) if isinstance(value, Duration) else str(value)


def _quoted(value: object) -> str:
    text = str(value)
    if text and not any(char in text for char in ' "=\\'):
        return text
    return '"' + text.replace('"', '\\"') + '"'


def encoded(line: LogLine, *, as_json: bool) -> bytes:
    """Encode a line as bytes, including its newline."""
    form = json_form if as_json else text_form
    return f"{form(line)}\n".encode("utf-8", "backslashreplace")


Sink = Callable[[LogLine], None]


class LogWriter(Protocol):
    """A function that writes log lines, such as `AgentLog.write`."""

    def __call__(self, level: Level, module: str, message: str, **pairs: object) -> None: ...


class LogSubscription:
    """One subscriber's buffer of log lines, with its own log level.

    Once `LINES_MAX` lines are buffered, further lines are dropped and counted.
    """

    def __init__(self, level: Level, *, as_json: bool) -> None:
        self.level = level
        self.as_json = as_json
        self._lines: deque[bytes] = deque()
        self._waiting = 0  # bytes of these lines
        self._wanted = 1
        self._lost = 0
        self._readers = current_loop().signal()

    def add(self, line: bytes) -> None:
        """Buffer a newline-terminated line for the subscriber."""
        if len(self._lines) >= LINES_MAX:
            self._lost += 1
            return
        self._keep(line)

    def _keep(self, line: bytes) -> None:
        self._lines.append(line)
        self._waiting += len(line)
        # Wake the reader only when enough is buffered, not for every line of a busy log.
        if self._waiting >= self._wanted:
            self._readers.notify()

    async def next_text(self, wanted: int, deadline: float) -> bytes:
        """Return whole lines once `wanted` bytes are buffered, or fewer at `deadline`."""
        await current_loop().checkpoint()
        self._wanted = wanted
        while self._waiting < wanted:
            if not await self._readers.wait(deadline):
                break
        taken = bytearray()
        while self._lines and len(taken) < wanted:
            taken += self._lines.popleft()
        self._waiting -= len(taken)
        return bytes(taken)

    def report_lost(self) -> None:
        """Buffer a notice of how many lines were dropped since the last call, if any."""
        if not self._lost:
            return
        if len(self._lines) >= LINES_MAX:
            # Drop one more line to make space for the notice.
            self._waiting -= len(self._lines.popleft())
            self._lost += 1
        self._keep(lost_line(self._lost))
        self._lost = 0


class AgentLog:
    """An agent's log, which sends lines to its sinks and subscribers.

    Sinks get lines at `level` or above and must not raise or block. Subscribers pick a level.
    `wall_time` replaces the system clock.
    """

    def __init__(
        self, level: Level = Level.INFO, *sinks: Sink, wall_time: Callable[[], float] | None = None
    ) -> None:
        self._wall_time = wall_time
        self.level = level
        self._sinks = list(sinks)
        self._subscriptions: list[LogSubscription] = []
        self._recent: deque[LogLine] = deque(maxlen=LINES_MAX)

    def add_sink(self, sink: Sink) -> None:
        """Start passing lines to `sink`."""
        self._sinks.append(sink)

    def remove_sink(self, sink: Sink) -> None:
        """Stop passing lines to `sink`."""
        self._sinks.remove(sink)

    def keep_recent(self) -> None:
        """Start keeping the last `LINES_MAX` lines for later subscribers."""
        self.add_sink(self._recent.append)

    @property
    def readers(self) -> int:
        """The number of subscribers."""
        return len(self._subscriptions)

    @property
    def has_trace_reader(self) -> bool:
        """Whether a line at the level `TRACE` would reach a sink or a subscriber."""
        if self.level is Level.TRACE:
            return True
        readers = self._subscriptions
        return bool(readers) and any(reader.level is Level.TRACE for reader in readers)

    @contextmanager
    def subscribe(
        self, level: Level, *, as_json: bool, recent: bool = False
    ) -> Iterator[LogSubscription]:
        """Subscribe to new lines at `level` or above, regardless of the log's own level.

        With `recent`, start with the lines stored by `keep_recent`.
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
        """Write a line to each sink and subscriber whose level it meets."""
        sinks = self._sinks if level >= self.level else []
        readers = [each for each in self._subscriptions if level >= each.level]
        if not sinks and not readers:
            return
        safe = {
            key: value if isinstance(value, int | float) else printable(str(value))
            for key, value in pairs.items()
        }
        now = self._wall_time() if self._wall_time else time.time()
        line = LogLine(now, level, module, printable(message), safe)
        for sink in sinks:
            sink(line)
        # Encode once per format, since hundreds of readers may watch a busy agent.
        texts: dict[bool, bytes] = {}
        for reader in readers:
            if reader.as_json not in texts:
                texts[reader.as_json] = encoded(line, as_json=reader.as_json)
            reader.add(texts[reader.as_json])

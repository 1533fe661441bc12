"""Buffered, non-blocking log output to a file or syslog.

Either can hang, for example on a network disk or a stopped log daemon. If the agent hung too, its
peers would mark it failed. So a dedicated thread does the writing, from a bounded queue.
"""

import queue
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import Final, Protocol

import trio

from swimnomad.live.logs.log import AgentLog, Level, LogLine

HELD_LINES_MAX: Final = 8192
"""Maximum number of queued lines; further lines are dropped and counted."""
PATIENCE: Final = 1.0
"""Seconds allowed for a slow target to flush at shutdown."""


class LogTarget(Protocol):
    """A log destination, used by a single thread; `name` identifies it in error messages."""

    name: str

    def open(self) -> None:
        """Open the destination.

        Raises:
            OSError: If it is currently unavailable.
        """
        ...

    def write(self, line: LogLine) -> None:
        """Write a line.

        Raises:
            OSError: If the line was not written completely. Later writes may still succeed.
        """
        ...

    def close(self) -> None:
        """Close the destination."""
        ...


class LogOutput:
    """A sink for `AgentLog` that writes to a target.

    The writer thread calls `report` with a log line when the target fails or recovers.
    """

    def __init__(self, target: LogTarget, report: Callable[[LogLine], None]) -> None:
        self._target = target
        self._report = report
        self._lines: queue.SimpleQueue[LogLine | None] = queue.SimpleQueue()
        self._late = 0
        self._is_working = True
        self._failed = 0
        self._thread = threading.Thread(target=self._run, name=target.name, daemon=True)
        self._thread.start()

    def log(self, line: LogLine) -> None:
        """Queue a line without blocking."""
        if self._lines.qsize() >= HELD_LINES_MAX:
            self._late += 1
            return
        if self._late:
            text = "dropped log lines because the output was too slow"
            self._lines.put(_own_line(Level.WARN, text, count=self._late))
            self._late = 0
        self._lines.put(line)

    def close(self) -> None:
        """Stop the writer thread, giving it a short time to flush the queue."""
        self._lines.put(None)
        self._thread.join(PATIENCE)

    def _run(self) -> None:
        self._try(self._target.open)
        while (line := self._lines.get()) is not None:
            self._write(line)
        self._target.close()

    def _write(self, line: LogLine) -> None:
        if not self._try(lambda: self._target.write(line)):
            self._failed += 1
        elif not self._is_working:
            name, lost = self._target.name, self._failed
            self._is_working, self._failed = True, 0
            self._report(_own_line(Level.INFO, "log output recovered", output=name, lost=lost))

    def _try(self, action: Callable[[], None]) -> bool:
        """Run an action and return whether it succeeded, reporting only the first failure."""
        try:
            action()
        except OSError as error:
            if self._is_working:
                self._is_working = False
                reason = error.strerror or str(error)
                text = "log output failed, dropping lines until it recovers"
                name = self._target.name
                self._report(_own_line(Level.WARN, text, output=name, error=reason.lower()))
            return False
        return True


def _own_line(level: Level, message: str, **pairs: object) -> LogLine:
    return LogLine(time.time(), level, "agent", message, pairs)


@contextmanager
def writing_to(targets: Sequence[LogTarget], log: AgentLog) -> Iterator[None]:
    """Copy a log to `targets` within the block and log their failures. Requires trio."""
    token = trio.lowlevel.current_trio_token()

    def report(line: LogLine) -> None:
        write = partial(log.write, line.level, line.module, line.message, **line.pairs)
        with suppress(trio.RunFinishedError):
            token.run_sync_soon(write)

    outputs = [LogOutput(target, report) for target in targets]
    for output in outputs:
        log.add_sink(output.log)
    try:
        yield
    finally:
        for output in outputs:
            log.remove_sink(output.log)
            output.close()

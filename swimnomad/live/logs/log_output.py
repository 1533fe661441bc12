"""Lines of a log on their way to a file or to the system's log.

Either may hang: a disk on the network, a log daemon that was stopped. The agent must not, or the
others take it for failed. So a thread of its own does the writing, and a limited number of lines
waits for it.
"""

from __future__ import annotations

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
"""Lines that wait; later ones are lost, and counted."""
PATIENCE: Final = 1.0
"""Seconds that a slow target gets at the end."""


class LogTarget(Protocol):
    """Where lines are written; only one thread uses it.

    Attributes:
        name: What it is, for messages.
    """

    name: str

    def open(self) -> None:
        """Get ready.

        Raises:
            OSError: It does not work at present.
        """
        ...

    def write(self, line: LogLine) -> None:
        """Write a line.

        Raises:
            OSError: It could not be written, or not whole. The next one may fare better.
        """
        ...

    def close(self) -> None:
        """Let go of it."""
        ...


class LogOutput:
    """A sink for `AgentLog` that writes to a target.

    `report` takes a line that says that the target has failed, or works again. The writing thread
    calls it.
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
        """Take a line; never waits."""
        if self._lines.qsize() >= HELD_LINES_MAX:
            self._late += 1
            return
        if self._late:
            text = "lines of the log were not written in time and are lost"
            self._lines.put(_own_line(Level.WARN, text, count=self._late))
            self._late = 0
        self._lines.put(line)

    def close(self) -> None:
        """Give what waits a moment to be written."""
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
            self._report(_own_line(Level.INFO, "log output works again", output=name, lost=lost))

    def _try(self, action: Callable[[], None]) -> bool:
        """Whether it works; the first failure is reported."""
        try:
            action()
        except OSError as error:
            if self._is_working:
                self._is_working = False
                reason = error.strerror or str(error)
                text = "log output failed, lines are lost until it works again"
                name = self._target.name
                self._report(_own_line(Level.WARN, text, output=name, error=reason.lower()))
            return False
        return True


def _own_line(level: Level, message: str, **pairs: object) -> LogLine:
    return LogLine(time.time(), level, "agent", message, pairs)


@contextmanager
def writing_to(targets: Sequence[LogTarget], log: AgentLog) -> Iterator[None]:
    """Write a log to targets, too. What happens to one is logged itself. Runs under trio."""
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

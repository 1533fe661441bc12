"""Sends what a process prints and logs to its node's log. Other threads are not affected."""

import logging
import sys
from collections.abc import Callable, Iterable
from typing import Any

from swimnomad.base.values import Value
from swimnomad.features.apps.sim.hooks.exceptions import note_output
from swimnomad.features.apps.sim.process import running
from swimnomad.features.apps.sim.turns import Log
from swimnomad.features.apps.sim.watchdog import DEBUGGERS


def _own_capture() -> OutputCapture | None:
    """Return the capture of the process that this thread is running, if there is one."""
    return getattr(running.process, "output", None)


class CapturedStream:
    """Replaces `stdout` or `stderr`. Outside a process, it writes to `outer`."""

    def __init__(self, name: str, outer: Any) -> None:  # noqa: ANN401 - text or binary
        self._name, self.outer = name, outer

    def write(self, data: str | bytes) -> int:
        capture = _own_capture()
        if capture is None or sys._getframe(1).f_globals.get("__name__") in DEBUGGERS:
            self.outer.write(data)
        else:
            text = data if isinstance(data, str) else bytes(data).decode(errors="replace")
            note_output()
            capture.write(self._name, text)
        return len(data)

    def writelines(self, lines: Iterable[str | bytes]) -> None:
        for line in lines:
            self.write(line)

    def flush(self) -> None:
        if not getattr(self.outer, "closed", True):  # A log handler may keep this for long.
            self.outer.flush()

    def isatty(self) -> bool:
        return running.process is None and bool(self.outer.isatty())

    @property
    def buffer(self) -> CapturedStream:
        return CapturedStream(self._name, getattr(self.outer, "buffer", None))

    def __getattr__(self, name: str) -> object:
        return getattr(self.outer, name)


class OutputCapture(logging.Handler):
    """Replaces the standard streams and the root logger's handlers between `start` and `stop`."""

    def __init__(self, emit: Callable[[Value], None]) -> None:
        super().__init__()
        self._emit = emit
        self._partial_lines: dict[str, str] = {}
        self._stdout = CapturedStream("stdout", sys.stdout)
        self._stderr = CapturedStream("stderr", sys.stderr)
        self._handlers: list[logging.Handler] = []
        self._root_level = logging.NOTSET

    def start(self) -> None:
        root = logging.root
        self._root_level = root.level
        self._handlers, root.handlers = root.handlers, [self]
        self._stdout.outer, sys.stdout = sys.stdout, self._stdout
        self._stderr.outer, sys.stderr = sys.stderr, self._stderr

    def stop(self) -> None:
        root = logging.root
        sys.stdout, sys.stderr = self._stdout.outer, self._stderr.outer
        root.handlers = self._handlers
        if root.level != self._root_level:
            root.setLevel(self._root_level)

    def write(self, stream: str, text: str) -> None:
        """Log the complete lines that were written to `stdout` or `stderr`."""
        lines, _, rest = (self._partial_lines.pop(stream, "") + text).rpartition("\n")
        if lines:
            self._emit(Log("INFO", stream, lines))
        if rest:
            self._partial_lines[stream] = rest

    def end_lines(self) -> None:
        """Log the incomplete lines too."""
        while self._partial_lines:
            self.write(next(iter(self._partial_lines)), "\n")

    def emit(self, record: logging.LogRecord) -> None:
        if running.process is None:
            for handler in self._handlers:
                if record.levelno >= handler.level:
                    handler.handle(record)
            return
        try:
            running.process.emit(Log(record.levelname, record.name, self.format(record)))
        except Exception:
            self.handleError(record)

"""The log of an agent in the system's log, as `enable_syslog` and `syslog_facility` ask for it.

Only the system's own socket is used, never a network. Lines come from `nomad`, as Nomad's do
(v1.0.4, command/agent/command.go, SetupLoggers), so that existing rules apply to them.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Sequence
from logging.handlers import SysLogHandler
from pathlib import Path

from swimnomad.live.logs.log import Level, LogLine, json_form, message_form
from swimnomad.nomad.config.agent import AgentConfig

SOCKETS = ("/dev/log", "/var/run/syslog", "/var/run/log")
"""Where systems have it."""
_PRIORITIES = {
    # One step below what the names say, as in Nomad (command/agent/syslog.go, levelPriority).
    Level.TRACE: "debug",
    Level.DEBUG: "info",
    Level.INFO: "notice",
    Level.WARN: "warning",
    Level.ERROR: "err",
}


class Syslog:
    """Writes lines to the system's log.

    Attributes:
        name: What it is, for messages.
    """

    name = "syslog"

    def __init__(
        self, facility: str, *, as_json: bool = False, sockets: Sequence[str] = SOCKETS
    ) -> None:
        """Connects to nothing yet.

        Args:
            facility: As `LOCAL0`, in any case.
            as_json: Whether lines are JSON objects.
            sockets: Where the system's log may listen; the first one that is there counts.
        """
        self._facility = SysLogHandler.facility_names[facility.lower()]
        self._as_json = as_json
        self._sockets = sockets
        self._handler: _Handler | None = None

    def open(self) -> None:
        """Find the system's log.

        Raises:
            OSError: There is none.
        """
        # Some systems have a folder of one of these names.
        found = next((path for path in self._sockets if Path(path).is_socket()), None)
        if found is None:
            raise FileNotFoundError(f"no socket is at {' or '.join(self._sockets)}")
        self._handler = _Handler(found, self._facility)
        self._handler.ident = f"nomad[{os.getpid()}]: "

    def write(self, line: LogLine) -> None:
        """Write a line.

        Raises:
            OSError: It could not be written. The next one may fare better.
        """
        if self._handler is None:
            self.open()
        assert self._handler is not None
        text = json_form(line) if self._as_json else message_form(line)
        record = logging.makeLogRecord({"msg": text, "levelname": _PRIORITIES[line.level]})
        self._handler.emit(record)

    def close(self) -> None:
        """Close the connection."""
        if self._handler is not None:
            self._handler.close()
            self._handler = None


class _Handler(SysLogHandler):
    """The standard library's, which prints its failures to standard error by itself."""

    def mapPriority(self, levelName: str) -> str:
        """The level's name is that of the priority already."""
        return levelName

    def handleError(self, record: logging.LogRecord) -> None:
        """Pass the error on."""
        raise


def syslog_of(config: AgentConfig) -> Syslog | None:
    """The system's log, if a checked configuration asks for it."""
    if not config.enable_syslog:
        return None
    return Syslog(config.syslog_facility, as_json=config.log_json)

"""Syslog output, configured by `enable_syslog` and `syslog_facility`.

Only the local syslog socket is used, never the network. Lines are tagged `nomad`, as in Nomad
(v1.0.4, command/agent/command.go, SetupLoggers), so that existing syslog rules apply to them.
"""

import logging
import os
from collections.abc import Sequence
from logging.handlers import SysLogHandler
from pathlib import Path

from swimnomad.live.logs.log import Level, LogLine, json_form, message_form
from swimnomad.nomad.config.agent import AgentConfig

SOCKETS = ("/dev/log", "/var/run/syslog", "/var/run/log")
"""The usual locations of the syslog socket."""
_PRIORITIES = {
    # As in Nomad, the lower levels map one priority higher (command/agent/syslog.go).
    Level.TRACE: "debug",
    Level.DEBUG: "info",
    Level.INFO: "notice",
    Level.WARN: "warning",
    Level.ERROR: "err",
}


class Syslog:
    """A log target that writes to syslog."""

    name = "syslog"

    def __init__(
        self, facility: str, *, as_json: bool = False, sockets: Sequence[str] = SOCKETS
    ) -> None:
        """Configure the target without connecting.

        Args:
            facility: A case-insensitive facility name, such as `LOCAL0`.
            as_json: Whether to write lines as JSON.
            sockets: Candidate socket paths; the first that exists is used.
        """
        self._facility = SysLogHandler.facility_names[facility.lower()]
        self._as_json = as_json
        self._sockets = sockets
        self._handler: _Handler | None = None

    def open(self) -> None:
        """Connect to the syslog socket.

        Raises:
            OSError: If there is no syslog socket.
        """
        # On some systems one of these paths is a directory.
        found = next((path for path in self._sockets if Path(path).is_socket()), None)
        if found is None:
            raise FileNotFoundError(f"no syslog socket at {' or '.join(self._sockets)}")
        self._handler = _Handler(found, self._facility)
        self._handler.ident = f"nomad[{os.getpid()}]: "

    def write(self, line: LogLine) -> None:
        """Write a line.

        Raises:
            OSError: If the line could not be written. Later writes may still succeed.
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
    """A `SysLogHandler` that raises its errors instead of printing them."""

    def mapPriority(self, levelName: str) -> str:
        """Return the level name unchanged, since it is already a priority name."""
        return levelName

    def handleError(self, record: logging.LogRecord) -> None:
        """Re-raise the current exception."""
        raise


def syslog_of(config: AgentConfig) -> Syslog | None:
    """Return the syslog target if it is enabled, otherwise None."""
    if not config.enable_syslog:
        return None
    return Syslog(config.syslog_facility, as_json=config.log_json)

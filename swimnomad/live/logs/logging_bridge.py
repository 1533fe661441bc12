"""Passes the records of Python's `logging` module to an agent's log."""

import logging

from swimnomad.live.logs.log import AgentLog, Level


class LoggingBridge(logging.Handler):
    """A `logging` handler that forwards other packages' records to the agent's log."""

    def __init__(self, log: AgentLog) -> None:
        super().__init__()
        self._log = log

    def emit(self, record: logging.LogRecord) -> None:
        """Write a record under its logger's short name, followed by its `pairs`."""
        level = Level.ERROR
        if record.levelno < logging.ERROR:
            level = Level.WARN if record.levelno >= logging.WARNING else Level.INFO
        if record.levelno < logging.INFO:
            level = Level.DEBUG
        module = record.name.removeprefix("swimnomad.")
        text = record.getMessage()
        if record.exc_info:
            text += " " + logging.Formatter().formatException(record.exc_info)
        self._log.write(level, module, text, **getattr(record, "pairs", {}))

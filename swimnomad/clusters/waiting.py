"""Says what a command is waiting for, once the wait is long enough to look like a hang."""

from __future__ import annotations

import logging

import trio

from swimnomad.base.texts import printable

QUIET_TIME = 4.0
"""Seconds for which a wait is not mentioned."""

logger = logging.getLogger(__name__)


class WaitNotice:
    """Logs each status once, after it has been current for `QUIET_TIME`."""

    def __init__(self) -> None:
        self._status = ""
        self._due: float | None = None

    def update(self, status: str) -> None:
        """Set the current status."""
        if status != self._status:
            self._status, self._due = status, trio.current_time() + QUIET_TIME
        self.log_if_due()

    def log_if_due(self) -> None:
        if self._due is not None and trio.current_time() >= self._due:
            self._due = None
            logger.warning("%s", printable(self._status))

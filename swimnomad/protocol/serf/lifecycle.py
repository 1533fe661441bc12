"""Lifecycle of the local node in the Serf layer."""

from __future__ import annotations

import enum


class Lifecycle(enum.IntEnum):
    """Lifecycle state of the local node. It only moves forward, and the values match Serf's."""

    ALIVE = 0
    LEAVING = 1
    LEFT = 2
    SHUTDOWN = 3

    @property
    def text(self) -> str:
        """The lowercase name used in the HTTP API, the CLI and journals."""
        return self.name.lower()

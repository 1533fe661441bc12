"""Life cycle of the local node in the Serf layer."""

from __future__ import annotations

import enum


class Lifecycle(enum.IntEnum):
    """State of the local node; it only moves forward. The numbers are Serf's."""

    ALIVE = 0
    LEAVING = 1
    LEFT = 2
    SHUTDOWN = 3

    @property
    def text(self) -> str:
        """The word used in HTTP, CLI and journal."""
        return self.name.lower()

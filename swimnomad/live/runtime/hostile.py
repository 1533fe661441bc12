"""What to say about hostile input: enough to notice, never enough to fill a disk."""

from __future__ import annotations

from swimnomad.live.runtime.throttle import Throttle, suppressed

SOURCES_MAX = 1024
INTERVAL_DEFAULT = 10.0


class HostileLog:
    """Lets one line per source and interval through and counts the rest.

    A source is a host, not a port: ports cost an attacker nothing. Hosts can be forged too:
    those that do not fit into the table share one entry.
    """

    def __init__(self, interval: float = INTERVAL_DEFAULT, sources_max: int = SOURCES_MAX) -> None:
        self._throttle = Throttle(interval, sources_max)

    def __len__(self) -> int:
        """Sources in the table."""
        return len(self._throttle)

    def note(self, host: str, reason: str, now: float) -> str | None:
        """Take note of dropped input; return the line to log, or None while `host` is quiet."""
        count = self._throttle.admit(host, now)
        if count is None:
            return None
        return f"dropped input from {host}: {reason}{suppressed(count)}"

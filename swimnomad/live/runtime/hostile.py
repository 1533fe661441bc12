"""Rate-limited logging of invalid input, so that a peer cannot fill the disk."""

from __future__ import annotations

from swimnomad.live.runtime.throttle import Throttle, suppressed

SOURCES_MAX = 1024
INTERVAL_DEFAULT = 10.0


class HostileLog:
    """Allows one log line per source and interval, and counts the rest.

    A source is a host, since an attacker can change ports freely. Hosts can be spoofed too, so
    those that do not fit in the table share one entry.
    """

    def __init__(self, interval: float = INTERVAL_DEFAULT, sources_max: int = SOURCES_MAX) -> None:
        self._throttle = Throttle(interval, sources_max)

    def __len__(self) -> int:
        return len(self._throttle)

    def note(self, host: str, reason: str, now: float) -> str | None:
        """Record dropped input; return the line to log, or None if `host` is rate-limited."""
        count = self._throttle.admit(host, now)
        if count is None:
            return None
        return f"dropped input from {host}: {reason}{suppressed(count)}"

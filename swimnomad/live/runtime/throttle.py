"""Rate limits for log lines: one per cause and interval."""

from collections.abc import Hashable
from dataclasses import dataclass

_OTHERS = sentinel("_OTHERS")


SOURCES_MAX = 1024
INTERVAL_DEFAULT = 10.0


@dataclass(slots=True)
class _Silence:
    """A cause that is suppressed until `until`, and its occurrences since it was logged."""

    until: float
    count: int = 0


class Throttle:
    """Allows each cause once per interval and counts the suppressed occurrences.

    Peers can invent causes, so the table is bounded; causes that do not fit share one entry.

    Args:
        interval: Seconds for which a logged cause is suppressed.
        causes_max: Maximum causes tracked individually.
    """

    def __init__(self, interval: float, causes_max: int) -> None:
        self._interval = interval
        self._causes_max = causes_max
        self._silences: dict[Hashable, _Silence] = {}

    def __len__(self) -> int:
        return len(self._silences)

    def admit(self, cause: Hashable, now: float) -> int | None:
        """Decide whether to log a cause now.

        Returns:
            The number of occurrences suppressed since it was last logged, or None to suppress it.
        """
        silence = self._silences.get(cause)
        if silence is None and len(self._silences) >= self._causes_max:
            self._silences = {key: one for key, one in self._silences.items() if now < one.until}
            if len(self._silences) >= self._causes_max:
                cause = _OTHERS
                silence = self._silences.get(cause)
        if silence is not None and now < silence.until:
            silence.count += 1
            return None
        self._silences[cause] = _Silence(now + self._interval)
        return 0 if silence is None else silence.count


def suppressed(count: int) -> str:
    """Return the log line suffix that reports `count` suppressed occurrences, if any."""
    return f" ({count} more since the last such line)" if count else ""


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

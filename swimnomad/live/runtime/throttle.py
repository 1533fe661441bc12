"""Rate limits for log lines: one per cause and interval."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass
from typing import Final

_OTHERS: Final = object()


@dataclass(slots=True)
class _Silence:
    """A cause that was logged: not again before `until`; it came `count` times since."""

    until: float
    count: int = 0


class Throttle:
    """Lets each cause through once in an interval and counts the rest.

    Unknown senders may make up causes, so the table is bounded: those that do not fit share one
    entry.

    Args:
        interval: Seconds of silence about a cause.
        causes_max: Causes that have an entry of their own.
    """

    def __init__(self, interval: float, causes_max: int) -> None:
        self._interval = interval
        self._causes_max = causes_max
        self._silences: dict[Hashable, _Silence] = {}

    def __len__(self) -> int:
        """Causes in the table."""
        return len(self._silences)

    def admit(self, cause: Hashable, now: float) -> int | None:
        """Whether to log a cause now.

        Returns:
            How often it came since it was last logged; None if it is not to be logged yet.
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
    """The end of a line about a cause that came more often than it was logged."""
    return f" ({count} more since the last such line)" if count else ""

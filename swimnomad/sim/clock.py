"""A host's local clock, and conversion between local and simulated time.

The clock can run fast or slow, jump forward or stall. Like the monotonic clock that real processes
use for timeouts, it never goes backwards: a negative jump stalls it for that many seconds instead.
"""

from collections.abc import Callable
from datetime import UTC, datetime

from swimnomad.errors import UsageError

EPOCH = datetime(2025, 1, 1, tzinfo=UTC)
"""The date at which every simulation starts, for logs and applications."""
RATE_MIN = 0.01
RATE_MAX = 100.0
JUMP_MAX = 86_400.0
DRIFT_MAX = 0.9
DRIFT_INTERVAL_MIN = 0.001


class Clock:
    """A local clock. `own` values are local time; all other times are simulated time."""

    __slots__ = ("_base", "_own_base", "drift", "rate")

    def __init__(self) -> None:
        self.rate = 1.0
        """Local seconds per simulated second."""
        self.drift: Callable[[], None] | None = None
        """The recurring action that changes the rate, if any."""
        self._base = 0.0
        self._own_base = 0.0

    def own(self, now: float) -> float:
        """Convert simulated time to local time."""
        return self._own_base + max(now - self._base, 0.0) * self.rate

    def world(self, own: float) -> float:
        """Convert local time to simulated time."""
        return self._base + (own - self._own_base) / self.rate

    def is_skewed(self, now: float) -> bool:
        """Return whether the clock runs fast or slow, or is stalled. An offset does not count."""
        return self.rate != 1.0 or self._base > now

    def set_rate(self, rate: float, now: float) -> None:
        """Change the clock rate from `now` on.

        Raises:
            UsageError: If the rate is outside `RATE_MIN` to `RATE_MAX`.
        """
        if not RATE_MIN <= rate <= RATE_MAX:
            raise UsageError(f"clock rate must be {RATE_MIN:g} to {RATE_MAX:g}, got {rate:g}")
        self._own_base = self.own(now)
        self._base = max(now, self._base)  # a stalled clock stays stalled
        self.rate = rate

    def jump(self, seconds: float, now: float) -> None:
        """Move the clock forward by `seconds`, or stall it if `seconds` is negative.

        Raises:
            UsageError: If the jump exceeds one day in either direction.
        """
        if not -JUMP_MAX <= seconds <= JUMP_MAX:
            raise UsageError(f"clock jump must be -{JUMP_MAX:g} to {JUMP_MAX:g} s, got {seconds:g}")
        self._own_base = self.own(now)
        stalled = max(self._base - now, 0.0)
        if seconds >= 0:
            self._own_base += seconds
            self._base = now + stalled
        else:
            self._base = now + stalled - seconds / self.rate

"""A periodic ticker that drops missed ticks.

If it caught up instead, a process paused for a minute would flood its peers with a minute's worth
of probes.

Source: memberlist v0.5.1, state.go, triggerFunc; Go's time.Ticker.
"""

import math


class Ticker:
    """Generates the times `first`, `first` + `interval`, and so on, in seconds."""

    __slots__ = ("_interval", "due")

    def __init__(self, first: float, interval: float) -> None:
        assert interval > 0
        self.due = first
        self._interval = interval

    def catch_up(self, now: float) -> float:
        """Return the first tick after `now`, for a ticker that was suspended."""
        # Add one interval at a time. Multiplying would round differently, and a suspended ticker
        # must resume at exactly the times of one that kept running.
        while self.due <= now:
            self.due += self._interval
        return self.due

    def advance(self, now: float) -> float:
        """Advance to the next tick after `now`, skipping any that were missed, and return it."""
        self.due += self._interval
        if self.due <= now:
            self.due += self._interval * (math.floor((now - self.due) / self._interval) + 1)
        return self.due

"""Regular ticks. A late node skips the ticks that it missed.

If it made up for them, a process that was paused for a minute would send a minute of probes at
once, and the others would suffer for it.

Source: memberlist v0.5.1, state.go, triggerFunc; Go's time.Ticker.
"""

from __future__ import annotations

import math


class Ticker:
    """Times `first`, `first` + `interval`, … (seconds on the node's clock)."""

    __slots__ = ("_interval", "due")

    def __init__(self, first: float, interval: float) -> None:
        assert interval > 0
        self.due = first
        self._interval = interval

    def catch_up(self, now: float) -> float:
        """The next tick after `now` for a node that rested.

        Added up tick by tick: one multiplication would round differently, and a node that rests
        must send at exactly the times of one that does not.
        """
        while self.due <= now:
            self.due += self._interval
        return self.due

    def advance(self, now: float) -> float:
        """The next time after `now`; ticks that were missed are skipped."""
        self.due += self._interval
        if self.due <= now:
            self.due += self._interval * (math.floor((now - self.due) / self._interval) + 1)
        return self.due

"""Keeps simulated time in step with real time, for the lab and for served clusters.

If the machine is too slow, simulated time falls behind for all nodes alike, so no node flaps.
"""

import math
from collections.abc import Callable

import trio

from swimnomad.errors import UsageError

SPEED_MIN, SPEED_MAX = 0.01, 1000.0
SLICE = 0.025
"""Seconds of computation after which the simulation yields to the server."""
YIELD_SECONDS = 0.004
"""Seconds yielded to the server between slices of simulation."""
BACKLOG_MAX = 0.25
"""Maximum backlog to catch up on, in real seconds. Any excess is dropped."""
EVENTS_PER_CLOCK_READ = 16
"""Number of events between clock reads, to amortize the cost of reading the clock."""


def check_speed(speed: float) -> None:
    """Raise `UsageError` if a speed, in simulated seconds per real second, is out of range."""
    if not SPEED_MIN <= speed <= SPEED_MAX:
        raise UsageError(f"speed must be between {SPEED_MIN:g} and {SPEED_MAX:g}, got {speed:g}")


def time_budget(seconds: float) -> Callable[[], bool]:
    """Return a function to call after each event, which says whether `seconds` have passed."""
    if seconds == math.inf:
        return lambda: False
    stop, events, is_over = trio.current_time() + seconds, 0, False

    def is_spent() -> bool:
        nonlocal events, is_over
        events += 1
        # The answer must not change back: a caller asks again after it has stopped.
        is_over = is_over or (events % EVENTS_PER_CLOCK_READ == 0 and trio.current_time() >= stop)
        return is_over

    return is_spent


class RealTimePacer:
    """Tracks how far a simulation is behind real time.

    Attributes:
        backlog: The real seconds that have not been simulated yet.
        dropped: The real seconds that never will be.
        lag: The fraction of recent real time that was dropped.
        is_behind: Whether that fraction is large enough to report.
    """

    def __init__(self) -> None:
        self.backlog = self.dropped = self.lag = 0.0
        self.is_behind = False

    def catch_up(self, elapsed: float, speed: float, advance: Callable[[float], float]) -> None:
        """Simulate `elapsed` more seconds of real time, or as much as fits into one call.

        `advance` takes the simulated seconds that are due, and returns those that have passed.
        """
        due = self.backlog + elapsed
        kept = min(due, BACKLOG_MAX)
        self.backlog = max(kept - advance(kept * speed) / speed, 0.0)
        self.dropped += due - kept
        if elapsed:
            self.lag += min(elapsed, 1.0) * ((due - kept) / elapsed - self.lag)
        # Use hysteresis, or an indicator would flicker.
        self.is_behind = self.lag > (0.05 if self.is_behind else 0.1)

"""Lamport clocks: logical times that order intents, user events and queries.

Wall clocks on different machines can differ by more than the gossip delay. Each message therefore
carries a counter, and each node advances its own counter past every value it sees. A message sent
after another was received always has a later time. Messages with equal times are concurrent.

Source: L. Lamport: Time, Clocks, and the Ordering of Events in a Distributed System (1978).
"""

from typing import NamedTuple

LTIME_MAX = 2**64 - 1
"""Largest Lamport time: on the wire it is an unsigned 64-bit number."""


class LamportClock:
    """A monotonic logical clock.

    It saturates at `LTIME_MAX`, whereas Serf's wraps to 0. In Serf, one forged message can reset
    the clocks of a whole pool, after which every new message looks too old.

    Source: serf v0.9.5, serf/lamport.go.
    """

    __slots__ = ("_time",)

    def __init__(self, time: int = 0) -> None:
        self._time = time

    @property
    def time(self) -> int:
        """The current Lamport time."""
        return self._time

    def increment(self) -> int:
        """Advance by one and return the new time."""
        if self._time < LTIME_MAX:
            self._time += 1
        return self._time

    def witness(self, ltime: int) -> None:
        """Advance the clock past a time seen in a message. Older times have no effect."""
        if ltime >= self._time:
            self._time = min(ltime + 1, LTIME_MAX)


class Ltimes(NamedTuple):
    """The latest Lamport time observed for each clock, or 0 if none."""

    member: int = 0
    event: int = 0
    query: int = 0


class Clocks:
    """A node's three Lamport clocks, each starting at 1."""

    __slots__ = ("event", "member", "query")

    def __init__(self) -> None:
        self.member = LamportClock(1)
        """The clock that orders join and leave intents."""
        self.event = LamportClock(1)
        """The clock that orders user events."""
        self.query = LamportClock(1)
        """The clock that orders queries."""

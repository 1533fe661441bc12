"""Lamport clocks: logical times that order intents, user events and queries.

Wall clocks of different machines can disagree by more than gossip takes. So each message carries a
counter instead, and each node moves its own counter past every one that it sees. A message that was
sent after another one had arrived therefore always has a later time. Two messages with the same
time were sent independently, and neither is first.

Source: L. Lamport: Time, Clocks, and the Ordering of Events in a Distributed System (1978).
"""

from __future__ import annotations

from typing import NamedTuple

LTIME_MAX = 2**64 - 1
"""Largest Lamport time: on the wire it is an unsigned 64-bit number."""


class LamportClock:
    """One logical clock; it never goes back.

    It stops at `LTIME_MAX`; Serf's wraps to 0. There a single forged message can set the clocks of
    a whole pool back to the beginning, after which every new message is too old.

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
        """Move past a time seen in a message; older times change nothing."""
        if ltime >= self._time:
            self._time = min(ltime + 1, LTIME_MAX)


class Ltimes(NamedTuple):
    """The newest Lamport times that a node has seen, each of its clock; 0 for none."""

    member: int = 0
    event: int = 0
    query: int = 0


class Clocks:
    """The three clocks of a node, each at 1 from the start."""

    __slots__ = ("event", "member", "query")

    def __init__(self) -> None:
        self.member = LamportClock(1)
        """Orders join and leave intents."""
        self.event = LamportClock(1)
        """Orders user events."""
        self.query = LamportClock(1)
        """Orders queries."""

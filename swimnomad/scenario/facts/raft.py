"""Records what hindered elections and writes over time, and picks the cause of an outage."""

from __future__ import annotations

from bisect import bisect_right
from typing import NamedTuple

ELECTION = "the servers were still electing a leader"
QUORUM_FRACTION = 0.25
"""Fraction of an outage spent without a quorum, above which lost quorum is the cause."""


class OutageCause(NamedTuple):
    """Why there was no leader, or why writes failed, as a clause in the past tense."""

    text: str
    lost_quorum: bool = False
    is_partial: bool = False
    """Whether some of the clients' nodes were cut off from the leader, while others were not."""


class CauseLog:
    """The causes that applied to one region or `write` step. Each lasts until the next."""

    def __init__(self) -> None:
        self._times: list[float] = []
        self._causes: list[OutageCause | None] = []

    def add(self, now: float, cause: OutageCause | None) -> None:
        """Record the current cause, or None if nothing is wrong."""
        if not self._causes or cause != self._causes[-1]:
            self._times.append(now)
            self._causes.append(cause)

    @property
    def has_partial_cause(self) -> bool:
        """Whether only some of the clients were cut off at any time."""
        return any(cause.is_partial for cause in self._causes if cause is not None)

    def main_cause(self, start: float, end: float) -> OutageCause | None:
        """Return the cause of an outage in this period, if one was observed."""
        first = max(bisect_right(self._times, start) - 1, 0)
        last = bisect_right(self._times, end)
        bounds = [start, *self._times[first + 1 : last], end]
        seconds: dict[OutageCause, float] = {}
        for index, cause in enumerate(self._causes[first:last]):
            if cause is not None:
                seconds[cause] = seconds.get(cause, 0.0) + bounds[index + 1] - bounds[index]
        without_quorum = [cause for cause in seconds if cause.lost_quorum]
        with_quorum = (cause for cause in seconds if not cause.lost_quorum)
        other = max(with_quorum, key=seconds.__getitem__, default=None)
        time_without_quorum = sum(seconds[cause] for cause in without_quorum)
        if time_without_quorum <= QUORUM_FRACTION * (end - start):
            return other
        # The first says how the quorum was lost. Further faults only prolong the outage.
        loss = without_quorum[0]
        if other is not None and seconds[other] > time_without_quorum:
            return loss._replace(text=f"{other.text}, and for part of the time {loss.text}")
        return loss

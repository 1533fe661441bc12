"""Records what hindered elections and writes over time, and picks the cause of an outage."""

from __future__ import annotations

from bisect import bisect_right
from typing import NamedTuple

QUORUM_FRACTION = 0.25
"""Fraction of an outage spent without a quorum, above which lost quorum is the cause."""


class OutageCause(NamedTuple):
    """Why there was no leader, or why writes failed, as a clause in the past tense."""

    text: str
    lost_quorum: bool = False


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
        if sum(seconds[cause] for cause in without_quorum) > QUORUM_FRACTION * (end - start):
            # The first says how the quorum was lost. Further faults only prolong the outage.
            return without_quorum[0]
        with_quorum = (cause for cause in seconds if not cause.lost_quorum)
        return max(with_quorum, key=seconds.__getitem__, default=None)

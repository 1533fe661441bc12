"""Periodic timers with a common interval and a random phase per member."""

from __future__ import annotations

import numpy as np

from swimnomad.sim.model.arrays import Ints, Mask, Times, select, where

BLOCKS = 1024


class Tickers:
    """The tickers of `count` members; an interval of 0 turns them off.

    As in `protocol/swim/ticker.py`, a member that misses several ticks catches up on only one.
    """

    def __init__(self, count: int, interval: float, rng: np.random.Generator) -> None:
        self._interval = interval
        self._sorted = np.sort(rng.random(count)) * interval
        # Blocks of neighbours get successive phases, so that a tick reads contiguous memory. Peers
        # are picked at random, so adjacency has no other effect.
        blocks = np.array_split(np.arange(count), min(count, BLOCKS))
        self._order = np.concatenate([blocks[one] for one in rng.permutation(len(blocks))])
        self._phases = np.empty(count)
        self._phases[self._order] = self._sorted
        self._missed: Times = np.zeros(count)
        """The last tick that each member has missed; 0 for none."""

    def due(self, start: float, end: float, is_ready: Mask) -> tuple[Ints, Times]:
        """Return the ready members and their tick times within a window of at most one interval."""
        if not self._interval:
            return self._order[:0], self._sorted[:0]
        (turn, low), (last_turn, high) = divmod(start, self._interval), divmod(end, self._interval)
        first, last = self._sorted.searchsorted((low, high))
        if turn == last_turn:
            members, phases = self._order[first:last], self._sorted[first:last]
        else:
            # Rounding can make a whole interval seem a little longer.
            last = min(last, first) if last_turn == turn + 1 else first
            members = np.concatenate((self._order[first:], self._order[:last]))
            phases = np.concatenate((self._sorted[first:], self._sorted[:last] + self._interval))
        times, ready = phases + (start - low), is_ready.take(members)
        if not ready.all():
            missing = where(~ready)
            self._missed[members[missing]] = times[missing]
            members, times = members[ready], times[ready]
        return members, times

    def next_ticks(self, members: Ints, now: float) -> Times:
        """Return the time of each member's next tick."""
        if not self._interval:
            return np.full(len(members), np.inf)
        wait = self._phases.take(members) - now % self._interval
        return now + wait + (wait < 0) * self._interval

    def catch_up(self, members: Ints, ready_at: Times | float) -> tuple[Ints, Times]:
        """Return the members that missed a tick and the time at which each catches up."""
        missed, self._missed[members] = self._missed[members], 0.0
        members, times = select(missed > 0, members, np.maximum(missed, ready_at))
        return members, times

"""Something that every member does at one interval, each at a random phase of its own."""

from __future__ import annotations

import numpy as np

from swimnomad.sim.model.arrays import Ints, Mask, Times, select, where

BLOCKS = 1024


class Tickers:
    """The tickers of `count` members; an interval of 0 turns them off.

    As in `protocol/swim/ticker.py`, a member that misses ticks makes up for one of them.
    """

    def __init__(self, count: int, interval: float, rng: np.random.Generator) -> None:
        self._interval = interval
        self._sorted = np.sort(rng.random(count)) * interval
        # Blocks of neighbours get successive phases, so that a tick reads contiguous memory. Peers
        # are drawn at random, so being neighbours means nothing else.
        blocks = np.array_split(np.arange(count), min(count, BLOCKS))
        self._order = np.concatenate([blocks[one] for one in rng.permutation(len(blocks))])
        self._phases = np.empty(count)
        self._phases[self._order] = self._sorted
        self._missed: Times = np.zeros(count)
        """The last tick that each member has missed; 0 for none."""

    def due(self, start: float, end: float, is_ready: Mask) -> tuple[Ints, Times]:
        """The ready members that tick in a span of at most one interval, and when."""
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
        """When these members tick next."""
        if not self._interval:
            return np.full(len(members), np.inf)
        wait = self._phases.take(members) - now % self._interval
        return now + wait + (wait < 0) * self._interval

    def catch_up(self, members: Ints, ready_at: Times | float) -> tuple[Ints, Times]:
        """Those of some members that have missed a tick, and when they make up for it."""
        missed, self._missed[members] = self._missed[members], 0.0
        members, times = select(missed > 0, members, np.maximum(missed, ready_at))
        return members, times

"""Every member's view of the *subjects*, the few members currently being gossiped about.

A cluster of n members has n² views, and nearly all of them are "alive, at the current incarnation".
Only the exceptions are stored. A member becomes a subject when it is first accused, and gets a row
of n cells, one per observer. The row is freed once all members see the subject as alive and have
stopped broadcasting about it.

A view is a single integer, its *rank*: the incarnation, followed by the state in the two low bits.
A *claim* is a rank followed by the accuser's number in the low bits.
"""

from __future__ import annotations

from collections.abc import Callable

import numpy as np

from swimnomad.sim.model.arrays import Ints, Mask, Times, where
from swimnomad.sim.model.limits import TooManySubjects, subjects_max
from swimnomad.sim.model.members import Population

ALIVE, SUSPECT, DEAD, FORGOTTEN = range(4)
"""Member states. A forgotten member has incarnation 0, so any alive message revives it."""
STATE_BITS = 2
STATE = 2**STATE_BITS - 1
ACCUSER_BITS = 6
ACCUSERS_MAX = 2**ACCUSER_BITS - 1
"""Distinguishable accusers per subject, numbered from 1. Further accusers reuse the numbers."""
SHUFFLED_MAX = 128
"""Maximum cluster size for sampling without replacement; duplicates are rare in larger ones."""
REDRAWS_MAX = 32
COMPARED_MAX = 4
"""Maximum number of subjects for which a linear scan is faster than row lookups."""


class Views:
    """The table of views. The cell of an observer is `row * members + observer`."""

    def __init__(self, members: Population) -> None:
        self._members = members
        rows = subjects_max(members.count)
        self.shape = rows, members.count
        self.row_of: Ints = np.full(members.count, -1, np.int16)
        self.subject_of: Ints = np.full(rows, -1)
        self.rank: Ints = np.zeros(rows * members.count, np.int32)
        self.since: Times = np.zeros(len(self.rank))
        """Time of each cell's last state change."""
        self.first_death = np.inf
        """Earliest time at which any member was declared dead."""

    @property
    def rows(self) -> Ints:
        """The rows in use."""
        return where(self.subject_of >= 0)

    def cells(self, rows: Ints, observers: Ints) -> Ints:
        """Return the cell indices for these rows and observers, with numpy broadcasting."""
        return rows.astype(np.intp, copy=False) * self._members.count + observers

    def span(self, row: int) -> slice:
        """Return the slice that covers all cells of a row."""
        return slice(row * self._members.count, (row + 1) * self._members.count)

    def track(self, subjects: Ints) -> None:
        """Allocate a row for each subject that does not have one yet.

        Raises:
            TooManySubjects: If there are too few rows.
        """
        new = np.unique(subjects[self.row_of[subjects] < 0])
        free = where(self.subject_of < 0)[: len(new)]
        if len(free) < len(new):
            rows, count = self.shape
            raise TooManySubjects(
                f"more than {rows:,} members are suspect or dead at once, which is the"
                f" model's limit for {count:,} members; use fewer members or milder faults"
            )
        self.row_of[new], self.subject_of[free] = free, new
        self.rank.reshape(self.shape)[free] = self._members.incarnation[new, None] << STATE_BITS

    def release(self, row: int) -> bool:
        """Free a row if all live members see its subject as alive; return whether it was freed."""
        members, subject = self._members, self.subject_of[row]
        differs = self.rank[self.span(row)] != members.incarnation[subject] << STATE_BITS
        if (differs & (members.is_running | members.is_paused)).any():
            return False
        self.row_of[subject] = self.subject_of[row] = -1
        return True

    def ranks(self, observers: Ints, others: Ints) -> Ints:
        """Return each observer's view of the member at the same index in `others`."""
        ranks = self._members.incarnation[others] << STATE_BITS
        pairs, cells = self._stored(observers, others)
        ranks[pairs] = self.rank[cells]
        return ranks

    def states(self, observers: Ints, others: Ints) -> Ints:
        """Like `ranks`, but return only the states."""
        states = np.zeros(len(others), np.int8)
        pairs, cells = self._stored(observers, others)
        states[pairs] = self.rank[cells] & STATE
        return states

    def holds_dead(self, rows: Ints) -> Mask:
        """Return, for each row, a mask of the observers that see its subject as dead."""
        is_dead: Mask = self.rank.reshape(self.shape)[rows] & STATE >= DEAD
        return is_dead

    def is_long_dead(self, cells: Ints, now: float) -> Mask:
        """Return a mask of the cells whose subject has been dead too long to receive gossip."""
        keep = self._members.config.gossip_to_the_dead_time
        is_dead: Mask = self.rank[cells] & STATE >= DEAD
        return is_dead & (self.since[cells] < now - keep)

    def draw_alive(self, observers: Ints, count: int, besides: Ints | None = None) -> Ints:
        """Sample `count` alive peers for each observer, padding with -1 if there are too few."""

        def is_unfit(places: Ints, peers: Ints) -> Mask:
            unfit: Mask = self.states(observers[places], peers) != ALIVE
            return unfit if besides is None else unfit | (peers == besides[places])

        return self._draw(observers, count, is_unfit)

    def draw_for_gossip(self, observers: Ints, count: int, now: float) -> Ints:
        """Like `draw_alive`, but include suspect and recently dead peers so they can refute."""

        def is_unfit(places: Ints, peers: Ints) -> Mask:
            unfit = np.zeros(len(peers), np.bool_)
            pairs, cells = self._stored(observers[places], peers)
            unfit[pairs] = self.is_long_dead(cells, now)
            return unfit

        return self._draw(observers, count, None if self.all_get_gossip(now) else is_unfit)

    def all_get_gossip(self, now: float) -> bool:
        """Return whether it is too early for any member to be excluded from gossip."""
        return now <= self.first_death + self._members.config.gossip_to_the_dead_time

    def _draw(
        self, observers: Ints, count: int, is_unfit: Callable[[Ints, Ints], Mask] | None
    ) -> Ints:
        rng, others = self._members.rng, self._members.count - 1
        peers: Ints
        if others < SHUFFLED_MAX:
            peers = rng.random((len(observers), others)).argsort()
            peers += peers >= observers[:, None]
            if is_unfit is not None:
                places = np.arange(len(observers)).repeat(others)
                unfit = is_unfit(places, peers.ravel()).reshape(peers.shape)
                peers[unfit] = -1
                peers = np.take_along_axis(peers, unfit.argsort(kind="stable"), 1)
            return peers[:, :count]
        peers = rng.integers(others, size=(count, len(observers)))
        peers += peers >= observers
        if is_unfit is not None and count:
            flat, again = peers.ravel(), np.arange(peers.size)
            for _ in range(REDRAWS_MAX):
                again = again[is_unfit(again % len(observers), flat[again])]
                if not len(again):
                    break
                drawn = rng.integers(others, size=len(again))
                flat[again] = drawn + (drawn >= observers[again % len(observers)])
            flat[again] = -1
        return peers.T

    def _stored(self, observers: Ints, others: Ints) -> tuple[Ints, Ints]:
        """Return the indices of the pairs that have a stored cell, and those cells."""
        subjects = self.subject_of[self.subject_of >= 0]
        if len(subjects) <= COMPARED_MAX:
            pairs = where((others == subjects[:, None]).any(0))
        else:
            pairs = where(self.row_of.take(others) >= 0)
        return pairs, self.cells(self.row_of[others[pairs]], observers[pairs])

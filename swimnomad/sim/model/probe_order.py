"""Whom each member probes next.

A real member walks through a shuffled list of all others. A million such lists do not fit into
memory. Here a member starts anywhere and moves on by a random stride that is coprime to the size of
the cluster. That too visits everybody once in each pass, at a uniformly random place in it.
"""

from __future__ import annotations

import numpy as np

from swimnomad.sim.model.arrays import Ints, remainder, where
from swimnomad.sim.model.claims import Claims
from swimnomad.sim.model.members import Population
from swimnomad.sim.model.views import DEAD, Views


class ProbeOrder:
    """The place of every member in its pass."""

    def __init__(self, members: Population, views: Views, claims: Claims) -> None:
        self._members = members
        self._views = views
        self._claims = claims
        self._strides = where(np.gcd(np.arange(members.count), members.count) == 1)
        self._target, self._stride, self._left = np.zeros((3, members.count), np.int32)
        self._shuffle(np.arange(members.count))

    def next_targets(self, probers: Ints, now: float) -> tuple[Ints, Ints]:
        """The next target of each, and the state in which it sees it; dead if it found none."""
        targets, states = self._step(probers, now)
        for _ in range(self._members.count - 1):
            if not len(again := where(states >= DEAD)):
                break
            targets[again], states[again] = self._step(probers[again], now)
        return targets, states

    def _step(self, probers: Ints, now: float) -> tuple[Ints, Ints]:
        members, left = self._members, self._left.take(probers)
        self._left[probers] = left - 1
        if members.config.round_robin:
            moved = self._target.take(probers) + self._stride.take(probers)
            self._target[probers] = moved = remainder(moved, members.count)
            targets = moved.astype(np.intp)
        else:
            targets = members.rng.integers(members.count, size=len(probers))
        if len(finished := probers[left == 1]):
            self._claims.forget(finished, now)
            self._shuffle(finished)
        states = self._views.states(probers, targets)
        states[targets == probers] = DEAD  # A member skips itself as it skips the dead.
        return targets, states

    def _shuffle(self, probers: Ints) -> None:
        rng, count = self._members.rng, self._members.count
        self._target[probers] = rng.integers(count, size=len(probers))
        self._stride[probers] = rng.choice(self._strides, len(probers))
        self._left[probers] = count

"""The order in which each member probes its peers.

A real member iterates over a shuffled list of all its peers, but a million such lists do not fit in
memory. Here a member starts at a random position and advances by a random stride coprime to the
cluster size. This also visits every peer once per pass, at a uniformly random position.
"""

from __future__ import annotations

import numpy as np

from swimnomad.sim.model.arrays import Ints, remainder, where
from swimnomad.sim.model.claims import Claims
from swimnomad.sim.model.members import Population
from swimnomad.sim.model.views import DEAD, Views


class ProbeOrder:
    """Each member's position in its current pass over its peers."""

    def __init__(self, members: Population, views: Views, claims: Claims) -> None:
        self._members = members
        self._views = views
        self._claims = claims
        self._strides = where(np.gcd(np.arange(members.count), members.count) == 1)
        self._target, self._stride, self._left = np.zeros((3, members.count), np.int32)
        self._shuffle(np.arange(members.count))
        # The cluster has been running for a while, so each member is somewhere in its pass.
        self._left -= members.rng.integers(members.count, size=members.count, dtype=np.int32)

    def next_targets(self, probers: Ints, now: float) -> tuple[Ints, Ints]:
        """Return each prober's next target and its state, which is DEAD if there is none."""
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
        states[targets == probers] = DEAD  # Makes a member skip itself.
        return targets, states

    def _shuffle(self, probers: Ints) -> None:
        rng, count = self._members.rng, self._members.count
        self._target[probers] = rng.integers(count, size=len(probers))
        self._stride[probers] = rng.choice(self._strides, len(probers))
        self._left[probers] = count

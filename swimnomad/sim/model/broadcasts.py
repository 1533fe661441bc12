"""The broadcast queues of all members, with the rules of `protocol/swim/broadcasts.py`.

A member queues at most one claim per subject, so its queue is a column of the view table. A claim
is sent until it reaches the retransmit limit. If a datagram cannot hold all claims, they are
prioritised by fewest transmissions, then greatest length, then most recent.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from swimnomad.protocol.swim.broadcasts import retransmit_limit
from swimnomad.sim.model.arrays import Ints, Mask, Times, remainder, sums_within, where
from swimnomad.sim.model.members import Population
from swimnomad.sim.model.views import ACCUSER_BITS, ALIVE, STATE, Views

COMPOUND_BYTES = 2
"""Overhead in bytes of a compound message, and of each of its parts."""


class Transmissions(NamedTuple):
    """Outgoing claims and the cells in which they were queued."""

    cells: Ints
    claims: Ints
    is_sent: Mask
    """The claims included in each of a sender's datagrams."""


class Broadcasts:
    """The pending broadcasts of every member."""

    def __init__(self, members: Population, views: Views) -> None:
        self._members = members
        self._views = views
        self._limit = retransmit_limit(members.config.retransmit_mult, members.count)
        self.claim: Ints = np.zeros(len(views.rank), np.int32)
        """The claim most recently accepted in each cell."""
        self._left: Ints = np.zeros(len(views.rank), np.int16)
        """Remaining transmissions of each cell's claim."""
        self.is_active: Mask = np.zeros(len(views.subject_of), np.bool_)
        """Rows in which a running member may have a queued broadcast."""
        self._new: list[tuple[Ints, Times]] = []

    def queue(self, cells: Ints, claims: Ints, times: Times) -> None:
        """Queue claims in distinct cells, replacing any existing ones."""
        self.claim[cells] = claims
        self._left[cells] = self._limit
        self.is_active[cells // self._members.count] = True
        self._new.append((cells, times))

    def take_new(self) -> tuple[Ints, Times] | None:
        """Return the cells queued since the last call, each with its latest queue time."""
        new, self._new = self._new, []
        if len(new) < 2:
            return new[0] if new else None
        cells, times = (np.concatenate(column) for column in zip(*reversed(new), strict=True))
        cells, last = np.unique(cells, return_index=True)
        return cells, times[last]

    def update_active(self) -> None:
        """Deactivate rows in which no running member has a queued broadcast."""
        if len(rows := where(self.is_active)):
            is_queued = self._left.reshape(self._views.shape)[rows] > 0
            self.is_active[rows] = (is_queued & self._members.is_running).any(1)

    def clear(self, row: int) -> None:
        """Clear a row so that it can be reused for another subject."""
        span = self._views.span(row)
        self.claim[span] = self._left[span] = 0

    def queued(self, senders: Ints) -> tuple[Ints, Ints]:
        """Return the sender index and cell of every claim that these members have queued."""
        rows = where(self.is_active)
        if len(rows) == 1:
            span = self._views.span(int(rows[0]))
            found = where(self._left[span].take(senders) > 0)
            return found, senders.take(found) + span.start
        cells = self._views.cells(rows[:, None], senders).ravel()
        found = where(self._left.take(cells) > 0)
        return remainder(found, len(senders)), cells.take(found)

    def fetch(self, places: Ints, cells: Ints, datagrams: Ints, taken: int) -> Transmissions:
        """Fill datagrams and count the transmissions.

        Args:
            places: For each candidate, the index of its sender.
            cells: Candidate cells. A cell may repeat if each occurrence has one datagram.
            datagrams: For each candidate, the number of datagrams its sender sends.
            taken: Bytes of each datagram already used by another message.
        """
        members, claims, left = self._members, self.claim.take(cells), self._left.take(cells)
        is_alive = claims & (STATE << ACCUSER_BITS) == ALIVE
        alive, accusation = members.sizes.alive, members.sizes.accusation
        sizes = is_alive * np.int32(alive - accusation) + (accusation + COMPOUND_BYTES)
        budget = members.config.packet_bytes_max - COMPOUND_BYTES - taken
        turns = np.arange(max(int(datagrams.max()), 1), dtype=np.int16)[:, None]
        most = np.count_nonzero(self.is_active) * (max(alive, accusation) + COMPOUND_BYTES)
        if most <= budget or np.bincount(places, sizes).max() <= budget:
            counts = np.minimum(left, datagrams)
            is_sent = turns < counts
        else:
            is_sent = (turns < datagrams) & (sizes <= budget)
            self._ration(is_sent, places, cells, sizes, budget)
            counts = is_sent.sum(0)
        np.subtract.at(self._left, cells, counts.astype(np.int16))
        if len(is_sent) == 1 and len(over := where(self._left[cells] < 0)):
            # A member sent more pings and acks in this tick than the claim had transmissions left.
            over = over[cells[over].argsort(kind="stable")]
            excess = over[sums_within(cells[over], counts[over]) > left[over]]
            is_sent[0, excess] = counts[excess] = self._left[cells[over]] = 0
        members.bytes += int((sizes * counts).sum())
        return Transmissions(cells, claims, is_sent)

    def _ration(self, is_sent: Mask, places: Ints, cells: Ints, sizes: Ints, budget: int) -> None:
        """Clear `is_sent` for claims that do not fit, one datagram at a time."""
        left = self._left[cells]
        ranked = np.lexsort((-self._views.since[cells], -sizes, places))
        for datagram in is_sent:
            order = ranked[(datagram & (left > 0))[ranked]]
            order = order[(places[order] * (self._limit + 1) - left[order]).argsort(kind="stable")]
            datagram[:] = False
            room = np.full(places.max() + 1, budget)
            while len(order):  # Short claims fill the space that a long one could not use.
                fits = sums_within(places[order], sizes[order]) <= room[places[order]]
                chosen = order[fits]
                datagram[chosen] = True
                np.subtract.at(room, places[chosen], sizes[chosen])
                order = order[~fits & (sizes[order] <= room[places[order]])]
            left -= datagram

"""Applies claims to the views, with the rules of `protocol/swim/members.py` and `protocol/swim/membership.py`.

Claims arrive in batches. Those for one cell are applied in the order of their times; different
cells do not affect each other. A suspicion that runs out is a claim too, which the observer sends
to itself. So it races with a refutation as it does in a real node.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

import numpy as np

from swimnomad.protocol.swim.suspicion import Suspicion, confirmations_needed
from swimnomad.sim.model.arrays import EventQueue, Ints, Mask, Times, select, where
from swimnomad.sim.model.broadcasts import Broadcasts
from swimnomad.sim.model.limits import CELLS_MAX
from swimnomad.sim.model.members import Population
from swimnomad.sim.model.views import (
    ACCUSER_BITS,
    ACCUSERS_MAX,
    ALIVE,
    DEAD,
    FORGOTTEN,
    STATE,
    STATE_BITS,
    SUSPECT,
    Views,
)

_BITS = np.array([0, *(1 << number for number in range(ACCUSERS_MAX))])
"""The bit of each accuser. Number 0 has none: a push/pull does not say who accuses."""


class ViewChanges(NamedTuple):
    """Views whose state has changed; each pair of observer and subject at most once."""

    times: Times
    observers: Ints
    subjects: Ints
    before: Ints
    after: Ints
    lasted: Times
    """How long the state before had lasted."""
    confirmations: Ints
    """Of the suspicion, if the state before was one."""


class Claims:
    """Claims on their way, and the suspicions that they start."""

    def __init__(self, members: Population, views: Views, broadcasts: Broadcasts) -> None:
        self._members = members
        self._views = views
        self._broadcasts = broadcasts
        self.listeners: list[Callable[[ViewChanges], None]] = []
        self._needed = confirmations_needed(members.config, members.count)
        suspicion = Suspicion(members.config, members.count, None, 0.0)
        self._timeouts: Times = np.array([*map(suspicion.deadline_with, range(self._needed + 1))])
        self._accusers: Ints = np.zeros(len(views.rank), np.int64)
        """A bit for each accuser that a suspicion has counted."""
        self._counted: Ints = np.zeros(len(views.rank), np.int8)
        """How many those are."""
        self._first_accusers: Ints = np.zeros(len(views.rank), np.int8)
        """The lowest byte of the bits, while the suspicion lasts: a row fits into the cache."""
        self._numbers: dict[int, dict[int, int]] = {}
        """Subject to accuser to its number."""
        self._deadline: Times = np.zeros(len(views.rank))
        self._earliest: Times = np.full(len(views.subject_of), np.inf)
        """No suspicion of a running member in this row runs out sooner."""
        self._in_flight = EventQueue()
        self._unread = EventQueue()
        """What waits in the sockets of paused members."""

    def timeouts(self, confirmations: Ints) -> Times:
        """How long suspicions last with so many confirmations."""
        return self._timeouts.take(confirmations, mode="clip")

    def send(self, arrival: Times, receivers: Ints, subjects: Ints, claims: Ints) -> None:
        """Let claims arrive at these times."""
        self._in_flight.add(arrival, receivers, subjects, claims)

    def accusations(self, accusers: Ints, subjects: Ints, ranks: Ints) -> Ints:
        """The claims with which members accuse others, as of the incarnations in `ranks`."""
        self._views.track(subjects)
        numbers = []
        for accuser, subject in zip(accusers.tolist(), subjects.tolist(), strict=True):
            known = self._numbers.setdefault(subject, {})
            numbers.append(known.setdefault(accuser, len(known) % ACCUSERS_MAX + 1))
        claims: Ints = (ranks & ~STATE | SUSPECT) << ACCUSER_BITS | np.array(numbers, np.int32)
        return claims

    def is_repeated(self, cells: Ints, claims: Ints) -> Mask:
        """Whether claims are accusations that were counted already; quick, but misses some."""
        bits = _BITS.astype(np.int8).take(claims & ACCUSERS_MAX)
        is_repeated: Mask = self._first_accusers.take(cells) & bits != 0
        return is_repeated

    def is_news(self, cells: Ints, claims: Ints) -> Mask:
        """Whether claims would change these cells."""
        held, ranks = self._views.rank.take(cells), claims >> ACCUSER_BITS
        state, claimed = held & STATE, ranks & STATE
        is_news: Mask = (ranks > held) & ((claimed == ALIVE) | (state < claimed))
        again = where((claimed == SUSPECT) & (state == SUSPECT) & (ranks >= held))
        if len(again):
            accusers = self._accusers.take(cells[again])
            is_new = _BITS.take(claims[again] & ACCUSERS_MAX) & ~accusers != 0
            is_news[again] = is_new & (np.bitwise_count(accusers) <= self._needed)
        return is_news

    def may_learn(self, row: int) -> Mask:
        """The members to whom something that is queued in a row may be news."""
        span = self._views.span(row)
        best = self._broadcasts.claim[span].max() >> ACCUSER_BITS
        is_behind: Mask = self._views.rank[span] < best
        if best & STATE == SUSPECT:
            known = len(self._numbers.get(int(self._views.subject_of[row]), ()))
            is_behind |= self._counted[span] < min(known, self._needed + 1)
        return is_behind

    @property
    def next_timeout(self) -> float:
        """No suspicion runs out before this time."""
        return float(self._earliest.min())

    def deliver(self, start: float, end: float) -> None:
        """Apply what arrives or runs out before `end`; what is overdue, at `start`."""
        members, views = self._members, self._views
        self._expire(end)
        if not (due := self._in_flight.take(end)):
            return
        times, receivers, subjects, claims = due
        rows = views.row_of[subjects]
        if not (is_running := members.is_running.take(receivers)).all():
            self._unread.add(*select(members.is_paused.take(receivers), *due))
        # Without a row, everybody has had the last word about the subject.
        is_read = is_running & (rows >= 0)
        times, cells, claims = select(is_read, times, views.cells(rows, receivers), claims)
        order = _in_order(cells, times, start, end)
        times, cells, claims = np.maximum(times[order], start), cells[order], claims[order]
        while len(cells):
            times, cells, claims = select(self.is_news(cells, claims), times, cells, claims)
            if not len(cells):
                break
            is_first = np.concatenate(([True], cells[1:] != cells[:-1]))
            self._accept(*select(is_first, times, cells, claims))
            times, cells, claims = select(~is_first, times, cells, claims)

    def resume(self, now: float) -> None:
        """Some members run again: first their overdue timers fire, then they read."""
        rows = self._views.rows
        self._earliest[rows] = -np.inf
        self._broadcasts.is_active[rows] = True
        self._expire(now)
        if unread := self._unread.take():
            self._in_flight.add(*unread)

    def forget(self, observers: Ints, now: float) -> None:
        """These members drop the long dead from their tables."""
        views = self._views
        cells = views.cells(views.rows[:, None], observers).ravel()
        views.rank[cells[views.is_long_dead(cells, now)]] = FORGOTTEN

    def release_settled(self) -> None:
        """Free the rows of subjects that there is no more news of."""
        views = self._views
        for row in where((views.subject_of >= 0) & ~self._broadcasts.is_active).tolist():
            subject = int(views.subject_of[row])
            if views.release(row):
                self._broadcasts.clear(row)
                self._numbers.pop(subject, None)
                self._earliest[row] = np.inf

    def _expire(self, end: float) -> None:
        views = self._views
        for row in where(self._earliest < end).tolist():
            span = views.span(row)
            ranks = views.rank[span]
            observers = where((ranks & STATE == SUSPECT) & self._members.is_running)
            deadlines = self._deadline[span][observers]
            is_over = deadlines < end
            self._earliest[row] = deadlines[~is_over].min(initial=np.inf)
            deadlines, observers = select(is_over, deadlines, observers)
            verdicts = (ranks[observers] & ~STATE | DEAD) << ACCUSER_BITS
            subjects = np.full(len(observers), views.subject_of[row])
            self.send(deadlines, observers, subjects, verdicts)

    def _accept(self, times: Times, cells: Ints, claims: Ints) -> None:
        """Apply claims that are news, to distinct cells."""
        members, views = self._members, self._views
        rows = cells // members.count
        observers, subjects = cells - rows * members.count, views.subject_of[rows]
        if len(own := where(observers == subjects)):
            refuting = observers[own]
            members.incarnation[refuting] += 1
            members.change_health(refuting, 1)
            claims[own] = members.incarnation[refuting] << STATE_BITS + ACCUSER_BITS
        held, ranks, since = views.rank[cells], claims >> ACCUSER_BITS, views.since[cells]
        before, after = held & STATE, ranks & STATE
        is_changed, is_suspect = before != after, after == SUSPECT
        # A later pass of a tick may bring a claim that is a little older than the view.
        times = np.maximum(times, since)
        began = np.where(is_changed, times, since)
        views.since[cells] = began
        views.rank[cells] = np.where(is_suspect & ~is_changed, held, ranks)
        self._broadcasts.queue(cells, claims, times)
        accusers = self._accusers[cells] * (before == SUSPECT)
        self._first_accusers[cells] = 0
        if is_suspect.any():
            now_accusing = accusers | _BITS.take(claims & ACCUSERS_MAX)
            self._arm(*select(is_suspect, times, rows, cells, began, now_accusing))
        if views.first_death == np.inf:
            views.first_death = times[after == DEAD].min(initial=np.inf)
        if is_changed.any():
            columns = times, observers, subjects, before, after, times - since
            changes = ViewChanges(*select(is_changed, *columns, _confirmations(accusers)))
            for listener in self.listeners:
                listener(changes)

    def _arm(self, times: Times, rows: Ints, cells: Ints, began: Times, accusers: Ints) -> None:
        self._accusers[cells], self._counted[cells] = accusers, np.bitwise_count(accusers)
        self._first_accusers[cells] = accusers.astype(np.int8)
        deadlines = np.maximum(began + self.timeouts(_confirmations(accusers)), times)
        self._deadline[cells] = deadlines
        np.minimum.at(self._earliest, rows, deadlines)


def _confirmations(accusers: Ints) -> Ints:
    counts: Ints = np.maximum(np.bitwise_count(accusers).astype(np.intp) - 1, 0)
    return counts


def _in_order(cells: Ints, times: Times, start: float, end: float) -> Ints:
    """Indices in the order of cells, then of times; overdue ones first, as they came."""
    # Sorting one packed key is many times faster than `lexsort`. The time gets the bits that are
    # left, which resolve a thousandth of a tick or less.
    index_bits = len(cells).bit_length()
    time_bits = 63 - CELLS_MAX.bit_length() - index_bits
    moments = np.maximum(times - start, 0.0) * ((2**time_bits - 1) / (end - start))
    keys = (cells << time_bits | moments.astype(np.int64)) << index_bits | np.arange(len(cells))
    keys.sort()
    order: Ints = keys & (2**index_bits - 1)
    return order

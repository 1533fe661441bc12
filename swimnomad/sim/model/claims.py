"""Applies claims to views, following `members.py` and `membership.py` in `protocol/swim`.

Claims arrive in batches. Claims for the same cell are applied in time order; different cells are
independent. An expired suspicion is also a claim, which the observer sends to itself, so it races
with a refutation as it does in a real node.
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
"""Bit mask for each accuser number. Number 0 has no bit: a push/pull names no accuser."""


class ViewChanges(NamedTuple):
    """State changes in views, with at most one per observer and subject."""

    times: Times
    observers: Ints
    subjects: Ints
    before: Ints
    after: Ints
    lasted: Times
    """Seconds spent in the previous state."""
    confirmations: Ints
    """Number of confirmations, if the previous state was suspect."""


class Claims:
    """In-flight claims and the suspicions they trigger."""

    def __init__(self, members: Population, views: Views, broadcasts: Broadcasts) -> None:
        self._members = members
        self._views = views
        self._broadcasts = broadcasts
        self.listeners: list[Callable[[ViewChanges], None]] = []
        self._needed = confirmations_needed(members.config, members.count)
        suspicion = Suspicion(members.config, members.count, None, 0.0)
        self._timeouts: Times = np.array([*map(suspicion.deadline_with, range(self._needed + 1))])
        self._accusers: Ints = np.zeros(len(views.rank), np.int64)
        """Bit set of the accusers counted by each suspicion."""
        self._counted: Ints = np.zeros(len(views.rank), np.int8)
        """Number of accusers counted by each suspicion."""
        self._first_accusers: Ints = np.zeros(len(views.rank), np.int8)
        """Low byte of `_accusers` for active suspicions, so that a row fits in the CPU cache."""
        self._numbers: dict[int, dict[int, int]] = {}
        """Accuser numbers, keyed by subject and then by accuser."""
        self._deadline: Times = np.zeros(len(views.rank))
        self._earliest: Times = np.full(len(views.subject_of), np.inf)
        """Lower bound on the suspicion deadlines of the running members in each row."""
        self._in_flight = EventQueue()
        self._unread = EventQueue()
        """Claims queued in the socket buffers of paused members."""

    def timeouts(self, confirmations: Ints) -> Times:
        """Return the suspicion timeout for each confirmation count."""
        return self._timeouts.take(confirmations, mode="clip")

    def send(self, arrival: Times, receivers: Ints, subjects: Ints, claims: Ints) -> None:
        """Schedule claims to arrive at the given times."""
        self._in_flight.add(arrival, receivers, subjects, claims)

    def accusations(self, accusers: Ints, subjects: Ints, ranks: Ints) -> Ints:
        """Build suspect claims against `subjects` at the incarnations in `ranks`."""
        self._views.track(subjects)
        numbers = []
        for accuser, subject in zip(accusers.tolist(), subjects.tolist(), strict=True):
            known = self._numbers.setdefault(subject, {})
            numbers.append(known.setdefault(accuser, len(known) % ACCUSERS_MAX + 1))
        claims: Ints = (ranks & ~STATE | SUSPECT) << ACCUSER_BITS | np.array(numbers, np.int32)
        return claims

    def is_repeated(self, cells: Ints, claims: Ints) -> Mask:
        """Flag accusations that were already counted. This check is fast but misses some."""
        bits = _BITS.astype(np.int8).take(claims & ACCUSERS_MAX)
        is_repeated: Mask = self._first_accusers.take(cells) & bits != 0
        return is_repeated

    def is_news(self, cells: Ints, claims: Ints) -> Mask:
        """Return a mask of the claims that would change their cells."""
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
        """Return a mask of the members that a claim queued in this row might update."""
        span = self._views.span(row)
        best = self._broadcasts.claim[span].max() >> ACCUSER_BITS
        is_behind: Mask = self._views.rank[span] < best
        if best & STATE == SUSPECT:
            known = len(self._numbers.get(int(self._views.subject_of[row]), ()))
            is_behind |= self._counted[span] < min(known, self._needed + 1)
        return is_behind

    @property
    def next_timeout(self) -> float:
        """A lower bound on the time at which the next suspicion expires."""
        return float(self._earliest.min())

    def deliver(self, start: float, end: float) -> None:
        """Apply the claims and timeouts due before `end`; overdue ones apply at `start`."""
        members, views = self._members, self._views
        self._expire(end)
        if not (due := self._in_flight.take(end)):
            return
        times, receivers, subjects, claims = due
        rows = views.row_of[subjects]
        if not (is_running := members.is_running.take(receivers)).all():
            self._unread.add(*select(members.is_paused.take(receivers), *due))
        # A subject without a row has settled, so claims about it are stale.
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
        """Fire the overdue timers of resumed members, then deliver their queued claims."""
        rows = self._views.rows
        self._earliest[rows] = -np.inf
        self._broadcasts.is_active[rows] = True
        self._expire(now)
        if unread := self._unread.take():
            self._in_flight.add(*unread)

    def forget(self, observers: Ints, now: float) -> None:
        """Remove long-dead members from these observers' tables."""
        views = self._views
        cells = views.cells(views.rows[:, None], observers).ravel()
        views.rank[cells[views.is_long_dead(cells, now)]] = FORGOTTEN

    def release_settled(self) -> None:
        """Free the rows of subjects that are no longer being gossiped about."""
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
            deaths = (ranks[observers] & ~STATE | DEAD) << ACCUSER_BITS
            subjects = np.full(len(observers), views.subject_of[row])
            self.send(deadlines, observers, subjects, deaths)

    def _accept(self, times: Times, cells: Ints, claims: Ints) -> None:
        """Apply claims that carry new information to distinct cells."""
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
    """Return indices sorted by cell and time, with overdue claims first in input order."""
    # Sorting one packed key is many times faster than `lexsort`. The time gets the remaining bits,
    # which gives a resolution of a thousandth of a tick or better.
    index_bits = len(cells).bit_length()
    time_bits = 63 - CELLS_MAX.bit_length() - index_bits
    moments = np.maximum(times - start, 0.0) * ((2**time_bits - 1) / (end - start))
    keys = (cells << time_bits | moments.astype(np.int64)) << index_bits | np.arange(len(cells))
    keys.sort()
    order: Ints = keys & (2**index_bits - 1)
    return order

"""Reads the member lists of a modelled pool, many entries at a time."""

from collections.abc import Iterator

import numpy as np
from numpy.typing import NDArray

from swimnomad.sim.model.arrays import Ints, Mask, where
from swimnomad.sim.model.loops.layout import (
    LISTED_ALIVE,
    NO_SLOT,
    NOT_LISTED,
    STATE,
    STOPPED,
    SUSPECT,
)
from swimnomad.sim.model.loops.views import cell_of, settled_status
from swimnomad.sim.model.tables import Tables

StatusBits = NDArray[np.uint8]
"""Sets of statuses, with a bit for each."""
BLOCK_CELLS = 1 << 20
"""The number of cells that are copied at once, so that a query needs little memory."""


class ModelLists:
    """The statuses with which live members list the others, as in `loops/views.py`."""

    def __init__(self, tables: Tables) -> None:
        self._tables = tables
        self._peers, self._members = tables["peers"], tables["members"]
        self._settled = tables["settled"]

    def of(self, subject: int) -> Ints:
        """Return a member's status in the list of each member. Only the live ones are valid."""
        slot, settled = self._peers["slot"][subject], self._settled[subject]
        if slot != NO_SLOT:
            statuses: Ints = self._tables.cells["status"][:, slot].copy()
            return statuses
        if self._peers["life"][subject] != STOPPED:
            is_listed = self._members["has_roster"]
        else:
            is_listed = self._members["boot"] <= settled["last_boot"]
        return np.where(is_listed, settled["status"], np.int8(NOT_LISTED))

    def status(self, observer: int, subject: int) -> int:
        """Return a member's status in the list of one live member."""
        pool = self._tables.pool
        slot = pool.peers[subject].slot
        if slot == NO_SLOT:
            return settled_status(pool, observer, subject)
        return cell_of(pool, observer, slot).status

    def count_other(self, observers: Ints, subjects: Ints, allowed: StatusBits) -> Ints:
        """Return how many observers list each subject with a status that is not allowed for it.

        A member's own entry is not counted.
        """
        counts = np.zeros(len(subjects), np.int64)
        if not (len(observers) and len(subjects)):
            return counts
        forbidden, slots = ~allowed.astype(np.int8), self._peers["slot"][subjects]
        tracked, settled = where(slots != NO_SLOT), where(slots == NO_SLOT)
        is_observer = np.zeros(len(self._peers), np.bool_)
        is_observer[observers] = True
        counts[tracked] = self._count_tracked(is_observer, slots[tracked], forbidden[tracked])
        status, listing = self._settled_listings(observers, subjects[settled])
        counts[settled] = (forbidden[settled] >> status & 1) * listing
        counts[settled] += (forbidden[settled] >> NOT_LISTED & 1) * (len(observers) - listing)
        own_status = np.zeros(len(subjects), np.int8)
        own_status[tracked] = self._tables.cells["status"][subjects[tracked], slots[tracked]]
        own_status[settled] = status
        own: Ints = (forbidden >> own_status & 1) * is_observer[subjects]
        return counts - own

    def count_listing(self, subjects: Ints, status: int) -> Ints:
        """Return how many live members list each of these members in flux as failed, or as left."""
        slots = self._peers["slot"][subjects]
        counts: Ints = self._tables["subjects"]["listed"][slots, status] * (slots != NO_SLOT)
        return counts

    def maybe_listed_as(self, status: int) -> Ints:
        """Return the members that a live member may list as failed, or as left."""
        slots = self._peers["slot"]
        subjects = where((slots != NO_SLOT) | (self._peers["life"] == STOPPED))
        is_settled = (slots[subjects] == NO_SLOT) & (self._settled["status"][subjects] == status)
        listed: Ints = subjects[is_settled | (self.count_listing(subjects, status) > 0)]
        return listed

    def count_suspicions(self, members: Ints) -> int:
        """Return the number of suspicions that these live members have of each other."""
        slots = self._peers["slot"][members]
        slots = slots[slots != NO_SLOT]
        suspected = slots[self._tables["subjects"]["suspecting"][slots] > 0]
        ranks = blocks(self._tables.views["rank"], members, suspected)
        return sum(int(np.count_nonzero(block & STATE == SUSPECT)) for _, block in ranks)

    def in_flux(self) -> Mask:
        """Return which members are subjects, whose views may differ."""
        is_tracked: Mask = self._peers["slot"] != NO_SLOT
        return is_tracked

    def is_settled_alive(self) -> Mask:
        """Return which members are live, and have the same status in the lists that have them."""
        is_settled: Mask = (self._peers["life"] != STOPPED) & ~self.in_flux()
        return is_settled

    def _count_tracked(self, is_observer: Mask, slots: Ints, forbidden: Ints) -> Ints:
        """Return how many observers have a forbidden status in each slot.

        The loops keep totals for all live members. If most of those are observers, it is faster
        to subtract the others.
        """
        is_live = self._peers["life"] != STOPPED
        others = where(is_live & ~is_observer)
        if len(others) >= np.count_nonzero(is_observer):
            return self._scan(where(is_observer), slots, forbidden)
        listed = self._tables["subjects"]["listed"][slots]
        totals: Ints = (listed * (forbidden[:, None] >> np.arange(listed.shape[1]) & 1)).sum(1)
        is_wrong = totals > 0
        totals[is_wrong] -= self._scan(others, slots[is_wrong], forbidden[is_wrong])
        # In a cluster that starts empty, the later nodes are observers before they boot.
        return totals + self._scan(where(is_observer & ~is_live), slots, forbidden)

    def _scan(self, observers: Ints, slots: Ints, forbidden: Ints) -> Ints:
        counts = np.zeros(len(slots), np.int64)
        for _, statuses in blocks(self._tables.cells["status"], observers, slots):
            counts += (forbidden >> statuses & 1).sum(0)
        return counts

    def _settled_listings(self, observers: Ints, subjects: Ints) -> tuple[Ints, Ints]:
        """Return the status of each settled subject, and how many observers list it."""
        status = np.full(len(subjects), LISTED_ALIVE, np.int8)
        listing = np.full(len(subjects), np.count_nonzero(self._members["has_roster"][observers]))
        if len(gone := where(self._peers["life"][subjects] == STOPPED)):
            settled = self._settled[subjects[gone]]
            boots = np.sort(self._members["boot"][observers])
            status[gone] = settled["status"]
            listing[gone] = boots.searchsorted(settled["last_boot"], "right")
        return status, listing


def blocks(values: Ints, observers: Ints, slots: Ints) -> Iterator[tuple[Ints, Ints]]:
    """Yield a few observers at a time, with their values for these slots."""
    step = max(BLOCK_CELLS // max(len(slots), 1), 1)
    for first in range(0, len(observers) if len(slots) else 0, step):
        rows = observers[first : first + step]
        yield rows, values[rows[:, None], slots]

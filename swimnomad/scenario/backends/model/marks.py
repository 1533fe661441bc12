"""The observers of the model's episodes, with a row for each episode and a byte for each node."""

import numpy as np

from swimnomad.scenario.backends.model.nodes import NodeArrays
from swimnomad.scenario.backends.model.reports import with_rows
from swimnomad.sim.model.arrays import Ints, Mask
from swimnomad.sim.model.log import StatusChanges

UNMARKED, MARKED, LISTING = range(3)
"""An observer's part in an episode. `MARKED` means that it no longer counts as listing the node."""
NO_EPISODE = 0
"""The row of a node without an episode in progress. It stays empty."""


class MarkTable:
    """The rows of all `ArrayMarks`, and the means to update many of them at once."""

    def __init__(self, nodes: NodeArrays) -> None:
        self.nodes = nodes
        self.open_rows = np.zeros((2, nodes.capacity), np.int32)
        """The row of each node's episode in progress: first not across a partition, then across."""
        self.parts = np.zeros((1, nodes.capacity), np.uint8)
        self.counts = np.zeros(1, int)
        self.listing = np.zeros(1, int)
        self.free_rows: list[int] = []
        self._used = 1

    def take_row(self) -> int:
        """Return an empty row."""
        if self.free_rows:
            row = self.free_rows.pop()
            self.parts[row] = self.counts[row] = self.listing[row] = 0
            return row
        self._used += 1
        self.parts = with_rows(self.parts, self._used)
        self.counts = with_rows(self.counts, self._used)
        self.listing = with_rows(self.listing, self._used)
        return self._used - 1

    def has_marked(self, rows: Ints, observers: Ints) -> Mask:
        """Like `Marks.has_marked`, for pairs of a row and an observer."""
        has_marked: Mask = self.parts[rows, observers] != UNMARKED
        return has_marked

    def may_end(self, unmarks: StatusChanges) -> Mask:
        """Return the changes from `failed` whose episode would have no observer left after all."""
        may_end = np.zeros(len(unmarks.times), np.bool_)
        for open_rows in self.open_rows:
            rows = open_rows[unmarks.subjects]
            is_listing = self.parts[rows, unmarks.observers] == LISTING
            counts = np.bincount(rows[is_listing], minlength=self._used)
            may_end |= is_listing & (counts[rows] >= self.listing[rows])
        return may_end

    def mark(self, rows: Ints, observers: Ints) -> None:
        """Add distinct new observers to episodes."""
        self.parts[rows, observers] = LISTING
        np.add.at(self.counts, rows, 1)
        np.add.at(self.listing, rows, 1)

    def unmark(self, unmarks: StatusChanges) -> None:
        """Apply changes from `failed`, of distinct pairs, that end no episode."""
        for open_rows in self.open_rows if len(unmarks.times) else ():
            rows = open_rows[unmarks.subjects]
            is_listing = self.parts[rows, unmarks.observers] == LISTING
            self.parts[rows[is_listing], unmarks.observers[is_listing]] = MARKED
            np.subtract.at(self.listing, rows[is_listing], 1)


class ArrayMarks:
    """Implements `Marks`."""

    def __init__(self, table: MarkTable, subject: int, across_partition: bool) -> None:
        self._table, self._key = table, (int(across_partition), subject)
        self._row = table.take_row()

    def __del__(self) -> None:
        # A closed episode may continue for as long as the facts refer to it.
        self._table.free_rows.append(self._row)

    @property
    def count(self) -> int:
        return int(self._table.counts[self._row])

    @property
    def listing(self) -> int:
        return int(self._table.listing[self._row])

    def has_marked(self, observer: str) -> bool:
        return self._part(observer) != UNMARKED

    def is_listing(self, observer: str) -> bool:
        return self._part(observer) == LISTING

    def set_listing(self, observer: str, is_listing: bool) -> None:
        table, row, before = self._table, self._row, self._part(observer)
        if is_listing != (before == LISTING):
            table.parts[row, table.nodes.number_of(observer)] = LISTING if is_listing else MARKED
            table.counts[row] += before == UNMARKED
            table.listing[row] += 1 if is_listing else -1

    def set_open(self, is_open: bool) -> None:
        self._table.open_rows[self._key] = self._row if is_open else NO_EPISODE

    def _part(self, observer: str) -> int:
        part: int = self._table.parts.item(self._row, self._table.nodes.number_of(observer))
        return part

"""The rows of the model's log, as columns."""

from collections.abc import Iterator
from typing import NamedTuple

import numpy as np

from swimnomad.sim.model.arrays import Ints, Mask, Records, Times, where


def rows_of(rows: Records, mask: Mask) -> Records:
    """Return the rows for which a mask is true."""
    if mask.all():
        return rows
    # Opaque items are copied many times faster than structs.
    chosen: Records = rows.view(f"V{rows.itemsize}")[mask].view(rows.dtype)
    return chosen


class StatusChanges(NamedTuple):
    """Changes of the statuses with which observers list subjects, in order of time."""

    times: Times
    observers: Ints
    subjects: Ints
    before: Ints
    after: Ints
    incarnations: Ints

    @classmethod
    def of(cls, rows: Records) -> StatusChanges:
        """Return the columns of some `STATUS_CHANGED` rows."""
        names = "time", "observer", "subject", "before", "after", "value"
        return cls(*(np.ascontiguousarray(rows[name]) for name in names))

    def select(self, mask: Mask) -> StatusChanges:
        """Return the changes for which a mask is true."""
        return self if mask.all() else self._at(where(mask))

    def by_subject(self) -> Iterator[tuple[int, StatusChanges]]:
        """Yield each subject with its changes."""
        ordered = self._at(self.subjects.argsort(kind="stable"))
        subjects, starts = np.unique(ordered.subjects, return_index=True)
        ends = [*starts[1:].tolist(), len(self.times)]
        for subject, start, end in zip(subjects.tolist(), starts.tolist(), ends, strict=False):
            yield subject, ordered._at(slice(start, end))

    def _at(self, rows: Ints | slice) -> StatusChanges:
        return StatusChanges._make([column[rows] for column in self])

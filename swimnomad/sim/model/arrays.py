"""The model's array types and a columnar event queue."""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import NDArray

Ints = NDArray[np.signedinteger[Any]]
Mask = NDArray[np.bool_]
Times = NDArray[np.floating[Any]]
"""Seconds since the start of the run; infinity means never."""
Columns = tuple[NDArray[Any], ...]
"""Parallel arrays with one event per index."""
BATCH = 16_384
"""Events per batch, chosen so that the arrays fit in the CPU cache."""


def where(mask: Mask) -> Ints:
    """Return the indices at which a one-dimensional mask is true."""
    return mask.nonzero()[0]


def select(mask: Mask, *columns: NDArray[Any]) -> Columns:
    """Return the events for which `mask` is true."""
    if np.count_nonzero(mask) == len(mask):
        return columns
    # Indexing is several times faster than a mask that defeats branch prediction.
    chosen = where(mask)
    return tuple([one.take(chosen) for one in columns])


def remainder(values: Ints, divisor: int) -> Ints:
    """Return `values % divisor`, several times faster than numpy's own operator."""
    return values - values // divisor * divisor


def sums_within(groups: Ints, values: Ints) -> Ints:
    """Return the cumulative sums of `values` within each group; `groups` must be sorted."""
    sums = np.cumsum(values)
    within: Ints = sums - (sums - values)[np.searchsorted(groups, groups)]
    return within


class EventQueue:
    """A queue of events that are added and removed in batches; the first column is the time."""

    def __init__(self) -> None:
        self._batches: list[Columns] = []

    def add(self, times: Times, *columns: NDArray[Any]) -> None:
        """Add events without copying the arrays, dropping those whose time is infinite."""
        batch = select(times < np.inf, times, *columns)
        if len(batch[0]):
            self._batches.append(batch)

    def take(self, end: float = np.inf) -> Columns:
        """Remove and return the events before `end`, unsorted, or `()` if there are none."""
        if not self._batches:
            return ()
        columns = tuple(map(np.concatenate, zip(*self._batches, strict=True)))
        is_due = columns[0] < end
        due = select(is_due, *columns)
        self._batches = [select(~is_due, *columns)] if len(due[0]) < len(is_due) else []
        return due if len(due[0]) else ()

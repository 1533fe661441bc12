"""The array types of the model, and a queue of events in columns."""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import NDArray

Ints = NDArray[np.signedinteger[Any]]
Mask = NDArray[np.bool_]
Times = NDArray[np.floating[Any]]
"""Seconds since the run began; infinity for what never happens."""
Columns = tuple[NDArray[Any], ...]
"""Arrays of one length, with an event at each index."""
BATCH = 16_384
"""Events that are handled at once, so that their arrays stay in the processor's cache."""


def where(mask: Mask) -> Ints:
    """The indices at which a mask of one dimension is true."""
    return mask.nonzero()[0]


def select(mask: Mask, *columns: NDArray[Any]) -> Columns:
    """The events for which `mask` is true."""
    if np.count_nonzero(mask) == len(mask):
        return columns
    # Indices are several times faster than a mask whose pattern the processor cannot predict.
    chosen = where(mask)
    return tuple([one.take(chosen) for one in columns])


def remainder(values: Ints, divisor: int) -> Ints:
    """`values % divisor`, which numpy computes several times slower than the quotient."""
    return values - values // divisor * divisor


def sums_within(groups: Ints, values: Ints) -> Ints:
    """Running sums of `values` that start again with each group; `groups` is sorted."""
    sums = np.cumsum(values)
    within: Ints = sums - (sums - values)[np.searchsorted(groups, groups)]
    return within


class EventQueue:
    """Events that are added and taken in batches. The first column is their time."""

    def __init__(self) -> None:
        self._batches: list[Columns] = []

    def add(self, times: Times, *columns: NDArray[Any]) -> None:
        """Add events; those that never happen are dropped. The arrays are not copied."""
        batch = select(times < np.inf, times, *columns)
        if len(batch[0]):
            self._batches.append(batch)

    def take(self, end: float = np.inf) -> Columns:
        """Remove the events before `end` and return them unsorted; no columns if there are none."""
        if not self._batches:
            return ()
        columns = tuple(map(np.concatenate, zip(*self._batches, strict=True)))
        is_due = columns[0] < end
        due = select(is_due, *columns)
        self._batches = [select(~is_due, *columns)] if len(due[0]) < len(is_due) else []
        return due if len(due[0]) else ()

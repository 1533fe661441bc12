"""Groups changes into one write to the disk.

A synchronisation takes as long for one change as for a thousand. So all changes that are in the
stream of effects when a write begins are written together. Effects between them happen afterwards:
later than they could, but never too early. The contents of a snapshot are written separately.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from swimnomad.protocol.raft.effects import (
    Change,
    Effect,
    PersistCompaction,
    PersistEntries,
    PersistSnapshot,
    PersistTerm,
    PersistTruncation,
    Restore,
)

CHANGES: Final = (PersistTerm, PersistEntries, PersistTruncation, PersistCompaction)
"""The classes of `Change`."""
WRITE_ENTRIES_MAX: Final = 4096
WRITE_BYTES_MAX: Final = 16 * 1024 * 1024
"""Limits of one write; a single `Persist…` may exceed them."""


def take_changes(first: Change, queue: deque[Effect]) -> list[Change]:
    """Take the changes out of `queue` that are written together with `first`, which came before.

    The effects that stay in the queue happen when all of these are durable.
    """
    changes: list[Change] = [first]
    entries, size = _weight(first)
    between: list[Effect] = []
    while queue and entries < WRITE_ENTRIES_MAX and size < WRITE_BYTES_MAX:
        effect = queue.popleft()
        if isinstance(effect, PersistSnapshot | Restore):
            queue.appendleft(effect)
            break
        if isinstance(effect, CHANGES):
            changes.append(effect)
            more, bytes_more = _weight(effect)
            entries, size = entries + more, size + bytes_more
        else:
            between.append(effect)
    queue.extendleft(reversed(between))
    return changes


def _weight(change: Change) -> tuple[int, int]:
    """Entries of a change, and bytes of their data."""
    if isinstance(change, PersistEntries):
        return len(change.entries), sum(len(entry.data) for entry in change.entries)
    return 0, 0

"""Batches storage changes into a single disk write (group commit).

An fsync takes as long for one change as for a thousand, so all changes queued when a write starts
are written together. The effects between them run afterwards, which is later than necessary but
never too early. Snapshot data is written separately.
"""

from collections import deque
from typing import Final

from swimnomad.protocol.raft.effects import (
    Change,
    Effect,
    PersistCompaction,
    PersistEntries,
    PersistSnapshot,
    PersistStanding,
    PersistTerm,
    PersistTruncation,
    Restore,
)

CHANGES: Final = (
    PersistTerm,
    PersistStanding,
    PersistEntries,
    PersistTruncation,
    PersistCompaction,
)
"""The members of the `Change` union, for use with `isinstance`."""
WRITE_ENTRIES_MAX: Final = 4096
WRITE_BYTES_MAX: Final = 16 * 1024 * 1024
"""Maximum bytes per batched write. A single `Persist*` effect may exceed it."""


def take_changes(first: Change, queue: deque[Effect]) -> list[Change]:
    """Remove and return the changes in `queue` that can be written together with `first`.

    The effects left in the queue run once the whole batch is durable.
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
    """Return the number of entries in a change and their total size in bytes."""
    if isinstance(change, PersistEntries):
        return len(change.entries), sum(len(entry.data) for entry in change.entries)
    return 0, 0

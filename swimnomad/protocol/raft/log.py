"""The replicated log, its entries, and the metadata of the snapshots that replace them.

Changes are visible immediately. The core makes them durable by emitting a matching `Persist*`
effect for each, in the same order.
"""

import enum
from collections.abc import Sequence

from swimnomad.base.values import Value
from swimnomad.protocol.raft.servers import Configuration

INDEX_MAX = 2**62
"""Maximum index and term accepted from peers, far beyond what a real cluster reaches."""

ENTRY_OVERHEAD_BYTES = 64
"""Per-entry overhead in bytes, counted towards the size limit of a message."""


class EntryKind(enum.IntEnum):
    """The type of a log entry. The values match the wire format; 2 and 3 are obsolete."""

    COMMAND = 0
    """A command for the state machine."""
    NOOP = 1
    """The first entry of each term. Committing it commits all earlier entries."""
    BARRIER = 4
    """An empty entry used to wait until all earlier entries are applied."""
    CONFIGURATION = 5
    RESTORE = 83
    """A chunk of a state being restored. Not part of hashicorp/raft."""


class LogEntry(Value, frozen=True, gc=False):
    """A log entry. Configuration entries have `configuration` set and empty `data`."""

    index: int
    term: int
    kind: EntryKind = EntryKind.COMMAND
    data: bytes = b""
    configuration: Configuration | None = None


class MemoryLog:
    """The log as the core sees it. Indexes are consecutive and start at 1.

    Args:
        entries: The initial entries, with consecutive indexes.
        base: The index before the first entry. Defaults to what `entries` implies, or 0.
    """

    __slots__ = ("_base", "_entries")

    def __init__(self, entries: Sequence[LogEntry] = (), base: int | None = None) -> None:
        if base is None:
            base = entries[0].index - 1 if entries else 0
        self._base = base
        self._entries = list(entries)

    @property
    def first_index(self) -> int:
        """Index of the oldest entry, or `last_index` + 1 if the log is empty."""
        return self._base + 1

    @property
    def last_index(self) -> int:
        """Index of the newest entry. For an empty log, the last compacted index or 0."""
        return self._base + len(self._entries)

    def term_at(self, index: int) -> int | None:
        """Return the term of an entry, or None if it is not in the log."""
        place = index - self._base - 1
        return self._entries[place].term if 0 <= place < len(self._entries) else None

    def entries(
        self, first: int, count_max: int, bytes_max: int | None = None
    ) -> Sequence[LogEntry]:
        """Return one or more entries within the limits, starting at the existing index `first`.

        Each entry counts as its data plus `ENTRY_OVERHEAD_BYTES` towards `bytes_max`.
        """
        place = first - self._base - 1
        assert 0 <= place < len(self._entries), f"no entry {first}"
        found = self._entries[place : place + count_max]
        if bytes_max is not None:
            for number, entry in enumerate(found):
                bytes_max -= len(entry.data) + ENTRY_OVERHEAD_BYTES
                if bytes_max < 0:
                    return found[: max(number, 1)]
        return found

    def append(self, entries: Sequence[LogEntry]) -> None:
        """Append entries. The first must have index `last_index` + 1."""
        assert not entries or entries[0].index == self.last_index + 1
        self._entries += entries

    def truncate(self, first: int) -> None:
        """Delete the entries from index `first` onwards."""
        del self._entries[max(first - self._base - 1, 0) :]

    def compact(self, last: int) -> None:
        """Delete the entries up to index `last`. If none remain, the next index is `last` + 1."""
        if last > self._base:
            del self._entries[: last - self._base]
            self._base = last


class Snapshot(Value, frozen=True):
    """Metadata of a snapshot, whose data is handled by the state machine and the driver.

    `last_index` and `last_term` identify the last entry included. `configuration` is the one in
    effect at that entry, and `configuration_index` is its log index. `size` is the length of the
    data in bytes, or 0 if not yet known.
    """

    last_index: int
    last_term: int
    configuration: Configuration
    configuration_index: int
    size: int = 0

"""Tracks the latest and the committed cluster configurations in the log.

A configuration takes effect as soon as it is appended, committed or not (Ongaro 2014, §4.1), since
committing it requires the new majority. If its entry is truncated, the previous configuration
applies again. A follower learns of commits late, so it may hold several uncommitted configurations.
"""

from collections.abc import Iterable

from swimnomad.protocol.raft.log import EntryKind, LogEntry, MemoryLog, Snapshot
from swimnomad.protocol.raft.servers import Configuration, Server, ServerAddress, ServerId

_SCAN_ENTRIES = 512
"""Batch size for scanning the log at startup."""


class Configurations:
    """The latest committed configuration and any uncommitted ones.

    Attributes:
        latest: The configuration in effect.
        latest_index: Its log index, or 0 if there is none.
        voters: Its voters.
        quorum: The number of voters that form a majority.
        is_voter: Whether the local server is a voter.
        may_campaign: Whether the local server is a voter or its removal is not yet committed.
    """

    __slots__ = (
        "_history",
        "_own",
        "is_voter",
        "latest",
        "latest_index",
        "may_campaign",
        "quorum",
        "voters",
    )

    latest: Configuration
    latest_index: int
    voters: tuple[Server, ...]
    quorum: int
    is_voter: bool
    may_campaign: bool

    def __init__(self, own: ServerId) -> None:
        self._own = own
        # Ascending; the first is the newest that is known to be committed.
        self._history: list[tuple[int, Configuration]] = [(0, Configuration())]
        self._refresh()

    def _refresh(self) -> None:
        self.latest_index, self.latest = self._history[-1]
        self.voters = self.latest.voters
        self.quorum = self.latest.quorum
        self.is_voter = self.latest.is_voter(self._own)
        # A removed server may hold the only copy of its own removal entry. Unless it can become
        # leader, no server could commit that entry (Ongaro 2014, §4.2.2).
        self.may_campaign = any(known.is_voter(self._own) for _, known in self._history)

    def reset(self, snapshot: Snapshot) -> None:
        """Reset the history to the configuration in a snapshot."""
        self._history = [(snapshot.configuration_index, snapshot.configuration)]
        self._refresh()

    def scan(self, log: MemoryLog, after: int) -> None:
        """Load the configurations that appear in the log after index `after`."""
        first = max(log.first_index, after + 1)
        while first <= log.last_index:
            entries = log.entries(first, _SCAN_ENTRIES)
            self.note(entries)
            first += len(entries)

    def note(self, entries: Iterable[LogEntry]) -> bool:
        """Record any configurations among newly appended entries; return whether there were any."""
        found = False
        for entry in entries:
            if entry.kind is EntryKind.CONFIGURATION and entry.configuration is not None:
                self._history.append((entry.index, entry.configuration))
                found = True
        if found:
            self._refresh()
        return found

    def truncate(self, first: int) -> bool:
        """Drop configurations at index `first` or later, and return whether there were any."""
        before = len(self._history)
        while len(self._history) > 1 and self._history[-1][0] >= first:
            self._history.pop()
        if len(self._history) == before:
            return False
        self._refresh()
        return True

    def commit(self, index: int) -> list[tuple[int, Configuration]]:
        """Return the configurations that become committed when the commit index reaches `index`."""
        if len(self._history) < 2 or self._history[1][0] > index:
            return []
        committed: list[tuple[int, Configuration]] = []
        while len(self._history) > 1 and self._history[1][0] <= index:
            del self._history[0]
            committed.append(self._history[0])
        self._refresh()
        return committed

    def at(self, index: int) -> tuple[int, Configuration]:
        """Return the log index and value of the configuration in effect at a committed `index`."""
        return max(
            (item for item in self._history if item[0] <= index),
            key=lambda item: item[0],
            default=self._history[0],
        )

    @property
    def is_changing(self) -> bool:
        """Whether the latest configuration is still uncommitted."""
        return len(self._history) > 1

    def knows(self, address: ServerAddress) -> bool:
        """Return whether the address is in the committed configuration or a later one."""
        return any(known.by_address(address) is not None for _, known in self._history)

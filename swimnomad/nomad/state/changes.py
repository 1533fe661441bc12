"""A per-server, in-memory buffer of recent state changes, for the event stream."""

from collections import deque
from typing import Final, NamedTuple

from swimnomad.nomad.api.fields import ApiRecord

ENTRIES_KEPT: Final = 100
"""Nomad's default `event_buffer_size`."""


class StateChange(NamedTuple):
    """The records that one log entry wrote or deleted, and Nomad's event type for the change."""

    at: int
    type: str
    records: tuple[ApiRecord, ...]


class RecentChanges:
    """The most recent state changes.

    Attributes:
        dropped_until: Changes up to this index are no longer available.
    """

    def __init__(self) -> None:
        self._changes: deque[StateChange] = deque()
        self.dropped_until = 0

    def add(self, index: int, event_type: str, *records: ApiRecord | None) -> None:
        """Record the changes made by a log entry, skipping records that are None.

        An empty `event_type` marks a change for which Nomad emits no event.
        """
        if event_type and (found := tuple(one for one in records if one is not None)):
            self._changes.append(StateChange(index, event_type, found))
            if len(self._changes) > ENTRIES_KEPT:
                self.dropped_until = self._changes.popleft().at

    def reset(self, index: int) -> None:
        """Clear the buffer after the state was restored from a snapshot at `index`."""
        self._changes.clear()
        self.dropped_until = index

    def after(self, index: int) -> list[StateChange]:
        """Return the buffered changes after `index`, in order."""
        return [change for change in self._changes if change.at > index]

"""The latest changes of the state, for the event stream. Each server keeps its own, in memory."""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

from swimnomad.nomad.api.fields import ApiRecord

ENTRIES_KEPT: Final = 100
"""Nomad's default `event_buffer_size`."""


class StateChange(NamedTuple):
    """The records that one log entry wrote or deleted, and Nomad's name for that kind of event."""

    at: int
    type: str
    records: tuple[ApiRecord, ...]


class RecentChanges:
    """The changes of the last log entries that had any.

    Attributes:
        dropped_until: Changes up to this index are gone.
    """

    def __init__(self) -> None:
        self._changes: deque[StateChange] = deque()
        self.dropped_until = 0

    def add(self, index: int, event_type: str, *records: ApiRecord | None) -> None:
        """Note what an entry did; None stands for a record that was not there.

        Without an `event_type` it is a change that Nomad does not announce.
        """
        if event_type and (found := tuple(one for one in records if one is not None)):
            self._changes.append(StateChange(index, event_type, found))
            if len(self._changes) > ENTRIES_KEPT:
                self.dropped_until = self._changes.popleft().at

    def reset(self, index: int) -> None:
        """The state was replaced by one as of `index`."""
        self._changes.clear()
        self.dropped_until = index

    def after(self, index: int) -> list[StateChange]:
        """Those that are kept of later entries, in order."""
        return [change for change in self._changes if change.at > index]

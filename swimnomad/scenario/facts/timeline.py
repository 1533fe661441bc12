"""The history of a run's facts, from which a check can start in the past.

The topics log each edit of their tables, and the checker logs each input of the running checks. To
start a check late, the tables are rewound in place, the check starts as it would have then, and the
edits are applied again. Only the new check gets the inputs, and no node takes part.

Copying the lists at each step would take quadratic memory, and miss the statuses in between. If a
check needs more than this log, the simulator repeats the run. Real agents are asked from then on,
or refuse the check.
"""

from collections.abc import Iterator, MutableMapping
from dataclasses import dataclass
from typing import Any

from swimnomad.base.values import Value


@dataclass(slots=True)
class _Edit:
    table: MutableMapping[str, Any]
    key: str
    other: object
    """The value that the table does not have at the moment; None for a missing key."""

    def swap(self) -> None:
        value, self.other = self.other, self.table.get(self.key)
        if value is None:
            self.table.pop(self.key, None)
        else:
            self.table[self.key] = value


class _Appended(Value, frozen=True):
    items: list[Any]
    item: object


class Timeline:
    """A log of edits and of the inputs of checks, which stays empty unless it `is_kept`."""

    def __init__(self) -> None:
        self.is_kept = False
        self.entries: list[object] = []

    def put[V](self, table: MutableMapping[str, V], key: str, value: V | None) -> None:
        """Set an item of a table, or remove it with None, so that `rewind` can undo it."""
        if self.is_kept:
            self.entries.append(_Edit(table, key, table.get(key)))
        if value is None:
            table.pop(key, None)
        else:
            table[key] = value

    def append[V](self, items: list[V], item: V) -> None:
        """Add an item to a list, so that `rewind` can undo it."""
        self.add(_Appended(items, item))
        items.append(item)

    def add(self, entry: object) -> None:
        """Log an entry that `forward` should yield."""
        if self.is_kept:
            self.entries.append(entry)

    def rewind(self, position: int) -> None:
        """Undo the edits from a position on. Exhaust `forward` before anything else runs."""
        for entry in reversed(self.entries[position:]):
            if type(entry) is _Edit:
                entry.swap()
            elif type(entry) is _Appended:
                entry.items.pop()

    def forward(self, position: int) -> Iterator[object]:
        """Apply the edits again, and yield the other entries in their places."""
        for entry in self.entries[position:]:
            if type(entry) is _Edit:
                entry.swap()
            elif type(entry) is _Appended:
                entry.items.append(entry.item)
            else:
                yield entry

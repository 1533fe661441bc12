"""The history of a run's facts, from which a check can start in the past.

`Facts` logs each change of its tables, and each notification that running checks got. To start a
check late, the tables are rewound in place, the check starts as it would have then, and the changes
are applied again. Only the new check is notified, and no node takes part.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, MutableMapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple, TypeVar

from swimnomad.base.names import Value
from swimnomad.protocol.cluster_views import Seen
from swimnomad.scenario.facts.detection import Outage
from swimnomad.scenario.facts.pair_watch import PairWatch

V = TypeVar("V")
Topic = Literal["nodes", "views", "server-views", "raft", "health", "news", "errors"]
"""A part of the facts. `nodes` stands for processes, steps and faults, which all checks read."""


class Report(Value, frozen=True):
    """A change in a subject's status in an observer's member list."""

    time: float
    observer: str
    subject: str
    seen: Seen


class Subscriptions(NamedTuple):
    """What one check has registered with the facts."""

    watches: Sequence[PairWatch] = ()
    listeners: Sequence[Callable[[Report], None]] = ()
    followers: Sequence[Callable[[Outage], None]] = ()


class ViewReported(Value, frozen=True):
    """A member list has changed."""

    report: Report
    before: Seen


class LivesChanging(Value, frozen=True):
    """The processes of these nodes are about to change."""

    names: Collection[str]


class LivesChanged(Value, frozen=True):
    """The processes of these nodes have changed."""

    time: float
    names: Collection[str]


class RulesChanged(Value, frozen=True):
    """A step has chosen its nodes, or a peer has learned a node's new address."""

    time: float
    is_step: bool

    def recount(self, watches: Sequence[PairWatch]) -> None:
        """Update the watches that this affects."""
        for watch in watches:
            if watch.follows_steps or not self.is_step:
                watch.recount(self.time)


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
    times: list[float]
    time: float


class Timeline:
    """A log of changes and notifications, which stays empty unless it `is_kept`."""

    def __init__(self) -> None:
        self.is_kept = False
        self.entries: list[object] = []

    def put(self, table: MutableMapping[str, V], key: str, value: V | None) -> None:
        """Set an item of a table, or remove it with None, so that `rewind` can undo it."""
        if self.is_kept:
            self.entries.append(_Edit(table, key, table.get(key)))
        if value is None:
            table.pop(key, None)
        else:
            table[key] = value

    def append(self, times: list[float], time: float) -> None:
        """Add a time to a list, so that `rewind` can undo it."""
        self.add(_Appended(times, time))
        times.append(time)

    def add(self, entry: object) -> None:
        """Log a notification, or any other entry that `forward` should yield."""
        if self.is_kept:
            self.entries.append(entry)

    def rewind(self, position: int) -> None:
        """Undo the changes from a position on. Exhaust `forward` before anything else runs."""
        for entry in reversed(self.entries[position:]):
            if type(entry) is _Edit:
                entry.swap()
            elif type(entry) is _Appended:
                entry.times.pop()

    def forward(
        self, position: int, subscriptions: Callable[[], Subscriptions]
    ) -> Iterator[object]:
        """Apply the changes again, notify one check, and yield the entries of other types."""
        counted: list[tuple[int, int]] = []
        check = subscriptions()
        for entry in self.entries[position:]:
            if type(entry) is _Edit:
                entry.swap()
            elif type(entry) is ViewReported:
                report, before = entry.report, entry.before
                for watch in check.watches:
                    watch.observe(report.time, report.observer, report.subject, before, report.seen)
                for listener in check.listeners:
                    listener(report)
            elif type(entry) is _Appended:
                entry.times.append(entry.time)
            elif type(entry) is LivesChanging:
                counted = [watch.count_pairs_of(entry.names) for watch in check.watches]
            elif type(entry) is LivesChanged:
                for watch, pairs in zip(check.watches, counted, strict=True):
                    watch.add_pairs(entry.time, watch.count_pairs_of(entry.names), pairs)
            elif type(entry) is RulesChanged:
                entry.recount(check.watches)
            elif type(entry) is Outage:
                for follow in check.followers:
                    follow(entry)
            else:
                yield entry
                check = subscriptions()  # The entry may have started or ended the check.

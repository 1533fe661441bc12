"""Groups of log events: by writer, by time, and by period without a leader."""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import NamedTuple, Protocol

from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.model import LogEvent


class _HasTime(Protocol):
    time: float


BY_TIME = attrgetter("time")


def grouped[T, Key](items: Iterable[T], key: Callable[[T], Key]) -> dict[Key, list[T]]:
    """Return the items for each key, in their order. A missing key gives an empty list."""
    groups: dict[Key, list[T]] = defaultdict(list)
    for item in items:
        groups[key(item)].append(item)
    return groups


def by_writer(events: Iterable[LogEvent]) -> dict[str, list[LogEvent]]:
    """Return the events of each writer."""
    return grouped(events, lambda event: event.writer)


def between[Timed: _HasTime](items: Sequence[Timed], start: float, end: float) -> Sequence[Timed]:
    """Return the part of sorted events or symptoms that lies in a period."""
    return items[bisect_left(items, start, key=BY_TIME) : bisect_right(items, end, key=BY_TIME)]


def bursts[Timed: _HasTime](items: Iterable[Timed], gap: float) -> list[list[Timed]]:
    """Split items that are sorted by time wherever more than `gap` seconds pass."""
    groups: list[list[Timed]] = []
    for item in items:
        if groups and item.time - groups[-1][-1].time <= gap:
            groups[-1].append(item)
        else:
            groups.append([item])
    return groups


def last_time(events: Iterable[LogEvent]) -> float:
    """Return the time of the last line, given that an event may stand for many."""
    return max(event.time + event.duration for event in events)


def has_id(event: LogEvent, *ids: str) -> bool:
    """Return whether the message, or the error that it quotes, is one of these catalog entries."""
    return any(entry is not None and entry.id in ids for entry in (event.entry, event.error))


@dataclass
class Exchange:
    """A line that shows a node in contact with `peer`, so that it was neither down nor cut off."""

    time: float
    peer: str
    event: LogEvent


class Leaderless(NamedTuple):
    """A period in which the writers of `events` had no leader."""

    events: Sequence[LogEvent]
    elected: LogEvent | None
    """The line that ends it. Nomad's followers log none."""
    former: str
    """The leader before it, if known."""
    is_local: bool
    """Whether the rest of the cluster had a leader."""
    is_ongoing: bool
    """Whether it lasts until the logs end."""

    @property
    def start(self) -> float:
        """The time of its first line."""
        return self.events[0].time

    @property
    def end(self) -> float:
        """The time of the election, or else of its last line."""
        return (self.elected or self.events[-1]).time

    @property
    def duration(self) -> float:
        """Its length in seconds."""
        return self.end - self.start

    @property
    def writers(self) -> list[str]:
        """The nodes that logged it."""
        return list(by_writer(self.events))

    def having(self, *kinds: MessageKind) -> list[LogEvent]:
        """Return its lines of these kinds."""
        return [event for event in self.events if event.kind in kinds]

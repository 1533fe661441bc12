"""Gathers events into batches, as a Serf agent does.

A member that fails and returns within a moment then causes no event, and a restart of many members
causes a few. The first event of a batch starts a period, each further one a shorter time of quiet.
When either is over, the batch is sent. Events that no gatherer takes are sent at once.

Members: the latest event of each counts, unless it is the one that was sent last; those of one kind
go together. User events: only the newest of each name, if the sender allows it. The time is passed
in (seconds, monotonic).

Source: serf v0.9.5, serf/coalesce.go, coalesce_member.go, coalesce_user.go.
"""

from __future__ import annotations

import math
from abc import ABC, abstractmethod
from typing import Final

from swimnomad.base.names import Value
from swimnomad.protocol.serf.events import (
    Member,
    MemberEvent,
    MemberUpdated,
    QueryReceived,
    UserEventReceived,
)
from swimnomad.protocol.swim.effects import Event

PERIOD: Final = 3.0
"""Seconds that a batch lasts at most; this and the next are those of `serf agent`."""
QUIET: Final = 1.0
"""Seconds without an event that end it earlier."""


class MemberBatch(Value, frozen=True):
    """The same has happened to these members."""

    kind: type[MemberEvent]
    members: tuple[Member, ...]


Gathered = MemberBatch | UserEventReceived
StreamEvent = Gathered | QueryReceived
"""Everything that event streams contain."""


class Gatherer(ABC):
    """Keeps events until their batch is over."""

    def __init__(self, period: float = PERIOD, quiet: float = QUIET) -> None:
        self._period, self._quiet = period, quiet
        self._ends = self._quiet_ends = math.inf

    @property
    def deadline(self) -> float:
        """When to `flush`; infinity for never."""
        return min(self._ends, self._quiet_ends)

    def take(self, event: Event, now: float) -> bool:
        """Keep an event for later; False if it is none of those gathered here."""
        if not self._keep(event):
            return False
        self._ends = min(self._ends, now + self._period)
        self._quiet_ends = now + self._quiet
        return True

    def flush(self) -> list[Gathered]:
        """End the batch and return its events."""
        self._ends = self._quiet_ends = math.inf
        return self._drain()

    @abstractmethod
    def _keep(self, event: Event) -> bool: ...

    @abstractmethod
    def _drain(self) -> list[Gathered]: ...


class MemberGatherer(Gatherer):
    """Gathers what happens to members."""

    def __init__(self, period: float = PERIOD, quiet: float = QUIET) -> None:
        super().__init__(period, quiet)
        self._latest: dict[str, MemberEvent] = {}
        self._told: dict[str, type[MemberEvent]] = {}

    def _keep(self, event: Event) -> bool:
        if not isinstance(event, MemberEvent):
            return False
        self._latest[event.member.name] = event
        return True

    def _drain(self) -> list[Gathered]:
        batches: dict[type[MemberEvent], list[Member]] = {}
        for name, event in self._latest.items():
            kind = type(event)
            if kind is not self._told.get(name) or kind is MemberUpdated:
                self._told[name] = kind
                batches.setdefault(kind, []).append(event.member)
        self._latest.clear()
        return [MemberBatch(kind, tuple(members)) for kind, members in batches.items()]


class UserEventGatherer(Gatherer):
    """Gathers user events whose senders allow it."""

    def __init__(self, period: float = PERIOD, quiet: float = QUIET) -> None:
        super().__init__(period, quiet)
        self._newest: dict[str, list[UserEventReceived]] = {}

    def _keep(self, event: Event) -> bool:
        if not isinstance(event, UserEventReceived) or not event.coalesce:
            return False
        kept = self._newest.get(event.name)
        if kept is None or event.ltime > kept[0].ltime:
            self._newest[event.name] = [event]
        elif event.ltime == kept[0].ltime:  # Sent at the same time by different members.
            kept.append(event)
        return True

    def _drain(self) -> list[Gathered]:
        found = [event for events in self._newest.values() for event in events]
        self._newest.clear()
        return list(found)


class Batches:
    """The events of one stream, some of them gathered first."""

    def __init__(self, *gatherers: Gatherer) -> None:
        """Without gatherers every event is returned at once."""
        self._gatherers = gatherers

    @property
    def deadline(self) -> float:
        """When to call `receive` even if nothing happens; infinity for never."""
        return min((one.deadline for one in self._gatherers), default=math.inf)

    def receive(self, event: Event | None, now: float) -> list[StreamEvent]:
        """Take an event, if there is one; return those to send now."""
        told: list[StreamEvent] = []
        for gatherer in self._gatherers:
            if gatherer.deadline <= now:
                told += gatherer.flush()
        if event is None or any(gatherer.take(event, now) for gatherer in self._gatherers):
            return told
        if isinstance(event, MemberEvent):
            told.append(MemberBatch(type(event), (event.member,)))
        elif isinstance(event, UserEventReceived | QueryReceived):
            told.append(event)
        return told

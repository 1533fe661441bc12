"""Event coalescing, as done by Serf agents.

Coalescing hides a member that fails and returns quickly, and turns a mass restart into a few
events. A batch is flushed a fixed period after its first event, or earlier after a quiet interval
with no events. Events that cannot be coalesced are sent immediately.

For member events, the latest one per member is kept unless it repeats the last one sent, and events
of the same kind are grouped. For user events that allow coalescing, only the newest of each name is
kept. Callers pass in the monotonic time in seconds.

Source: serf v0.9.5, serf/coalesce.go, coalesce_member.go, coalesce_user.go.
"""

import math
from abc import ABC, abstractmethod
from typing import Final

from swimnomad.base.values import Value
from swimnomad.protocol.serf.events import (
    Member,
    MemberEvent,
    MemberUpdated,
    QueryReceived,
    UserEventReceived,
)
from swimnomad.protocol.swim.effects import Event

PERIOD: Final = 3.0
"""Maximum duration of a batch in seconds, as in `serf agent`."""
QUIET: Final = 1.0
"""Seconds without events after which a batch is flushed early, as in `serf agent`."""


class MemberBatch(Value, frozen=True):
    """A batch of members with the same event type."""

    kind: type[MemberEvent]
    members: tuple[Member, ...]


Gathered = MemberBatch | UserEventReceived
StreamEvent = Gathered | QueryReceived
"""Any event that an event stream can deliver."""


class Gatherer(ABC):
    """Base class for buffers that coalesce events until a batch is flushed."""

    def __init__(self, period: float = PERIOD, quiet: float = QUIET) -> None:
        self._period, self._quiet = period, quiet
        self._ends = self._quiet_ends = math.inf

    @property
    def deadline(self) -> float:
        """The time at which to call `flush`; infinite if nothing is buffered."""
        return min(self._ends, self._quiet_ends)

    def take(self, event: Event, now: float) -> bool:
        """Buffer an event, or return False if this gatherer does not handle it."""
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
    """A coalescing buffer for member events."""

    def __init__(self, period: float = PERIOD, quiet: float = QUIET) -> None:
        super().__init__(period, quiet)
        self._latest: dict[str, MemberEvent] = {}
        self._last_sent: dict[str, type[MemberEvent]] = {}

    def _keep(self, event: Event) -> bool:
        if not isinstance(event, MemberEvent):
            return False
        self._latest[event.member.name] = event
        return True

    def _drain(self) -> list[Gathered]:
        batches: dict[type[MemberEvent], list[Member]] = {}
        for name, event in self._latest.items():
            kind = type(event)
            if kind is not self._last_sent.get(name) or kind is MemberUpdated:
                self._last_sent[name] = kind
                batches.setdefault(kind, []).append(event.member)
        self._latest.clear()
        return [MemberBatch(kind, tuple(members)) for kind, members in batches.items()]


class UserEventGatherer(Gatherer):
    """A coalescing buffer for user events that have the `coalesce` flag."""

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
    """The coalescing stage of one event stream."""

    def __init__(self, *gatherers: Gatherer) -> None:
        """Use the given gatherers; with none, every event passes through immediately."""
        self._gatherers = gatherers

    @property
    def deadline(self) -> float:
        """The time at which to call `receive` even without an event; may be infinite."""
        return min((one.deadline for one in self._gatherers), default=math.inf)

    def receive(self, event: Event | None, now: float) -> list[StreamEvent]:
        """Process an optional event and return the events that are ready to send."""
        ready: list[StreamEvent] = []
        for gatherer in self._gatherers:
            if gatherer.deadline <= now:
                ready += gatherer.flush()
        if event is None or any(gatherer.take(event, now) for gatherer in self._gatherers):
            return ready
        if isinstance(event, MemberEvent):
            ready.append(MemberBatch(type(event), (event.member,)))
        elif isinstance(event, UserEventReceived | QueryReceived):
            ready.append(event)
        return ready

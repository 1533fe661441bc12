"""User events: application broadcasts that are delivered once to each member.

A ring buffer of recent events detects duplicates. Push/pulls carry the buffer, so a member that
gossip missed still gets the event later. This is why the buffer has a size limit in bytes.

Source: serf v0.9.5, serf/serf.go, UserEvent, handleUserEvent.
"""

from collections.abc import Iterator
from enum import Enum
from typing import NamedTuple

from swimnomad.protocol.serf.config import USER_EVENT_BYTES_CAP
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.events import MessageDropped, UserEventFinished, UserEventReceived
from swimnomad.protocol.serf.inputs import SendUserEvent
from swimnomad.protocol.serf.lamport import LTIME_MAX
from swimnomad.protocol.wire.dialect import is_writable
from swimnomad.protocol.wire.serf_bodies import UserEvent
from swimnomad.protocol.wire.serf_messages import encode_serf

EVENTS_PER_LTIME_MAX = 512
"""Maximum number of events remembered per Lamport time. Normal traffic needs only a few."""


class Reception(Enum):
    """Result of checking a received event against the buffer. The value is the drop reason."""

    NEW = ""
    DUPLICATE = "a repeat"
    BEFORE_MINIMUM = "older than what was asked for"
    TOO_OLD = "older than the event buffer reaches back"
    TOO_LARGE = "larger than any node may send"
    FULL = "the event buffer is full"


class RingSlot(NamedTuple):
    """The (name, payload) pairs at one Lamport time. The dict serves as an ordered set."""

    ltime: int
    events: dict[tuple[str, bytes], None]


def size_of(name: str, payload: bytes) -> int:
    """Return the combined size of an event's name and payload in bytes."""
    return len(name.encode("utf-8", "surrogateescape")) + len(payload)


def why_too_large(name: str, payload: bytes, message: bytes, limit: int) -> str:
    """Return an error message if an event's raw or encoded size exceeds the limit, or "".

    Args:
        name: Name of the event.
        payload: Payload of the event.
        message: The encoded event.
        limit: The configured size limit in bytes, at most `USER_EVENT_BYTES_CAP`.
    """
    for size, what in ((size_of(name, payload), "name and payload"), (len(message), "message")):
        if size > limit:
            return f"user event exceeds the limit of {limit} bytes: its {what} has {size}"
    return ""


class UserEventBuffer:
    """A ring buffer of recent user events, indexed by Lamport time modulo `size`.

    It holds at most `bytes_max` bytes of names and payloads, and `EVENTS_PER_LTIME_MAX` events per
    slot. `version` increases with every change.
    """

    def __init__(self, size: int, bytes_max: int) -> None:
        self._slots: list[RingSlot | None] = [None] * size
        self._bytes_max = bytes_max
        self._bytes = 0
        self.ltime_min = 0
        """Lamport time before which events are ignored, for example after an `ignore_old` join."""
        self.newest = 0
        """Lamport time of the latest accepted event."""
        self.version = 0

    def __iter__(self) -> Iterator[RingSlot | None]:
        """Iterate over all slots, yielding None for empty ones."""
        return iter(self._slots)

    def receive(self, ltime: int, name: str, payload: bytes, clock: int) -> Reception:
        """Record an event unless it is too old or a duplicate. `clock` is the event clock."""
        size = len(self._slots)
        if ltime < self.ltime_min:
            return Reception.BEFORE_MINIMUM
        slot = self._slots[ltime % size]
        # The slot can hold a newer event only if the clock has saturated. Replacing it would make
        # the two events evict each other and be rebroadcast forever.
        if clock - size > ltime or (slot is not None and slot.ltime > ltime):
            return Reception.TOO_OLD
        if slot is not None and slot.ltime == ltime and (name, payload) in slot.events:
            return Reception.DUPLICATE
        event_bytes = size_of(name, payload)
        if event_bytes > USER_EVENT_BYTES_CAP:
            return Reception.TOO_LARGE
        if slot is None or slot.ltime != ltime:
            slot = self._renew(ltime)
        if len(slot.events) >= EVENTS_PER_LTIME_MAX or self._bytes + event_bytes > self._bytes_max:
            return Reception.FULL
        slot.events[name, payload] = None
        self.newest = max(self.newest, ltime)
        self._bytes += event_bytes
        self.version += 1
        return Reception.NEW

    def resume(self, newest: int) -> None:
        """Treat all events up to and including this Lamport time as already seen."""
        self.newest = max(self.newest, newest)
        self.ltime_min = max(self.ltime_min, min(newest + 1, LTIME_MAX))

    def _renew(self, ltime: int) -> RingSlot:
        """Reset the slot for `ltime`, discarding the older events in it."""
        index = ltime % len(self._slots)
        replaced = self._slots[index]
        if replaced is not None:
            for name, payload in replaced.events:
                self._bytes -= size_of(name, payload)
        slot = self._slots[index] = RingSlot(ltime, {})
        self.version += 1
        return slot


class UserEvents:
    """Sends and receives a node's user events."""

    def __init__(self, context: SerfContext) -> None:
        config = context.config
        self._context = context
        self.buffer = UserEventBuffer(config.event_buffer, config.event_buffer_bytes_max)

    def send(self, command: SendUserEvent) -> None:
        """Broadcast a user event. `UserEventFinished` reports the outcome."""
        context = self._context
        error = "" if is_writable(command.name) else f"the name {command.name!r} is not text"
        if not error:
            clock = context.clocks.event
            event = UserEvent(clock.time, command.name, command.payload, command.coalesce)
            message = encode_serf(event)
            limit = context.config.user_event_bytes_max
            error = why_too_large(command.name, command.payload, message, limit)
        if not error:
            clock.increment()
            self.receive(event)
            context.queues.events.queue(message)
        context.emit(UserEventFinished(command.operation, error))

    def on_event(self, event: UserEvent, payload: bytes, now: float) -> None:
        """Handle a gossiped user event, and rebroadcast `payload` unchanged if it is new."""
        if self.receive(event):
            self._context.queues.events.queue(payload)

    def receive(self, event: UserEvent) -> bool:
        """Witness an event and deliver it unless it is a duplicate. Return whether it was new."""
        context = self._context
        clock = context.clocks.event
        clock.witness(event.ltime)
        payload = event.payload or b""  # Nil and empty are equal.
        reception = self.buffer.receive(event.ltime, event.name, payload, clock.time)
        if reception is Reception.NEW:
            context.count_named("events", event.name)
            context.emit(UserEventReceived(event.ltime, event.name, payload, event.coalesce))
            return True
        if reception not in (Reception.DUPLICATE, Reception.BEFORE_MINIMUM):
            reason = f"user event {event.name!r}: {reception.value}"
            is_old = reception is Reception.TOO_OLD
            context.emit(MessageDropped(reason, "too-old" if is_old else "limit"))
        return False

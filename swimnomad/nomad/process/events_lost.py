"""The marker for dropped events, kept apart from `services.py`, which imports the Nomad API."""

from swimnomad.protocol.swim.effects import Event


class EventsLost(Event, frozen=True):
    """A marker in place of `count` events that were dropped because the reader was slow."""

    count: int

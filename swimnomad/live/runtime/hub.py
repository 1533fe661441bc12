"""Distributes a core's events to synchronous listeners and buffered subscribers."""

import time
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import contextmanager

from swimnomad.live.runtime.loop import current_loop
from swimnomad.nomad.process.events_lost import EventsLost
from swimnomad.protocol.swim.effects import Event

BUFFER_DEFAULT = 1024
KEPT_MAX = 1000
"""Number of past events that a hub keeps; no larger than the default subscriber buffer."""


class Subscription:
    """An async iterator over one subscriber's events, each with its wall-clock time.

    If the buffer overflows, the oldest events are dropped and the next item is an `EventsLost`.
    Iteration ends once the hub is closed and the buffer is empty.
    """

    def __init__(self, buffer: int) -> None:
        self._buffer = buffer
        self._events: deque[tuple[float, Event]] = deque()
        self._lost = 0
        self._lost_at = 0.0
        self._is_closed = False
        self._readers = current_loop().signal()

    def __aiter__(self) -> AsyncIterator[tuple[float, Event]]:
        return self

    async def __anext__(self) -> tuple[float, Event]:
        while not self._events and not self._lost:
            if self._is_closed:
                raise StopAsyncIteration
            await self._readers.wait()
        if self._lost:
            lost, self._lost = self._lost, 0
            return self._lost_at, EventsLost(lost)
        return self._events.popleft()

    def add(self, wall_time: float, event: Event) -> None:
        """Buffer an event. Called by the hub."""
        if len(self._events) >= self._buffer:
            self._events.popleft()
            self._lost += 1
            self._lost_at = wall_time
        self._events.append((wall_time, event))
        self._readers.notify()

    def close(self) -> None:
        """Mark the end of the events. Called by the hub."""
        self._is_closed = True
        self._readers.notify()


class EventHub:
    """Publishes events to all listeners and subscribers without blocking.

    `wall_time` replaces the system clock.
    """

    def __init__(self, wall_time: Callable[[], float] | None = None) -> None:
        self._wall_time = wall_time
        self._listeners: list[Callable[[Event], None]] = []
        self._subscriptions: list[Subscription] = []
        self._is_closed = False
        self._kinds: tuple[type[Event], ...] = ()
        self._kept: deque[tuple[float, Event]] = deque(maxlen=KEPT_MAX)

    def keep(self, *kinds: type[Event]) -> None:
        """Keep the latest events of these kinds for later subscribers."""
        self._kinds = kinds

    def listen(self, listener: Callable[[Event], None]) -> None:
        """Call `listener` synchronously for every event; it must be quick."""
        self._listeners.append(listener)

    @contextmanager
    def subscribe(
        self, buffer: int = BUFFER_DEFAULT, *, recent: bool = False
    ) -> Iterator[Subscription]:
        """Subscribe to new events, buffering at most `buffer` of them.

        With `recent`, start with the kept events. The buffer stays readable after the block.
        """
        subscription = Subscription(buffer)
        for wall_time, event in self._kept if recent else ():
            subscription.add(wall_time, event)
        if self._is_closed:
            subscription.close()
        self._subscriptions.append(subscription)
        try:
            yield subscription
        finally:
            self._subscriptions.remove(subscription)
            subscription.close()

    def publish(self, event: Event) -> None:
        """Send an event to all listeners and subscribers."""
        for listener in self._listeners:
            listener(event)
        is_kept = isinstance(event, self._kinds)
        if self._subscriptions or is_kept:
            wall_time = self._wall_time() if self._wall_time else time.time()
            if is_kept:
                self._kept.append((wall_time, event))
            for subscription in self._subscriptions:
                subscription.add(wall_time, event)

    def close(self) -> None:
        """End every subscription, present and future."""
        self._is_closed = True
        for subscription in self._subscriptions:
            subscription.close()

"""The bounded queue of events between the gossip thread and the application."""

import threading
from collections import deque
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager

from swimnomad.errors import OperationError
from swimnomad.live.embed.records import BroadcastEvent, PoolEvent, QueryEvent
from swimnomad.nomad.process.events_lost import EventsLost

PAYLOAD_BYTES_MAX = 16 * 1024 * 1024
"""Maximum size of all queued names and payloads. Peers need not respect Serf's limit on each."""


class Backlog:
    """A thread-safe queue that drops its oldest events when full, and reports how many."""

    def __init__(self, events_max: int) -> None:
        self._events_max = events_max
        self._lock = threading.Lock()
        self._events: deque[PoolEvent] = deque()
        self._bytes = 0
        self._lost = 0
        self._waiters: dict[Future[None], None] = {}
        self._is_closed = False
        self._failure = ""

    def add(self, event: PoolEvent) -> None:
        """Queue an event without blocking."""
        with self._lock:
            self._events.append(event)
            self._bytes += _size(event)
            while len(self._events) > self._events_max or self._bytes > PAYLOAD_BYTES_MAX:
                self._bytes -= _size(self._events.popleft())
                self._lost += 1
        self._wake()

    def close(self, failure: str = "") -> None:
        """Mark the end of the events. After the remaining ones, `failure` is raised if given."""
        with self._lock:
            self._is_closed, self._failure = True, failure
        self._wake()

    def take(self) -> PoolEvent | None:
        """Return the next event, or None if there is none yet.

        Raises:
            EOFError: If there will be no more events.
            OperationError: Instead, if the member stopped because of an error.
        """
        with self._lock:
            if self._lost:
                lost, self._lost = self._lost, 0
                return EventsLost(lost)
            if self._events:
                self._bytes -= _size(self._events[0])
                return self._events.popleft()
            if self._failure:
                raise OperationError(self._failure, may_have_happened=False)
            if self._is_closed:
                raise EOFError
            return None

    @contextmanager
    def readable(self) -> Iterator[Future[None]]:
        """Yield a future that completes when `take` is worth calling.

        Waiting takes no event, so a cancelled reader loses none.
        """
        waiter = Future[None]()
        with self._lock:
            if self._events or self._lost or self._is_closed:
                waiter.set_result(None)
            else:
                self._waiters[waiter] = None
        try:
            yield waiter
        finally:
            with self._lock:
                self._waiters.pop(waiter, None)

    def _wake(self) -> None:
        with self._lock:
            waiters, self._waiters = self._waiters, {}
        for waiter in waiters:
            waiter.set_result(None)


def _size(event: PoolEvent) -> int:
    if isinstance(event, BroadcastEvent | QueryEvent):
        return len(event.name) + len(event.payload)
    return 0

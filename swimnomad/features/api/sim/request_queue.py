"""Load shedding for the HTTP ports of simulated nodes, which all share one core."""

import trio

WAITING_MAX = 1000
"""Requests that can wait, which is about a second of work."""
STARTS_PER_TURN = 4
"""Requests that start in one turn of the event loop. Every other task waits for that turn."""


class RequestQueue:
    """Starts requests a few at a time, so that the simulation and its control port keep running.

    Attributes:
        shed: The number of requests and connections that were rejected.
    """

    def __init__(self) -> None:
        self.shed = 0
        self._waiting = 0
        self._starts = trio.Semaphore(STARTS_PER_TURN)

    def rejects(self) -> bool:
        """Return whether the queue is full, and count that as a shed request."""
        is_full = self._waiting >= WAITING_MAX
        self.shed += is_full
        return is_full

    async def wait(self) -> None:
        """Wait until the earlier requests have started."""
        self._waiting += 1
        try:
            await self._starts.acquire()
            self._starts.release()
        finally:
            self._waiting -= 1

"""Passes a shutdown request to the task that runs an agent."""

from __future__ import annotations

import trio


class StopSwitch:
    """A one-shot shutdown request.

    Attributes:
        leave: Whether to leave the pool first.
        status: The process's exit status if the shutdown succeeds.
    """

    def __init__(self) -> None:
        self.leave = False
        self.status = 0
        self._requested = trio.Event()

    @property
    def is_requested(self) -> bool:
        """Whether a shutdown has been requested."""
        return self._requested.is_set()

    def request(self, *, leave: bool, status: int) -> None:
        """Ask the agent to stop; only the first request has an effect."""
        if not self._requested.is_set():
            self.leave, self.status = leave, status
            self._requested.set()

    async def wait(self) -> None:
        """Wait until a shutdown is requested."""
        await self._requested.wait()

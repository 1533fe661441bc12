"""Says what a command is waiting for, once the wait is long enough to look like a hang."""

import logging
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

import trio

from swimnomad.base.texts import printable
from swimnomad.live.runtime.nurseries import plain_nursery

QUIET_TIME = 4.0
"""Seconds for which a wait is not mentioned."""

logger = logging.getLogger(__name__)


class WaitNotice:
    """Logs each status once, after it has been current for `QUIET_TIME`."""

    def __init__(self) -> None:
        self._status = ""
        self._due: float | None = None

    def update(self, status: str) -> None:
        """Set the current status."""
        if status != self._status:
            self._status, self._due = status, trio.current_time() + QUIET_TIME
        self.log_if_due()

    def log_if_due(self) -> None:
        if self._due is not None and trio.current_time() >= self._due:
            self._due = None
            logger.warning("%s", printable(self._status))


@asynccontextmanager
async def counting_down(names: Sequence[str], action: str) -> AsyncIterator[dict[str, None]]:
    """Yield the names, and regularly log how many of them the block has not deleted yet."""
    pending = dict.fromkeys(names)

    async def report() -> None:
        while len(names) > 1:
            await trio.sleep(QUIET_TIME)
            logger.warning("waiting for %d of %d nodes %s", len(pending), len(names), action)

    async with plain_nursery() as nursery:
        nursery.start_soon(report)
        yield pending
        nursery.cancel_scope.cancel()

"""The Serf snapshot file, from which a restarted server rejoins the gossip pool.

It is written in worker threads, so a slow, full or missing disk loses records but never blocks the
node. Only a leave briefly waits for its write: a node that left must not rejoin just because it was
killed before it had finished.

Source: serf v0.9.5, serf/snapshot.go.
"""

import os
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

import trio

from swimnomad.errors import UsageError, error_text
from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.live.runtime.whole_file import write_whole
from swimnomad.protocol.serf.events import (
    MemberEvent,
    MemberFailed,
    MemberJoined,
    MemberLeft,
    QueryReceived,
    UserEventReceived,
)
from swimnomad.protocol.serf.inputs import Rejoin
from swimnomad.protocol.serf.lamport import Ltimes
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.snapshot import LEAVE, PoolSnapshot
from swimnomad.protocol.swim.effects import Event

WRITE_INTERVAL: Final = 0.5
"""Seconds between writes."""
JOIN_INTERVAL: Final = 0.05
"""Seconds between writes after a join, so that a server killed soon after can still rejoin."""
REPAIR_INTERVAL: Final = 30.0
"""Seconds before retrying a failed write."""
END_MAX: Final = 0.25
"""Seconds allowed for the final write at shutdown."""
LEAVE_MAX: Final = 1.0
"""Seconds that a leave waits for its record to be synced."""
SIZE_MIN: Final = 128 * 1024
BYTES_PER_NODE: Final = 2 * 128
"""The file is compacted once it exceeds both `SIZE_MIN` and this many bytes per node."""

_NEWS = (MemberEvent, UserEventReceived, QueryReceived)


class SnapshotFile:
    """Reads the Serf snapshot and then keeps it up to date.

    Args:
        path: The snapshot file, which may be missing; its directory must exist.
        log: Receives warnings.
        rejoins_after_leave: Whether a node that left rejoins the members it knew.

    Attributes:
        note_write: Called after each write with its Serf metric name (`appendLine` or `compact`)
            and its duration in seconds.

    Raises:
        UsageError: If the file exists but cannot be read.
    """

    def __init__(self, path: Path, log: LogWriter, *, rejoins_after_leave: bool) -> None:
        self._path = path
        self._log = log
        self._rejoins_after_leave = rejoins_after_leave
        self._pool = PoolSnapshot()
        self.note_write: Callable[[str, float], None] | None = None
        self._leaves = False
        self._has_left = False
        self._turn = trio.Lock()
        # An abandoned write keeps running in its thread, and the next one must wait for it.
        self._thread = trio.CapacityLimiter(1)
        self._has_news, self._has_joined = trio.Event(), trio.Event()
        try:
            data = path.read_bytes() if path.exists() else b""
        except OSError as error:
            raise UsageError(f"cannot read {path}: {error_text(error)}") from None
        self._size = len(data)
        self._is_whole = not data or data.endswith(b"\n")
        text = data.decode("utf-8", "surrogateescape")
        invalid = self._pool.read(text, rejoins_after_leave=rejoins_after_leave)
        if invalid:
            first = ascii(invalid[0][:100])
            self._warn("ignoring invalid lines in the snapshot", count=len(invalid), first=first)

    @property
    def rejoin(self) -> Rejoin:
        """The input that restores the node's previous members and clocks."""
        return self._pool.rejoin()

    def note(self, event: Event) -> None:
        """Schedule a write if the event affects the snapshot. This is a hub listener."""
        if isinstance(event, _NEWS):
            self._has_news.set()
        if isinstance(event, MemberJoined):
            self._has_joined.set()
        elif isinstance(event, MemberFailed | MemberLeft) and not self._has_left:
            self._pool.remove(event.member.name)

    async def serve(self, serf: SerfNode) -> None:
        """Keep the file in sync with the state of `serf` until cancelled."""
        try:
            while True:
                # Clocks can also advance without an event, for example on other nodes' intents.
                with trio.move_on_after(WRITE_INTERVAL):
                    await self._has_news.wait()
                if self._has_news.is_set() or not self._is_whole or self._is_behind(serf):
                    self._has_news, self._has_joined = trio.Event(), trio.Event()
                    await self._write_news(serf)
                    await self._pause()
        finally:
            with trio.move_on_after(END_MAX, shield=True):
                await self._write_news(serf)

    async def _pause(self) -> None:
        if not self._is_whole:
            await trio.sleep(REPAIR_INTERVAL)
            return
        await trio.sleep(JOIN_INTERVAL)
        with trio.move_on_after(WRITE_INTERVAL - JOIN_INTERVAL):
            await self._has_joined.wait()

    async def leave(self, serf: SerfNode) -> None:
        """Record the node's leave before it is broadcast.

        On return, either the record is on disk or a warning has been logged.
        """
        self._leaves = True
        with trio.move_on_after(LEAVE_MAX) as waiting:
            await self._write_news(serf, is_synced=True)
        if waiting.cancelled_caught:
            error = f"the disk took longer than {LEAVE_MAX:g} s"
            self._warn("the leave may be missing from the snapshot", error=error)

    def _is_behind(self, serf: SerfNode) -> bool:
        """Return whether a Lamport clock has advanced since the last write."""
        ltimes = serf.ltimes
        if self._has_left:
            return ltimes.member > self._pool.ltimes.member
        return any(new > old for new, old in zip(ltimes, self._pool.ltimes, strict=True))

    async def _write_news(self, serf: SerfNode, *, is_synced: bool = False) -> None:
        """Append the changes, or rewrite the file if it is damaged or too large."""
        async with self._turn:
            text = self._news(serf)
            if not text and self._is_whole:
                return
            data = _encoded(text)
            self._size += len(data)
            size_max = max(SIZE_MIN, BYTES_PER_NODE * len(self._pool.nodes))
            if self._is_whole and self._size <= size_max:
                await self._write("appendLine", partial(_append, self._path, data, is_synced))
            else:
                data = _encoded(self._pool.text() + LEAVE * self._has_left)
                self._size = len(data)
                await self._write("compact", partial(write_whole, self._path, data, 0o644))

    def _news(self, serf: SerfNode) -> str:
        """Return the lines that have not been written yet."""
        if self._has_left:  # After a leave, only the member clock still matters.
            return self._pool.update((), Ltimes(serf.ltimes.member))
        text = self._pool.update(serf.members.values(), serf.ltimes)
        if self._leaves:
            self._has_left = True
            text += LEAVE
            if not self._rejoins_after_leave:
                self._pool.forget()
        return text

    async def _write(self, what: str, write: Callable[[], None]) -> None:
        self._is_whole = False  # until the write is known to have completed
        began = trio.current_time()
        try:
            await trio.to_thread.run_sync(write, abandon_on_cancel=True, limiter=self._thread)
            self._is_whole = True
        except OSError as error:
            self._warn("failed to write the snapshot", error=error_text(error))
        if self.note_write is not None:
            self.note_write(what, trio.current_time() - began)

    def _warn(self, text: str, **details: object) -> None:
        self._log(Level.WARN, "nomad", f"serf: {text}", file=str(self._path), **details)


def _encoded(text: str) -> bytes:
    return text.encode("utf-8", "surrogateescape")


def _append(path: Path, data: bytes, is_synced: bool) -> None:
    with path.open("ab") as file:
        file.write(data)
        if is_synced:
            file.flush()
            os.fsync(file.fileno())

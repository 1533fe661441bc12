"""The file in which a server keeps what it knows of the gossip pool, for its next start.

It is written by threads: a disk that is slow, full or gone costs records, and never holds up the
node. Only a leave waits until its line is written, and not for long: a node that was made to leave
must not rejoin because it was killed before it had finished.

Source: serf v0.9.5, serf/snapshot.go.
"""

from __future__ import annotations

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
    MemberJoined,
    QueryReceived,
    UserEventReceived,
)
from swimnomad.protocol.serf.inputs import Rejoin
from swimnomad.protocol.serf.lamport import Ltimes
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.snapshot import LEAVE, PoolSnapshot
from swimnomad.protocol.swim.effects import Event

WRITE_INTERVAL: Final = 0.5
"""Seconds from one write to the next."""
JOIN_INTERVAL: Final = 0.05
"""The same if a member has joined: a server that is killed a moment later would not find it."""
REPAIR_INTERVAL: Final = 30.0
"""Seconds until the next attempt after one that failed."""
END_MAX: Final = 0.25
"""Seconds that the last write may take."""
LEAVE_MAX: Final = 1.0
"""Seconds that a leave waits for its line to be on the disk."""
SIZE_MIN: Final = 128 * 1024
BYTES_PER_NODE: Final = 2 * 128
"""A file that is larger than both allow is rewritten with only the latest state of each node."""

_NEWS = (MemberEvent, UserEventReceived, QueryReceived)


class SnapshotFile:
    """A snapshot file, read and then kept up to date.

    Args:
        path: Of the file, which need not exist; its folder must.
        log: Where problems are logged.
        rejoins_after_leave: Whether a node that had left rejoins the members it knew.

    Attributes:
        note_write: Called for each write, with the name that Serf's metrics have for it
            (`appendLine`, `compact`), and how many seconds it took.

    Raises:
        UsageError: There is a file, and it cannot be read.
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
        # A write that was given up goes on in its thread, and the next one waits for it.
        self._thread = trio.CapacityLimiter(1)
        self._has_news, self._has_joined = trio.Event(), trio.Event()
        try:
            data = path.read_bytes() if path.exists() else b""
        except OSError as error:
            raise UsageError(f"cannot read {path}: {error_text(error)}") from None
        self._size = len(data)
        self._is_whole = not data or data.endswith(b"\n")
        text = data.decode("utf-8", "surrogateescape")
        nonsense = self._pool.read(text, rejoins_after_leave=rejoins_after_leave)
        if nonsense:
            first = ascii(nonsense[0][:100])
            self._tell("lines of the snapshot make no sense", count=len(nonsense), first=first)

    @property
    def rejoin(self) -> Rejoin:
        """What the node is to go on with."""
        return self._pool.rejoin()

    def note(self, event: Event) -> None:
        """Perhaps there is something to write; a listener for the hub of the node."""
        if isinstance(event, _NEWS):
            self._has_news.set()
        if isinstance(event, MemberJoined):
            self._has_joined.set()

    async def serve(self, serf: SerfNode) -> None:
        """Keep the file up to date with what `serf` knows, until cancelled."""
        try:
            while True:
                # Clocks also move without an event, as with the intents of others.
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
        """Record that the node leaves, before anybody hears of it.

        On return the line is on the disk, or the log says that it is not.
        """
        self._leaves = True
        with trio.move_on_after(LEAVE_MAX) as waiting:
            await self._write_news(serf, is_synced=True)
        if waiting.cancelled_caught:
            error = f"the disk took longer than {LEAVE_MAX:g} s"
            self._tell("the leave may be missing in the snapshot", error=error)

    def _is_behind(self, serf: SerfNode) -> bool:
        """Whether a clock has moved on since the last write."""
        ltimes = serf.ltimes
        if self._has_left:
            return ltimes.member > self._pool.ltimes.member
        return any(new > old for new, old in zip(ltimes, self._pool.ltimes, strict=True))

    async def _write_news(self, serf: SerfNode, *, is_synced: bool = False) -> None:
        """Write what has changed, or everything if the file is damaged or too large."""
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
        """The lines that the file lacks."""
        if self._has_left:  # What it sees and hears now is worth nothing any more.
            return self._pool.update((), Ltimes(serf.ltimes.member))
        text = self._pool.update(serf.members.values(), serf.ltimes)
        if self._leaves:
            self._has_left = True
            text += LEAVE
            if not self._rejoins_after_leave:
                self._pool.forget()
        return text

    async def _write(self, what: str, write: Callable[[], None]) -> None:
        self._is_whole = False  # until the end of the write is known
        began = trio.current_time()
        try:
            await trio.to_thread.run_sync(write, abandon_on_cancel=True, limiter=self._thread)
            self._is_whole = True
        except OSError as error:
            self._tell("the snapshot cannot be written", error=error_text(error))
        if self.note_write is not None:
            self.note_write(what, trio.current_time() - began)

    def _tell(self, text: str, **details: object) -> None:
        self._log(Level.WARN, "nomad", f"serf: {text}", file=str(self._path), **details)


def _encoded(text: str) -> bytes:
    return text.encode("utf-8", "surrogateescape")


def _append(path: Path, data: bytes, is_synced: bool) -> None:
    with path.open("ab") as file:
        file.write(data)
        if is_synced:
            file.flush()
            os.fsync(file.fileno())

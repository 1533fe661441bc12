"""The disk of a live Raft node, which holds up nobody: worker threads wait for it."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, TypeVar

import trio

from swimnomad.live.storage.raft_directory import Draft, RaftStore
from swimnomad.nomad.server_core.effect_stream import OnWritten
from swimnomad.protocol.raft.effects import Change
from swimnomad.protocol.raft.inputs import Ticket
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.snapshot import Snapshot

T = TypeVar("T")

PIECE_BYTES: Final = 256 * 1024


class _Sink:
    """Contents of a snapshot on their way to the disk. The draft is begun with the first bytes."""

    def __init__(self, store: RaftStore) -> None:
        self._store = store
        self._draft: Draft | None = None
        self._is_busy = False
        self._is_unwanted = False

    async def write(self, data: bytes) -> None:
        """Keep the next bytes.

        Raises:
            OSError: They cannot be kept.
        """
        if self._is_unwanted:
            return
        self._is_busy = True
        try:
            await in_thread(self._store, partial(self._write, data))
        finally:
            self._is_busy = False
            if self._is_unwanted:
                self._drop()

    def _write(self, data: bytes) -> None:
        if self._draft is None:
            self._draft = self._store.draft()
        self._draft.write(data)

    def keep(self, snapshot: Snapshot) -> None:
        """Make the contents durable; may wait for the disk.

        Raises:
            OSError: They are not.
        """
        draft = self._store.draft() if self._draft is None else self._draft
        self._store.keep(draft, snapshot)

    def discard(self) -> None:
        """They are not wanted."""
        self._is_unwanted = True
        if not self._is_busy:
            self._drop()

    def _drop(self) -> None:
        if self._draft is not None:
            self._draft.discard()


async def in_thread(store: RaftStore, work: Callable[[], T]) -> T:
    """Do work that may wait for the disk."""
    if store.is_instant:
        await trio.lowlevel.checkpoint()
        return work()
    return await trio.to_thread.run_sync(work)


class StoreWorker:
    """A `Storage` that writes to a store in the background.

    Before `run_in` nothing is there to wait in the background, so everything happens at once.
    With `compute_inline`, so does `work`: a virtual clock would not wait for its thread.
    """

    def __init__(self, store: RaftStore, *, compute_inline: bool = False) -> None:
        self._compute_inline = compute_inline
        self._store = store
        self._sinks: dict[Ticket, _Sink] = {}
        self._marks: tuple[Mark, ...] | None = None
        self._nursery: trio.Nursery | None = None
        self._computing = trio.CapacityLimiter(1)

    def run_in(self, nursery: trio.Nursery) -> None:
        """Where writing goes on in the background."""
        self._nursery = nursery

    def write(self, changes: Sequence[Change], then: OnWritten) -> None:
        """See `Storage`."""
        self._try(partial(self._store.write, changes), then)

    def keep(self, ticket: Ticket, snapshot: Snapshot, then: OnWritten) -> None:
        """See `Storage`."""
        sink = self._sinks.pop(ticket, None) or _Sink(self._store)
        self._try(partial(sink.keep, snapshot), then)

    def sink(self, ticket: Ticket) -> _Sink:
        """Where the contents go that follow a request."""
        sink = self._sinks[ticket] = _Sink(self._store)
        return sink

    def discard(self, ticket: Ticket) -> None:
        """See `Storage`."""
        if sink := self._sinks.pop(ticket, None):
            sink.discard()

    def save(self, snapshot: Snapshot, contents: bytes, then: OnWritten) -> None:
        """See `Storage`."""

        def keep() -> None:
            draft = self._store.draft()
            try:
                draft.write(contents)
                self._store.keep(draft, snapshot)
            except BaseException:
                draft.discard()
                raise

        self._try(keep, then)

    def contents(self, snapshot: Snapshot) -> bytes:
        """See `Storage`."""
        with self._store.open_contents(snapshot) as file:
            return file.read(snapshot.size)

    async def pieces(self, snapshot: Snapshot) -> AsyncGenerator[bytes, None]:
        """The contents of a snapshot for another server.

        Raises:
            OSError: They cannot be had.
        """
        store, left = self._store, snapshot.size
        with await in_thread(store, partial(store.open_contents, snapshot)) as file:
            while left:
                piece = await in_thread(store, partial(file.read, min(left, PIECE_BYTES)))
                if not piece:
                    raise OSError(f"the snapshot ends {left} bytes too early")
                left -= len(piece)
                yield piece

    def remember(self, marks: tuple[Mark, ...]) -> None:
        """See `Storage`; if a write is under way, the newest marks follow it."""
        if self._nursery is None:
            return
        is_writing = self._marks is not None
        self._marks = marks
        if not is_writing:
            self._nursery.start_soon(self._keep_marks)

    async def _keep_marks(self) -> None:
        marks: tuple[Mark, ...] | None = None
        while marks is not self._marks:
            marks = self._marks
            assert marks is not None
            with suppress(OSError):  # they only help; if the disk is full, other writes tell
                await in_thread(self._store, partial(self._store.remember, marks))
        self._marks = None

    def work(self, task: Callable[[], T], then: Callable[[T], None]) -> None:
        """See `Storage`. Tasks run one at a time, because each competes for the GIL."""
        if self._compute_inline or self._nursery is None:
            then(task())
        else:
            self._nursery.start_soon(self._work, task, then, self._computing)

    async def _work(
        self,
        task: Callable[[], T],
        then: Callable[[T], None],
        limiter: trio.CapacityLimiter | None = None,
    ) -> None:
        then(await trio.to_thread.run_sync(task, limiter=limiter))

    def _try(self, task: Callable[[], None], then: OnWritten) -> None:
        def attempt() -> str | None:
            try:
                task()
            except OSError as error:
                return str(error)
            return None

        if self._store.is_instant or self._nursery is None:
            then(attempt())
        else:
            self._nursery.start_soon(self._work, attempt, then)

    def rest(self, then: Callable[[], None]) -> None:
        """See `Storage`."""
        if self._nursery is None:
            then()
        else:
            self._nursery.start_soon(self._rest, then)

    async def _rest(self, then: Callable[[], None]) -> None:
        await trio.lowlevel.checkpoint()
        then()

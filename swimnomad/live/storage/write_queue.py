"""Non-blocking storage for a live Raft node, with disk I/O in worker threads."""

from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

import trio

from swimnomad.live.storage.raft_directory import Draft, RaftStore
from swimnomad.nomad.server_core.effect_stream import OnWritten
from swimnomad.protocol.raft.effects import Change
from swimnomad.protocol.raft.inputs import Ticket
from swimnomad.protocol.raft.log import Snapshot
from swimnomad.protocol.raft.messages import Mark

PIECE_BYTES: Final = 256 * 1024


class _Sink:
    """Writes incoming snapshot data to a draft, which is created on the first write."""

    def __init__(self, store: RaftStore) -> None:
        self._store = store
        self._draft: Draft | None = None
        self._is_busy = False
        self._is_unwanted = False

    async def write(self, data: bytes) -> None:
        """Store the next chunk.

        Raises:
            OSError: If it cannot be stored.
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
        """Commit the snapshot, blocking on the disk.

        Raises:
            OSError: If it could not be made durable.
        """
        draft = self._store.draft() if self._draft is None else self._draft
        self._store.keep(draft, snapshot)

    def discard(self) -> None:
        """Discard the data, once any write in progress has finished."""
        self._is_unwanted = True
        if not self._is_busy:
            self._drop()

    def _drop(self) -> None:
        if self._draft is not None:
            self._draft.discard()


async def in_thread[T](store: RaftStore, work: Callable[[], T]) -> T:
    """Run a store operation in a worker thread, unless the store never blocks."""
    if store.is_instant:
        await trio.lowlevel.checkpoint()
        return work()
    return await trio.to_thread.run_sync(work)


class StoreWorker:
    """A `Storage` that writes to a store in the background.

    Until `run_in` is called, everything runs synchronously. With `compute_inline`, `work` always
    does, because a virtual clock would not wait for its thread.
    """

    def __init__(self, store: RaftStore, *, compute_inline: bool = False) -> None:
        self._compute_inline = compute_inline
        self._store = store
        self._sinks: dict[Ticket, _Sink] = {}
        self._marks: tuple[Mark, ...] | None = None
        self._nursery: trio.Nursery | None = None
        self._computing = trio.CapacityLimiter(1)

    def run_in(self, nursery: trio.Nursery) -> None:
        """Set the nursery for background writes."""
        self._nursery = nursery

    def write(self, changes: Sequence[Change], then: OnWritten) -> None:
        self._try(partial(self._store.write, changes), then)

    def keep(self, ticket: Ticket, snapshot: Snapshot, then: OnWritten) -> None:
        sink = self._sinks.pop(ticket, None) or _Sink(self._store)
        self._try(partial(sink.keep, snapshot), then)

    def sink(self, ticket: Ticket) -> _Sink:
        """Create the sink for the snapshot data that follows a request."""
        sink = self._sinks[ticket] = _Sink(self._store)
        return sink

    def discard(self, ticket: Ticket) -> None:
        if sink := self._sinks.pop(ticket, None):
            sink.discard()

    def save(self, snapshot: Snapshot, contents: bytes, then: OnWritten) -> None:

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
        with self._store.open_contents(snapshot) as file:
            return file.read(snapshot.size)

    async def pieces(self, snapshot: Snapshot) -> AsyncGenerator[bytes]:
        """Yield a snapshot's data in chunks, for sending to another server.

        Raises:
            OSError: If it cannot be read.
        """
        store, left = self._store, snapshot.size
        with await in_thread(store, partial(store.open_contents, snapshot)) as file:
            while left:
                piece = await in_thread(store, partial(file.read, min(left, PIECE_BYTES)))
                if not piece:
                    raise OSError(f"the snapshot is truncated: {left} bytes are missing")
                left -= len(piece)
                yield piece

    def remember(self, marks: tuple[Mark, ...]) -> None:
        """Store the marks in the background, queuing only the latest if a write is in progress."""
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
            with suppress(OSError):  # marks are optional; other writes report a full disk
                await in_thread(self._store, partial(self._store.remember, marks))
        self._marks = None

    def work[T](self, task: Callable[[], T], then: Callable[[T], None]) -> None:
        """Run a computation in a thread. Only one runs at a time, to limit GIL contention."""
        if self._compute_inline or self._nursery is None:
            then(task())
        else:
            self._nursery.start_soon(self._work, task, then, self._computing)

    async def _work[T](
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
        if self._nursery is None:
            then()
        else:
            self._nursery.start_soon(self._rest, then)

    async def _rest(self, then: Callable[[], None]) -> None:
        await trio.lowlevel.checkpoint()
        then()

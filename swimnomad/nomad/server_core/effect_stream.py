"""In-order execution of a Raft node's effects, never acting on state that is not yet durable.

The effects of all inputs form one queue. A `Persist…` effect at the head blocks everything behind
it until the write is durable. The node keeps taking inputs meanwhile, so the next write batches all
queued `Persist…` effects into a single sync. Effects between them run after the batch, which is
later than necessary but never too early. Snapshot contents are written separately.

The state machine can be busy for seconds while it loads a snapshot or catches up. Its own effects
and all events then wait in order, but messages and writes proceed: they do not depend on applied
state, and a leader that stopped sending heartbeats would be deposed.

Timers bypass the queue. They are not externally visible, and a replaced timer must not fire just
because its replacement is waiting for the disk.

If the disk fails, the queue is dropped and the node is notified, which stops it.
"""

from collections import OrderedDict, deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final, Protocol

import msgspec

from swimnomad.errors import SwimnomadError
from swimnomad.nomad.state.machine import RESTORING, Applier, Replacement
from swimnomad.protocol.raft.effects import (
    Answer,
    Apply,
    Change,
    DiscardSnapshot,
    Effect,
    Emit,
    Event,
    PersistSnapshot,
    ReceiveSnapshot,
    Remember,
    Restore,
    Send,
    TakeSnapshot,
)
from swimnomad.protocol.raft.events import StateReplaced
from swimnomad.protocol.raft.inputs import RaftInput, SnapshotFailed, SnapshotTaken, Ticket
from swimnomad.protocol.raft.log import LogEntry, Snapshot
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.writing import CHANGES, take_changes

OnWritten = Callable[[str | None], None]
"""Callback for a write: called once with None when it is durable, or with an error message."""

APPLIED_PER_TURN: Final = 512
"""Maximum number of entries to apply before yielding to other tasks."""
APPLIED_BYTES_PER_TURN: Final = 256 * 1024
"""Bytes of entries to apply before yielding. The entry that reaches the limit is included."""
_AFTER_APPLY: Final = (Apply, TakeSnapshot, Emit)
_AFTER_EVERYTHING: Final = (PersistSnapshot, Restore)
RESULTS_MAX: Final = 8192
"""Maximum number of apply results retained for proposers."""


class Storage(Protocol):
    """Durable storage and background work for Raft. Callbacks may be called synchronously."""

    def write(self, changes: Sequence[Change], then: OnWritten) -> None:
        """Write changes durably, atomically and in order."""
        ...

    def keep(self, ticket: Ticket, snapshot: Snapshot, then: OnWritten) -> None:
        """Durably store the contents received under `ticket` as the latest snapshot."""
        ...

    def discard(self, ticket: Ticket) -> None:
        """Discard any snapshot contents received under `ticket`."""
        ...

    def save(self, snapshot: Snapshot, contents: bytes, then: OnWritten) -> None:
        """Durably store a local snapshot, without blocking other writes."""
        ...

    def contents(self, snapshot: Snapshot) -> bytes:
        """Return the contents of the latest snapshot. Called from a `work` task.

        Raises:
            OSError: The snapshot cannot be read.
        """
        ...

    def remember(self, marks: tuple[Mark, ...]) -> None:
        """Store the marks for other servers. The write does not have to be durable."""
        ...

    def work[T](self, task: Callable[[], T], then: Callable[[T], None]) -> None:
        """Run a slow task in the background and pass its result to `then`."""
        ...

    def rest(self, then: Callable[[], None]) -> None:
        """Yield to other tasks, then call `then`."""
        ...


class EffectStream:
    """The effect queue of one Raft node.

    Args:
        storage: Durable storage.
        applier: The state machine.
        send: Sends a request to another server.
        answer: Sends a response to another server.
        receive: Receives the snapshot contents that follow a request.
        give: Passes an input to the node.
        emit: Called with each event, in order.
        fail: Called once if the disk fails, after the queue has been dropped.
    """

    def __init__(
        self,
        storage: Storage,
        applier: Applier,
        *,
        send: Callable[[Send], None],
        answer: Callable[[Answer], None],
        receive: Callable[[ReceiveSnapshot], None],
        give: Callable[[RaftInput], None],
        emit: Callable[[Event], None],
        fail: Callable[[str], None],
    ) -> None:
        self._storage = storage
        self._applier = applier
        self._send_answer = answer
        self._give = give
        self._emit = emit
        self._fail = fail
        self._queue: deque[Effect] = deque()
        self._is_running = self._is_waiting = self._has_ended = False
        self._held: deque[Effect] = deque()
        """Effects deferred while the state machine is busy. They run before the queued ones."""
        self._is_machine_busy = False
        self._applied_in_turn = self._bytes_in_turn = 0
        self._results: OrderedDict[int, object] = OrderedDict()
        self._handlers: dict[type[Any], Callable[[Any], None]] = {
            Send: send,
            Answer: self._answer,
            ReceiveSnapshot: receive,
            DiscardSnapshot: lambda effect: storage.discard(effect.ticket),
            PersistSnapshot: self._persist_snapshot,
            Apply: self._apply,
            Restore: self._restore,
            TakeSnapshot: self._take_snapshot,
            Remember: lambda effect: storage.remember(effect.marks),
            Emit: lambda effect: emit(effect.event),
            **dict.fromkeys(CHANGES, self._persist),
        }

    def __len__(self) -> int:
        """Return the number of pending effects."""
        return len(self._queue) + len(self._held)

    def add(self, effects: Sequence[Effect]) -> None:
        """Append effects to the queue and execute as many as possible."""
        if self._has_ended:
            effects = [effect for effect in effects if type(effect) is Emit]
        self._queue.extend(effects)
        self._applied_in_turn = self._bytes_in_turn = 0
        self._run()

    def take_result(self, index: int) -> object:
        """Remove and return the result of applying the entry at `index`, or None if unknown."""
        return self._results.pop(index, None)

    def drop(self) -> None:
        """Discard all pending effects. From now on, only `Emit` effects are executed."""
        self._has_ended = True
        self._is_waiting = self._is_machine_busy = False
        self._queue.clear()
        self._held.clear()

    def _run(self) -> None:
        if self._is_running:
            return  # Reentrant call: the outer loop will continue.
        self._is_running = True
        queue, handlers = self._queue, self._handlers
        try:
            while queue and not self._is_waiting:
                if self._is_machine_busy and isinstance(queue[0], _AFTER_EVERYTHING):
                    break
                effect = queue.popleft()
                if self._is_machine_busy and isinstance(effect, _AFTER_APPLY):
                    self._held.append(effect)
                else:
                    handlers[type(effect)](effect)
        finally:
            self._is_running = False

    def _proceed(self, error: str | None = None) -> None:
        """Resume after the blocking operation has finished, or stop if it failed."""
        if self._has_ended:
            return
        self._is_waiting = False
        if error is None:
            self._run()
        else:
            self.drop()
            self._fail(error)

    def _answer(self, effect: Answer) -> None:
        self._storage.discard(effect.ticket)
        self._send_answer(effect)

    # --- the disk ---------------------------------------------------------------------------------

    def _persist(self, first: Change) -> None:
        """Write this change together with all changes queued behind it."""
        self._is_waiting = True
        self._storage.write(take_changes(first, self._queue), self._proceed)

    def _persist_snapshot(self, effect: PersistSnapshot) -> None:
        self._is_waiting = True
        self._storage.keep(effect.ticket, effect.snapshot, self._proceed)

    def _take_snapshot(self, effect: TakeSnapshot) -> None:
        if self._applier.is_restoring:
            self._give(SnapshotFailed(RESTORING))
            return

        def save(contents: bytes) -> None:
            snapshot = msgspec.structs.replace(effect.snapshot, size=len(contents))

            def report(error: str | None) -> None:
                self._give(SnapshotTaken(snapshot) if error is None else SnapshotFailed(error))

            self._storage.save(snapshot, contents, report)

        self._storage.work(self._applier.capture(), save)

    # --- the state machine ------------------------------------------------------------------------

    def _apply(self, effect: Apply) -> None:
        apply, results = self._applier.apply, self._results
        for place, entry in enumerate(effect.entries, 1):
            result = apply(entry)
            if isinstance(result, Replacement):
                self._hold(effect.entries[place:])
                self._storage.work(result.prepare, partial(self._replace, entry.index))
                return
            if result is not None:
                results[entry.index] = result
                if len(results) > RESULTS_MAX:
                    results.popitem(last=False)
            self._applied_in_turn += 1
            self._bytes_in_turn += len(entry.data)
            if (
                self._applied_in_turn >= APPLIED_PER_TURN
                or self._bytes_in_turn >= APPLIED_BYTES_PER_TURN
            ):
                self._hold(effect.entries[place:])
                self._storage.rest(self._resume_machine)
                return

    def _hold(self, entries: tuple[LogEntry, ...]) -> None:
        """Pause the state machine; these entries are the first to be applied afterwards."""
        self._is_machine_busy = True
        if entries:
            self._held.append(Apply(entries))

    def _resume_machine(self) -> None:
        self._is_machine_busy = False
        self._applied_in_turn = self._bytes_in_turn = 0
        self._queue.extendleft(reversed(self._held))
        self._held.clear()
        self._run()

    def _replace(self, index: int, replacement: Replacement) -> None:
        if self._has_ended:
            return
        self._results[index] = result = replacement.finish()
        if result is True:
            self._emit(StateReplaced(index))
        self._resume_machine()

    def _restore(self, effect: Restore) -> None:
        snapshot = effect.snapshot

        def read() -> tuple[int, Any] | Exception:
            try:
                return self._applier.read(self._storage.contents(snapshot))
            except (OSError, SwimnomadError) as error:
                return error

        def adopt(found: tuple[int, Any] | Exception) -> None:
            if isinstance(found, Exception):
                self._proceed(str(found))
            elif not self._has_ended:
                self._applier.adopt(found, snapshot)
                self._proceed()

        self._is_waiting = True
        self._storage.work(read, adopt)

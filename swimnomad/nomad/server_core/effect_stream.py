"""Carries out what a Raft node asks for, in order, and never acts on what is not durable.

The effects of all inputs form one stream. When a `Persist…` comes to its head, the disk writes it,
and nothing behind it happens until it is durable. Meanwhile the node goes on taking inputs and the
stream grows; so the next write takes all `Persist…` that stand in the stream by then along, and one
synchronisation serves many. What stands between them happens afterwards, later than it could but
never too early. The contents of a snapshot are written by themselves.

The state machine may be busy for seconds, when it loads a restored state or catches up. Its own
effects and all events then wait in order, while messages and writes go ahead: none of them depends
on what has been applied, and a leader that sent no heartbeats meanwhile would be deposed.

Timers are no part of the stream: they tell nobody anything, and one that the node has replaced must
not fire because its successor waits for a disk.

If the disk fails, everything in the stream is dropped and the node is notified, which stops it.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final, Protocol, TypeVar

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
from swimnomad.protocol.raft.log import LogEntry
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.snapshot import Snapshot
from swimnomad.protocol.raft.writing import CHANGES, take_changes

T = TypeVar("T")
OnWritten = Callable[[str | None], None]
"""Called once with the outcome of a write: None once it is durable, else why it failed."""

APPLIED_PER_TURN: Final = 512
"""Entries applied before other tasks get a turn."""
APPLIED_BYTES_PER_TURN: Final = 256 * 1024
"""The same limit in bytes; the entry that reaches it is the last of the turn."""
_AFTER_APPLY: Final = (Apply, TakeSnapshot, Emit)
_AFTER_EVERYTHING: Final = (PersistSnapshot, Restore)
RESULTS_MAX: Final = 8192
"""Results of entries kept for those who may have proposed them."""


class Storage(Protocol):
    """Makes things durable, and does what takes long. All callbacks may come at once."""

    def write(self, changes: Sequence[Change], then: OnWritten) -> None:
        """Make changes durable, in their order: all of them or none."""
        ...

    def keep(self, ticket: Ticket, snapshot: Snapshot, then: OnWritten) -> None:
        """Make the contents that were received with a ticket durable as the newest snapshot."""
        ...

    def discard(self, ticket: Ticket) -> None:
        """The contents received with a ticket, if there are any, are not wanted."""
        ...

    def save(self, snapshot: Snapshot, contents: bytes, then: OnWritten) -> None:
        """Make a snapshot taken here durable; other writes go on meanwhile."""
        ...

    def contents(self, snapshot: Snapshot) -> bytes:
        """The contents of the newest snapshot; called within `work`.

        Raises:
            OSError: They cannot be had.
        """
        ...

    def remember(self, marks: tuple[Mark, ...]) -> None:
        """Keep what is known of the others; it need not be durable."""
        ...

    def work(self, task: Callable[[], T], then: Callable[[T], None]) -> None:
        """Do what takes long where it holds up nobody, and pass on the result."""
        ...

    def rest(self, then: Callable[[], None]) -> None:
        """Let others have a turn first."""
        ...


class EffectStream:
    """The stream of effects of one node.

    Args:
        storage: What makes things durable.
        applier: What entries are applied to.
        send: Asks another server.
        answer: Answers one.
        receive: Takes the contents that follow a request.
        give: Gives the node an input.
        emit: Told every event, when its turn comes.
        fail: Told once that the disk failed; the stream is empty then.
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
        """Effects that wait for the busy state machine; they precede those in the queue."""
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
        """Effects that wait."""
        return len(self._queue) + len(self._held)

    def add(self, effects: Sequence[Effect]) -> None:
        """Put effects at the end and carry out what can be."""
        if self._has_ended:
            effects = [effect for effect in effects if type(effect) is Emit]
        self._queue.extend(effects)
        self._applied_in_turn = self._bytes_in_turn = 0
        self._run()

    def take_result(self, index: int) -> object:
        """What became of the entry that was applied at `index`; None if it is not known."""
        return self._results.pop(index, None)

    def drop(self) -> None:
        """Forget what waits. From now on events are announced, and nothing else happens."""
        self._has_ended = True
        self._is_waiting = self._is_machine_busy = False
        self._queue.clear()
        self._held.clear()

    def _run(self) -> None:
        if self._is_running:
            return  # somebody further up goes on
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

    def _go_on(self, error: str | None = None) -> None:
        """What the stream waited for is done, or has failed."""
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
        """Write this change and those that stand behind it."""
        self._is_waiting = True
        self._storage.write(take_changes(first, self._queue), self._go_on)

    def _persist_snapshot(self, effect: PersistSnapshot) -> None:
        self._is_waiting = True
        self._storage.keep(effect.ticket, effect.snapshot, self._go_on)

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
                self._go_on(str(found))
            elif not self._has_ended:
                self._applier.adopt(found, snapshot)
                self._go_on()

        self._is_waiting = True
        self._storage.work(read, adopt)

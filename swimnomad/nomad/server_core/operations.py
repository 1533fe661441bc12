"""Tracking of pending Raft commands and delivery of their results.

Every command's callback is called exactly once, with the result or an `OperationError`. The error
indicates whether the command definitely failed or may have been applied.
"""

import itertools
from collections import deque
from collections.abc import Callable, Hashable, Iterator
from functools import partial
from typing import Any, Final, NamedTuple, Protocol

from swimnomad.base.names import Operation
from swimnomad.errors import OperationError
from swimnomad.nomad.interfaces.raft_api import DEADLINE_GRACE, TIMED_OUT, NotWritten
from swimnomad.nomad.state.machine import ABANDONED, piece_count, pieces_of
from swimnomad.protocol.raft.log import EntryKind

Then = Callable[[Any], None]
"""A result callback. It must not block, and may be called synchronously."""
Write = Callable[[EntryKind, bytes, float, Then], None]
"""A function that commits an entry, given its kind, data, timeout in seconds and callback."""

NOT_WANTED: Final = "the restore was cancelled"
ABANDON_TIME: Final = 10.0
"""Timeout in seconds for committing the entry that aborts a restore."""


class ProcessTime(Protocol):
    """The clock and timers of a server's process."""

    @property
    def now(self) -> float:
        """The monotonic time in seconds."""
        ...

    def set_timer(self, key: Hashable, at: float, fire: Callable[[], None]) -> None:
        """Call `fire` at time `at`, replacing any timer with the same key."""
        ...

    def cancel_timer(self, key: Hashable) -> None:
        """Cancel a timer. Unknown keys are ignored."""
        ...

    def set_patience(self, operation: Operation, seconds: float, fire: Callable[[], None]) -> None:
        """Set an operation timeout, measured on the caller's clock.

        Unlike a `set_timer` timer, it keeps running while this process is paused.
        """
        ...


class PendingOperations:
    """The Raft commands in progress, by operation number."""

    def __init__(self, clock: ProcessTime) -> None:
        self._clock = clock
        self._numbers = itertools.count(1)
        self._waiting: dict[Operation, tuple[float, Then]] = {}

    def next_number(self) -> Operation:
        """Return a new operation number without registering a callback."""
        return next(self._numbers)

    def begin(self, seconds: float, then: Then) -> Operation:
        """Register a command with a timeout of `seconds` and return its operation number.

        If no result arrives shortly after the timeout, for example because the disk hangs, the
        caller gets an error with an unknown outcome.
        """
        number = next(self._numbers)
        self._waiting[number] = self._clock.now, then
        self._clock.set_patience(number, seconds + DEADLINE_GRACE, partial(self._time_out, number))
        return number

    def age(self, number: Operation) -> float | None:
        """Return the seconds since a command started, or None if it is not pending."""
        found = self._waiting.get(number)
        return None if found is None else self._clock.now - found[0]

    def end(self, number: Operation, outcome: object) -> None:
        """Deliver a command's result to its callback."""
        found = self._waiting.pop(number, None)
        if found is not None:
            self._clock.cancel_timer(number)
            found[1](outcome)

    def give_up(self, text: str) -> None:
        """Fail all pending commands with an unknown outcome."""
        for number in list(self._waiting):
            self.end(number, NotWritten(text, may_have_happened=True))

    def _time_out(self, number: Operation) -> None:
        self.end(number, NotWritten(TIMED_OUT, may_have_happened=True))


class _Restore(NamedTuple):
    data: bytes
    deadline: float
    then: Then
    is_abandoned: Callable[[], bool]


class Restores:
    """A queue that runs snapshot restores one at a time, since two would abort each other.

    Args:
        clock: The process clock.
        write: Commits one chunk of a snapshot.
    """

    def __init__(self, clock: ProcessTime, write: Write) -> None:
        self._clock = clock
        self._write = write
        self._waiting: deque[_Restore] = deque()
        self._pieces: Iterator[bytes] = iter(())
        self._pieces_left = 0

    def add(
        self, data: bytes, seconds: float, then: Then, is_abandoned: Callable[[], bool]
    ) -> None:
        """Queue a restore, which starts when all earlier ones have finished."""
        self._waiting.append(_Restore(data, self._clock.now + seconds, then, is_abandoned))
        if len(self._waiting) == 1:
            self._begin()

    def _begin(self) -> None:
        data = self._waiting[0].data
        self._pieces, self._pieces_left = pieces_of(data), piece_count(data)
        self._write_next()

    def _write_next(self) -> None:
        restore = self._waiting[0]
        if restore.is_abandoned():
            self._end(NotWritten(NOT_WANTED, may_have_happened=False))
            return
        self._pieces_left -= 1
        piece, seconds = next(self._pieces), restore.deadline - self._clock.now
        self._write(EntryKind.RESTORE, piece, seconds, self._on_written)

    def _on_written(self, outcome: object) -> None:
        error = outcome if isinstance(outcome, OperationError) else None
        if self._pieces_left and error is None:
            self._write_next()
            return
        if self._pieces_left:
            # Even if this chunk was committed, nothing is replaced without the last one.
            error = NotWritten(f"the state was not replaced: {error}", may_have_happened=False)
        self._end(error)

    def _end(self, error: OperationError | None) -> None:
        if error is not None:
            # Pending chunks block snapshots, so discard them. This is harmless if there are none.
            self._write(EntryKind.RESTORE, ABANDONED, ABANDON_TIME, lambda _: None)
        self._pieces = iter(())
        self._waiting.popleft().then(error)
        if self._waiting:
            self._begin()

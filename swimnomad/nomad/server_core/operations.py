"""Commands to Raft whose callers wait, and their outcomes.

Every command ends with one call: with its result, or with an `OperationError`, which says whether
it certainly has not happened or whether nobody knows.
"""

from __future__ import annotations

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
"""Called once with an outcome. It must not block, and may be called at once."""
Write = Callable[[EntryKind, bytes, float, Then], None]
"""Has an entry kept and applied: what it is, its data, seconds until it is given up."""

NOT_WANTED: Final = "the restore was called off"
ABANDON_TIME: Final = 10.0
"""Seconds in which the others are to learn that a restore is given up."""


class ProcessTime(Protocol):
    """The time of a server's process."""

    @property
    def now(self) -> float:
        """Seconds, monotonic."""
        ...

    def set_timer(self, key: Hashable, at: float, fire: Callable[[], None]) -> None:
        """Call `fire` once the clock shows `at`; replaces the timer of the same key."""
        ...

    def cancel_timer(self, key: Hashable) -> None:
        """Forget a timer; an unknown one is fine."""
        ...

    def set_patience(self, operation: Operation, seconds: float, fire: Callable[[], None]) -> None:
        """As `set_timer`, by the clock of the one who waits for an operation.

        That one may go on while this process stands still.
        """
        ...


class PendingOperations:
    """Commands under way, by number.

    Args:
        clock: Of the process.
    """

    def __init__(self, clock: ProcessTime) -> None:
        self._clock = clock
        self._numbers = itertools.count(1)
        self._waiting: dict[Operation, tuple[float, Then]] = {}

    def next_number(self) -> Operation:
        """A number for a command that nobody waits for."""
        return next(self._numbers)

    def begin(self, seconds: float, then: Then) -> Operation:
        """A number for a command that is given up after so many seconds.

        If there is no outcome a little later, the caller learns that it is unknown: the disk may
        hang.
        """
        number = next(self._numbers)
        self._waiting[number] = self._clock.now, then
        self._clock.set_patience(number, seconds + DEADLINE_GRACE, partial(self._time_out, number))
        return number

    def age(self, number: Operation) -> float | None:
        """Seconds since a command was begun; None if nobody waits for it."""
        found = self._waiting.get(number)
        return None if found is None else self._clock.now - found[0]

    def end(self, number: Operation, outcome: object) -> None:
        """Tell the caller of a command what became of it."""
        found = self._waiting.pop(number, None)
        if found is not None:
            self._clock.cancel_timer(number)
            found[1](outcome)

    def give_up(self, text: str) -> None:
        """No outcome will be known any more."""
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
    """Puts saved states in the place of the region's, one at a time: two would undo each other.

    Args:
        clock: Of the process.
        write: Has a piece of a saved state kept.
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
        """Begin a restore as soon as those before it have ended."""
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
            # Whatever became of that piece: without the last one nothing is replaced.
            error = NotWritten(f"the state was not replaced: {error}", may_have_happened=False)
        self._end(error)

    def _end(self, error: OperationError | None) -> None:
        if error is not None:
            # There is no snapshot while pieces wait for the rest. No harm if none do.
            self._write(EntryKind.RESTORE, ABANDONED, ABANDON_TIME, lambda _: None)
        self._pieces = iter(())
        self._waiting.popleft().then(error)
        if self._waiting:
            self._begin()

"""Tracks the commands whose callers are waiting for an outcome."""

from collections.abc import Iterator
from contextlib import contextmanager

import trio

from swimnomad.base.names import Operation
from swimnomad.errors import OperationError, UsageError
from swimnomad.protocol.swim.effects import Event


class PendingOperation:
    """A command in progress."""

    def __init__(self, number: Operation) -> None:
        self.number = number
        self._settled = trio.Event()
        self._event: Event | None = None
        self._error: UsageError | OperationError | None = None

    async def outcome(self) -> Event:
        """Wait for and return the event that completes the command.

        Raises:
            UsageError: If the core rejected the command.
            OperationError: If the core stopped first.
        """
        await self._settled.wait()
        if self._error is not None:
            raise self._error
        assert self._event is not None
        return self._event

    def settle(self, event: Event | None, error: UsageError | OperationError | None) -> None:
        """Wake the caller with either an event or an error."""
        self._event, self._error = event, error
        self._settled.set()


class Operations:
    """The table of pending commands; numbers start at 1 and are never reused."""

    def __init__(self) -> None:
        self._pending: dict[Operation, PendingOperation] = {}
        self._last_number = 0

    def __len__(self) -> int:
        return len(self._pending)

    @contextmanager
    def begin(self) -> Iterator[PendingOperation]:
        """Register a new operation for the duration of the block."""
        self._last_number += 1
        operation = PendingOperation(self._last_number)
        self._pending[operation.number] = operation
        try:
            yield operation
        finally:
            self._pending.pop(operation.number, None)

    def finish(self, number: Operation, event: Event) -> None:
        """Deliver an operation's outcome, if its caller is still waiting."""
        operation = self._pending.pop(number, None)
        if operation is not None:
            operation.settle(event, None)

    def refuse(self, number: Operation | None, error: UsageError) -> bool:
        """Report that the core rejected a command; return False if no caller is waiting."""
        operation = self._pending.pop(number, None) if number is not None else None
        if operation is None:
            return False
        operation.settle(None, error)
        return True

    def stop(self) -> None:
        """Fail all pending operations as indeterminate, because the core has stopped."""
        for operation in self._pending.values():
            error = OperationError(
                "the agent stopped before the outcome was known", may_have_happened=True
            )
            operation.settle(None, error)
        self._pending.clear()

"""A separate call stack, on which a process can wait in a blocking call while others run."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import NoReturn

from greenlet import getcurrent, greenlet

from swimnomad.errors import UsageError


class _Spare(threading.local):
    worker: greenlet | None = None


_spare = _Spare()
"""An idle greenlet, because starting one costs more than a typical turn."""


def _work(calls: list[Callable[[], None]]) -> NoReturn:
    while True:
        calls.pop()()  # An idle worker must not keep its last process alive.
        parent = getcurrent().parent
        assert parent is not None
        calls = parent.switch()


class CallStack:
    """Runs a function that may suspend itself at any depth."""

    def __init__(self) -> None:
        self.suspended: greenlet | None = None
        self._worker = self._caller = getcurrent()

    def run(self, function: Callable[[], None]) -> None:
        """Continue the suspended call, or else call `function`, until it returns or suspends."""
        if self.suspended is None:
            self._worker, _spare.worker = _spare.worker or greenlet(_work), None
        try:
            self._worker.parent = self._caller = getcurrent()
        except ValueError:
            raise UsageError("a node in a blocking call cannot move to another thread") from None
        # The application may have suspended in a greenlet of its own, as SQLAlchemy's are.
        target, self.suspended = self.suspended or self._worker, None
        target.switch([function])
        if self.suspended is None:
            _spare.worker = self._worker

    def suspend(self) -> None:
        """Return from `run`, and continue here at its next call."""
        self.suspended = getcurrent()
        self._caller.switch()

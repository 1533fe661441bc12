"""A separate call stack, on which a main thread can wait in a blocking call while others run."""

from collections.abc import Callable

from greenlet import getcurrent, greenlet

from swimnomad.errors import UsageError


class CallStack:
    """Runs a function that may suspend itself at any depth."""

    def __init__(self, function: Callable[[], None]) -> None:
        self._root = self._suspended = greenlet(function)
        self._caller = getcurrent()

    def run(self) -> bool:
        """Continue the function until it suspends, and return whether it has ended instead."""
        if (caller := getcurrent()) is not self._root.parent:
            try:
                self._root.parent = caller
            except ValueError:
                text = "a simulation with an app cannot change threads"
                remedy = "run it on the thread that created it, or await `to_thread` there"
                raise UsageError(f"{text}; {remedy}") from None
        self._caller = caller
        self._suspended.switch()
        return self._root.dead

    def suspend(self) -> None:
        """Return from `run`, and continue here at its next call."""
        # The application may be in a greenlet of its own, as with SQLAlchemy.
        self._suspended = getcurrent()
        self._caller.switch()

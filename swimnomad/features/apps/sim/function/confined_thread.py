"""Runs the code of an `app` on a thread that cannot open a real socket.

A thread cannot undo its confinement, and the caller's thread may need the network later, as in a
test suite or the lab. So the application gets a thread of its own, and the caller waits during
each call. A caller that is confined already runs the code itself, which is faster.
"""

import threading
from collections.abc import Callable
from typing import Any

import outcome

from swimnomad.features.apps.sim.confinement import (
    confine_thread,
    is_thread_confined,
    is_unconfined_allowed,
    unconfined_error,
)
from swimnomad.features.apps.sim.scheduler import Gate
from swimnomad.features.apps.sim.watchdog import raise_in, watchdog

GRACE_SECONDS = 1.0
"""Real time in which a call may still end after its caller was interrupted."""


class _Park(BaseException):
    """Stops for good the thread that it is raised in, even if that catches every exception."""

    def __init__(self) -> None:
        Gate().wait()  # The interpreter creates the instance in that thread.


class _Call[T]:
    """A function, and its outcome once it has ended."""

    __slots__ = ("ended", "ending", "function")

    def __init__(self, function: Callable[[], T]) -> None:
        self.function = function
        self.ending: outcome.Outcome[T] | None = None
        self.ended = Gate()

    def run(self) -> None:
        self.ending = outcome.capture(self.function)
        self.ended.open()


class ConfinedThread:
    """The thread of one run's application.

    Attributes:
        is_lost: Whether a call has not returned, so that no other can be made.

    Raises:
        UsageError: If this system cannot confine a thread, and the user has not allowed that.
    """

    def __init__(self) -> None:
        self.is_lost = False
        self._creator = threading.get_ident()
        self._thread: threading.Thread | None = None
        self._next: _Call[Any] | None = None
        self._has_next = Gate()
        if is_thread_confined() or is_unconfined_allowed():
            return
        creator = threading.current_thread()
        # As a daemon, it cannot keep Python from exiting.
        self._thread = threading.Thread(target=self._serve, name=creator.name, daemon=True)
        self._thread.start()
        vars(self._thread)["_daemonic"] = creator.daemon  # The application's threads inherit this.
        if not self.call(confine_thread):
            self.stop()
            raise unconfined_error()

    @property
    def is_available(self) -> bool:
        """Whether this thread may call it now. The garbage collector can ask on any thread."""
        is_owner = threading.get_ident() == self._creator or is_thread_confined()
        return is_owner and not self.is_lost

    def call[T](self, function: Callable[[], T]) -> T:
        """Return the result of a function that runs on the thread."""
        if self._thread is None:
            return function()
        outer_worker, watchdog.worker = watchdog.worker, self._thread.ident
        self._next = call = _Call(function)
        try:
            self._has_next.open()
            while not call.ended.wait(1):  # The watchdog cannot end a longer wait.
                pass
        except BaseException:
            self._abandon(call)
            raise
        finally:
            watchdog.worker = outer_worker
        assert call.ending is not None
        return call.ending.unwrap()

    def stop(self) -> None:
        """End the thread."""
        if self._thread is not None and not self.is_lost:
            self._has_next.open()
            self._thread.join(GRACE_SECONDS)  # The garbage collector may hold a lock that it needs.

    def _abandon(self, call: _Call[Any]) -> None:
        """Wait for a call after Ctrl-C or a hang, and give the thread up if it does not end."""
        assert self._thread is not None
        assert self._thread.ident is not None
        try:
            if call.ending is None:
                call.ended.wait(GRACE_SECONDS)
        finally:
            if call.ending is None:
                self.is_lost = True
                raise_in(self._thread.ident, _Park)

    def _serve(self) -> None:
        while self._has_next.wait() and self._next is not None:
            call, self._next = self._next, None
            call.run()
            del call  # It would keep the run from being collected.

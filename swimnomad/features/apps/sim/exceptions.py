"""Follows the exceptions that do not end a process, because something has caught them.

An `AssertionError` fails the run if it is logged or printed. Code that catches one silently, as
pydantic does in validators, has handled it. Any other exception is counted if it is logged. Both
fail the run if they end a task that nothing awaits, and an assertion also if it ends such a job of
a thread pool.
"""

# mypy: disable-error-code="attr-defined"

import asyncio
import math
import weakref
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from itertools import count
from typing import Any

from swimnomad.base.values import Value
from swimnomad.features.apps.sim.scheduler import Scheduler
from swimnomad.features.apps.sim.tracebacks import ErrorText, describe
from swimnomad.features.apps.sim.turns import (
    AWAIT_SECONDS,
    ExceptionLogged,
    Fail,
    TaskAwaited,
    TaskCrashed,
)

_IS_KNOWN = "_swimnomad_is_known"
"""The attribute that marks an exception. A list of them would keep their frames alive."""
_IS_RETRIEVED = "_swimnomad_is_retrieved"


@dataclass(slots=True)
class _CrashedTask:
    pending_error: Callable[[], BaseException | None]
    """Returns its exception, until something has retrieved that."""
    time: float
    is_announced: bool = False


class CaughtExceptions:
    """The caught exceptions of one process.

    Args:
        scheduler: The scheduler of the process.
        fail: Ends the process because of an exception that was raised some seconds earlier.
    """

    def __init__(self, scheduler: Scheduler, fail: Callable[[BaseException, float], None]) -> None:
        self._scheduler, self._fail = scheduler, fail
        self._assertions: list[AssertionError] = []
        self._failed_origins: set[str] = set()
        self._logged: list[ExceptionLogged] = []
        self._has_logged = False
        self._crashed: dict[int, _CrashedTask] = {}
        self._task_numbers = count()
        self.has_work = False
        """Whether `end_turn` must be called."""

    def note_assertion(self, error: BaseException | None) -> bool:
        """Fail the run if an exception is, or was caused by, an `AssertionError`."""
        assertion = None if error is None else _assertion_in(error)
        if assertion is not None and _mark(assertion):
            self._assertions.append(assertion)
            self.has_work = True
        return assertion is not None

    def note_logged(self, error: BaseException) -> None:
        """Count an exception that is being logged, unless it fails the run."""
        if not self.note_assertion(error) and isinstance(error, Exception) and _mark(error):
            is_first, self._has_logged = not self._has_logged, True
            self._logged.append(ExceptionLogged(describe(error) if is_first else None))
            self.has_work = True

    def note_task_end(self, task: asyncio.Future[Any]) -> None:
        """Look at the exception of a task that is done, without retrieving it."""
        if task._log_traceback:
            self._follow(partial(_pending_in_task, weakref.ref(task)))

    def note_job_end(self, error: BaseException | None) -> None:
        """Follow the failed assertion of a pool's job, which the pool would keep to itself."""
        if error is not None and _assertion_in(error):
            self._follow(partial(_pending_in_job, error, error.__traceback__))

    def note_retrieved(self, error: BaseException) -> None:
        """Stop following the exception of a job, because the application has asked for it."""
        if _assertion_in(error):
            vars(error)[_IS_RETRIEVED] = True

    def note_wrapped_job_end(self, future: asyncio.Future[Any]) -> None:
        """Follow the failed assertion of a job into the asyncio future that has taken it over."""
        if future._exception is not None and _assertion_in(future._exception):
            self.note_retrieved(future._exception)
            self.note_task_end(future)

    def _follow(self, pending_error: Callable[[], BaseException | None]) -> None:
        self._crashed[next(self._task_numbers)] = _CrashedTask(pending_error, self._scheduler.now)
        self.has_work = True

    def note_loop_error(self, context: dict[str, Any]) -> bool:
        """Fail because of an error in an asyncio loop, unless it is harmless. Return which."""
        error = context.get("exception")
        # A transport leaves its error in a plain future, for a `wait_closed` that may never come.
        if isinstance(error, OSError) and type(context.get("future")) is asyncio.Future:
            return False
        if error is None or isinstance(error, asyncio.CancelledError):
            return False
        self._fail(error, 0.0)
        return True

    def has_reported(self, error: BaseException) -> bool:
        """Return whether an exception has already failed the run, in an earlier turn."""
        return _IS_KNOWN in vars(error) and describe(error).origin in self._failed_origins

    def end_turn(self, fatal: BaseException | None) -> tuple[list[Value], float]:
        """Return the effects of this turn, and the time by which another one is needed.

        Args:
            fatal: The exception that has ended the process in this turn, if any.
        """
        effects: list[Value] = [*self._logged, *self._task_effects()]
        assertions, self._assertions, self._logged = self._assertions, [], []
        for assertion in assertions:
            origin = describe(assertion).origin
            is_fatal = fatal is not None and _assertion_in(fatal) is assertion
            if not is_fatal and origin not in self._failed_origins:
                self._failed_origins.add(origin)
                effects.append(Fail(assertion, is_fatal=False))
        self.has_work = bool(self._crashed)
        crash_times = (crashed.time for crashed in self._crashed.values())
        return effects, min(crash_times, default=math.inf) + AWAIT_SECONDS

    def _task_effects(self) -> Iterator[Value]:
        for number, crashed in list(self._crashed.items()):
            error, ago = crashed.pending_error(), self._scheduler.now - crashed.time
            if error is None:
                del self._crashed[number]
                if crashed.is_announced:
                    yield TaskAwaited(number)
            elif self._scheduler.now >= crashed.time + AWAIT_SECONDS:
                error.add_note(f"Nothing awaited this task within {AWAIT_SECONDS:g} s.")
                self._fail(error, ago)
                del self._crashed[number]
                yield TaskAwaited(number)
            elif not crashed.is_announced:
                crashed.is_announced = True
                yield TaskCrashed(number, _describe(error))


def _pending_in_task(reference: weakref.ref[asyncio.Future[Any]]) -> BaseException | None:
    # A task that was collected without being awaited has reported that to its loop.
    task = reference()
    return task._exception if task is not None and task._log_traceback else None


def _pending_in_job(error: BaseException, traceback: object) -> BaseException | None:
    was_raised_again = error.__traceback__ is not traceback
    return None if was_raised_again or _IS_RETRIEVED in vars(error) else error


def _mark(error: BaseException) -> bool:
    """Mark an exception as known, and return whether it was new."""
    is_new = _IS_KNOWN not in vars(error)
    vars(error)[_IS_KNOWN] = True
    return is_new


def _describe(error: BaseException) -> ErrorText:
    """Describe an exception. The hooks would take that for the application logging it."""
    is_new = _mark(error)
    text = describe(error)
    if is_new:
        del vars(error)[_IS_KNOWN]
    return text


def _assertion_in(error: BaseException) -> AssertionError | None:
    """Search an exception, its causes and its members, as its traceback would show them."""
    waiting, seen = [error], set()
    while waiting:
        if isinstance(current := waiting.pop(), AssertionError):
            return current
        if id(current) not in seen:
            seen.add(id(current))
            cause = current.__cause__ if current.__suppress_context__ else current.__context__
            waiting += [] if cause is None else [cause]
            waiting += current.exceptions if isinstance(current, BaseExceptionGroup) else ()
    return None

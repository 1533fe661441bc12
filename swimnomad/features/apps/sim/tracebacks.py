"""Describes the errors of a process, including those that did not unwind its stack."""

import inspect
import re
import sys
import traceback
from types import FrameType, TracebackType

from swimnomad.base.redaction import redact
from swimnomad.base.texts import printable
from swimnomad.base.values import Value

_LIBRARIES = re.compile(
    r"(swimnomad\.(sim|features|scenario|tools|live\.embed)"  # The rest may be the program itself.
    r"|asyncio|trio|concurrent|contextlib|selectors|threading|runpy|_pyio)\b"
)
"""The packages whose frames say nothing about the user's code."""


class ErrorText(Value, frozen=True):
    """An exception as text, which is safe to print."""

    headline: str
    origin: str
    """Its type and the place at which it was raised, without anything that varies."""
    traceback: str


class ProgramError(Exception):
    """An error in a child process, whose own exception cannot be sent."""

    def __init__(self, text: ErrorText) -> None:
        super().__init__(text)
        self.text = text

    def __str__(self) -> str:
        return self.text.traceback


def message_of(error: BaseException) -> str:
    """Return `str(error)`, which runs the application's code and so may fail."""
    try:
        return str(error)
    except Exception, SystemExit:
        return "<exception str() failed>"


def describe(error: BaseException) -> ErrorText:
    """Describe an exception, without the frames of the simulator and of the event loop."""
    if isinstance(error, ProgramError):
        return error.text
    report = traceback.TracebackException.from_exception(error)
    frames = zip(report.stack, traceback.walk_tb(error.__traceback__), strict=False)
    report.stack[:] = [shown for shown, (frame, _) in frames if not _is_library(frame)]
    kind = type(error).__name__
    headline = ": ".join([kind, *redact(message_of(error), of_program=True).splitlines()[:1]])
    origin = "".join(f" in {last.name}, line {last.lineno}" for last in report.stack[-1:])
    text = printable(redact("".join(report.format()), of_program=True), keep="\n").rstrip()
    return ErrorText(printable(headline), printable(kind + origin), text)


def _is_library(frame: FrameType) -> bool:
    return bool(_LIBRARIES.match(str(frame.f_globals.get("__name__", ""))))


def traceback_to(frame: FrameType | None) -> TracebackType | None:
    """Return a traceback that ends in a frame."""
    chain = None
    while frame is not None:
        # The jump at the end of a loop may have no line.
        line = frame.f_lineno or frame.f_code.co_firstlineno
        chain, frame = TracebackType(chain, frame, frame.f_lasti, line), frame.f_back
    return chain


class TaskSampler:
    """Finds the coroutine that keeps an event loop busy, whichever library that loop is from.

    Attributes:
        deepest: The longest traceback of a coroutine that has run between `start` and `stop`.
    """

    def __init__(self) -> None:
        self.deepest: TracebackType | None = None
        self._depth = 0
        self._previous = sys.getprofile()

    def start(self) -> None:
        sys.setprofile(self._sample)

    def stop(self) -> None:
        sys.setprofile(self._previous if callable(self._previous) else None)

    def _sample(self, frame: FrameType, *_: object) -> None:
        if frame.f_code.co_flags & inspect.CO_COROUTINE and not _is_library(frame):
            depth = sum(1 for _ in traceback.walk_stack(frame))
            if depth > self._depth:
                self._depth, self.deepest = depth, traceback_to(frame)

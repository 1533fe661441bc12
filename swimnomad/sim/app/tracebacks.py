"""Tracebacks for errors that the simulator finds, which did not unwind the application's stack."""

from __future__ import annotations

import sys
import traceback
from collections.abc import Iterable
from types import FrameType, TracebackType


def current_traceback() -> TracebackType | None:
    """Return a traceback that ends in the caller."""
    return _chain(frame for frame, _ in traceback.walk_stack(sys._getframe(1)))


def coroutine_traceback(coroutine: object) -> TracebackType | None:
    """Return a traceback that ends where a coroutine is suspended."""
    frames = []
    while frame := getattr(coroutine, "cr_frame", None):
        frames.append(frame)
        coroutine = getattr(coroutine, "cr_await", None)
    return _chain(reversed(frames))


def _chain(innermost_first: Iterable[FrameType]) -> TracebackType | None:
    chain = None
    for frame in innermost_first:
        # The jump at the end of a loop may have no line.
        line = frame.f_lineno or frame.f_code.co_firstlineno
        chain = TracebackType(chain, frame, frame.f_lasti, line)
    return chain

"""Describes the exceptions of the user's application."""

from __future__ import annotations

import traceback

from swimnomad.base.redaction import redact
from swimnomad.base.texts import printable
from swimnomad.scenario.runtime.result import AppError, CheckResult
from swimnomad.scenario.spec.units import show_seconds

APP_PASSED = CheckResult("app", True, "no exception", "the application raised no exception")
_LIBRARIES = ("swimnomad", "asyncio", "trio", "concurrent", "contextlib")


def message_of(error: BaseException) -> str:
    """Return `str(error)`, which runs the application's code and so may fail."""
    try:
        return str(error)
    except (Exception, SystemExit):
        return "<exception str() failed>"


def app_error(node: str, time: float, error: BaseException) -> AppError:
    """Describe an exception, without the frames of swimnomad and of the event loop."""
    report = traceback.TracebackException.from_exception(error)
    frames = zip(report.stack, traceback.walk_tb(error.__traceback__), strict=False)
    report.stack[:] = [
        shown
        for shown, (frame, _) in frames
        if frame.f_globals.get("__name__", "").partition(".")[0] not in _LIBRARIES
    ]
    kind = type(error).__name__
    headline = ": ".join([kind, *redact(message_of(error)).splitlines()[:1]])
    origin = "".join(f" in {last.name}, line {last.lineno}" for last in report.stack[-1:])
    text = printable(redact("".join(report.format())), keep="\n").rstrip()
    return AppError(node, round(time, 6), printable(headline), printable(kind + origin), text)


def app_check(error: AppError, seed: int | str) -> CheckResult:
    """Return the failed check that an exception counts as."""
    where = f"{error.node} at {show_seconds(error.time_s)}, seed {seed}"
    return CheckResult(APP_PASSED.name, False, APP_PASSED.expected, f"{where}: {error.error}")

"""The places at which a process reveals an exception that it has caught."""

# ruff: noqa: ANN401 - wraps methods of any signature

import asyncio
import logging
import sys
from collections.abc import Callable
from functools import wraps
from traceback import TracebackException
from typing import Any

from swimnomad.features.apps.sim.hooks.redirect import Simulated, original
from swimnomad.features.apps.sim.process import Process, running

_Loop = asyncio.BaseEventLoop


def install() -> None:
    is_enabled_for = logging.Logger.isEnabledFor

    @wraps(is_enabled_for)
    def watch_level(logger: logging.Logger, level: int) -> bool:
        """See the warnings and errors that a log level hides, too."""
        if level >= logging.WARNING:
            note_output()
        return is_enabled_for(logger, level)

    logging.Logger.isEnabledFor = watch_level  # type: ignore[assignment, method-assign]


def note_output() -> None:
    """Fail the run if the current process prints or logs while it handles an `AssertionError`."""
    if (error := sys.exception()) is not None and (process := running.process) is not None:
        process.exceptions.note_assertion(error)


def watch_stream(stream: Any) -> None:
    """Call `note_output` for each write to a text stream."""
    write: Callable[[str], int] = stream.write

    def watched_write(text: str) -> int:
        note_output()
        return write(text)

    stream.write = watched_write


def _handle(process: Process, logger: logging.Logger, record: logging.LogRecord) -> Any:
    note_output()
    arguments = record.args if isinstance(record.args, tuple) else ()
    for value in (*(record.exc_info or ()), record.msg, *arguments):
        if isinstance(value, BaseException):
            process.exceptions.note_logged(value)
    return original(logging.Logger, "handle")(logger, record)


def _format(process: Process, report: Any, /, *arguments: Any, **options: Any) -> None:
    """See the exceptions that `traceback` formats, as for `socketserver` and loguru."""
    is_cause = options.get("_seen") is not None
    if not is_cause and len(arguments) > 1 and isinstance(arguments[1], BaseException):
        process.exceptions.note_logged(arguments[1])
    original(TracebackException, "__init__")(report, *arguments, **options)


def _call_exception_handler(process: Process, loop: _Loop, context: dict[str, Any]) -> None:
    # The application's own handler may deal with any error but a crashed task.
    if loop.get_exception_handler() is None or isinstance(context.get("future"), asyncio.Task):
        process.exceptions.note_loop_error(context)
    original(_Loop, "call_exception_handler")(loop, context)


def _unraisable(process: Process, report: Any) -> None:
    """See the exceptions of finalizers and exit functions, which Python prints and ignores."""
    if report.exc_value is not None:
        process.exceptions.note_logged(report.exc_value)
    original(sys, "unraisablehook")(report)


FUNCTIONS: dict[str, Simulated] = {"sys:unraisablehook": _unraisable}
METHODS: list[tuple[type, str, Simulated]] = [
    (logging.Logger, "handle", _handle),
    (TracebackException, "__init__", _format),
    (_Loop, "call_exception_handler", _call_exception_handler),
]

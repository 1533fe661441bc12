"""The command line: one module per subcommand, imported on demand. Start with `root.py`.

The exit status is 0 on success, 1 if an operation or a check failed or its outcome is unknown,
and 2 for invalid usage or an invalid file. Errors go to standard error, one line each.
"""

import glob
import io
import os
import sys
from collections.abc import Sequence
from contextlib import nullcontext
from typing import TextIO

import click

from swimnomad.base.platforms import IS_WINDOWS
from swimnomad.cli.common.escaping import output_escaped
from swimnomad.cli.common.failures import OPERATION_FAILED, describe, exit_status
from swimnomad.cli.common.pipes import is_broken_pipe, stream_errors_deferred
from swimnomad.errors import DISK_FULL
lazy from swimnomad.cli.root import SECTIONS
lazy from swimnomad.cli.root import root as root_command


def main(arguments: Sequence[str] | None = None) -> int:
    """Run one command line and return the exit status.

    Args:
        arguments: The arguments after the program name. Defaults to `sys.argv[1:]`.
    """
    _accept_any_text()
    words = _command_line() if arguments is None else list(arguments)
    # The other commands, such as `monitor`, may print until their reader exits.
    writes_files = bool(words) and words[0] in (*SECTIONS["simulate"], "tls")
    try:
        with stream_errors_deferred() if writes_files else nullcontext(), output_escaped():
            outcome = root_command.main(args=words, prog_name="swimnomad", standalone_mode=False)
        sys.stdout.flush()
    except SystemExit:
        # After a broken pipe, Click silences the streams and exits, but it saw only their wrappers.
        for stream in filter(None, (sys.stdout, sys.stderr)):
            try:
                stream.flush()
            except BrokenPipeError:
                _drop_output(stream)
        raise
    except OSError as error:
        if is_broken_pipe(error):
            _drop_output(sys.stdout)
            return OPERATION_FAILED
        if error.errno not in DISK_FULL:
            raise
        _drop_output(sys.stdout)
        target = error.filename or "the output"
        _echo_error(f"swimnomad: cannot write {target}: {os.strerror(error.errno)}")
        return OPERATION_FAILED
    except Exception as error:
        if (status := exit_status(error)) is None:
            raise
        _echo_error(describe(error, words))
        return status
    return outcome if isinstance(outcome, int) else 0


def _echo_error(text: str) -> None:
    try:
        with output_escaped():
            click.echo(text, err=True, color=True)
    except BrokenPipeError:
        _drop_output(sys.stderr)


def _command_line() -> list[str]:
    """Return the arguments, with wildcards expanded on Windows, whose shells do not do that."""
    words = []
    for word in sys.argv[1:]:
        is_pattern = IS_WINDOWS and ("*" in word or "?" in word)
        words += (sorted(glob.glob(word)) if is_pattern else []) or [word]
    return words


def _accept_any_text() -> None:
    """Keep output from failing on a character that the locale's encoding lacks."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper) and stream.encoding.lower() != "utf-8":
            # Windows gives redirected output a legacy code page, but JSON and YAML must be UTF-8.
            stream.reconfigure(encoding="utf-8" if IS_WINDOWS else None, errors="backslashreplace")


def _drop_output(stream: TextIO) -> None:
    """Discard buffered output, so that Python's flush at exit does not fail again."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())

"""Lets a command finish its output files after a standard stream has failed.

The reader of a pipe, such as `head`, may have exited, or the stream may lead to a full disk.
"""

import errno
import io
import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, redirect_stderr, redirect_stdout
from pathlib import Path
from typing import TYPE_CHECKING

import click

from swimnomad.base.outputs import STDOUT
from swimnomad.base.platforms import IS_WINDOWS

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer


def is_broken_pipe(error: OSError) -> bool:
    """Return whether the reader of a pipe has closed it. Windows reports that as EINVAL."""
    is_invalid = error.errno == errno.EINVAL and error.filename is None
    return isinstance(error, BrokenPipeError) or (IS_WINDOWS and is_invalid)


class _Stream(io.FileIO):
    """A standard stream that survives a write error, so that output files are still written."""

    error: OSError | None = None

    def write(self, data: ReadableBuffer, /) -> int:
        try:
            return super().write(data)
        except OSError as error:
            self.error = error
            with open(os.devnull, "wb") as null:
                os.dup2(null.fileno(), self.fileno())
            if not _has_file_option():
                raise
            return super().write(data)


def _has_file_option() -> bool:
    context = click.get_current_context(silent=True)
    if context is None:
        return False
    options = [option for option in context.command.params if isinstance(option, click.Option)]
    values = (context.params.get(option.name or "") for option in options)
    return any(isinstance(value, Path) and value != STDOUT for value in values)


@contextmanager
def stream_errors_deferred() -> Iterator[None]:
    """Defer a standard stream's error to the end of the block, if the command writes files."""
    streams = []
    with ExitStack() as stack:
        for stream, original, redirect in (
            (sys.stdout, sys.__stdout__, redirect_stdout),
            (sys.stderr, sys.__stderr__, redirect_stderr),
        ):
            if stream is original and stream and not stream.isatty():
                stream.flush()
                streams.append(_Stream(stream.fileno(), "w", closefd=False))
                buffer = io.BufferedWriter(streams[-1])
                by_line = stream is sys.stderr or not stream.seekable()
                text = io.TextIOWrapper(
                    buffer, stream.encoding, stream.errors, line_buffering=by_line
                )
                stack.enter_context(redirect(text))
                stack.callback(text.flush)
        yield
    if error := next((stream.error for stream in streams if stream.error), None):
        raise error

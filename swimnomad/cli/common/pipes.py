"""Lets a command finish its output files after the reader of a pipe, such as `head`, has exited."""

from __future__ import annotations

import errno
import io
import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, redirect_stderr, redirect_stdout
from pathlib import Path
from typing import TYPE_CHECKING

import click

from swimnomad.base.platforms import IS_WINDOWS
from swimnomad.cli.common.failures import STDOUT

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer


def is_broken_pipe(error: OSError) -> bool:
    """Return whether the reader of a pipe has closed it. Windows reports that as EINVAL."""
    is_invalid = error.errno == errno.EINVAL and error.filename is None
    return isinstance(error, BrokenPipeError) or (IS_WINDOWS and is_invalid)


class _Pipe(io.FileIO):
    """A standard stream that survives a closed pipe, so that output files are still written."""

    is_broken = False

    def write(self, data: ReadableBuffer, /) -> int:
        try:
            return super().write(data)
        except OSError as error:
            if not is_broken_pipe(error):
                raise
            self.is_broken = True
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
def broken_pipes_deferred() -> Iterator[None]:
    """Defer `BrokenPipeError` to the end of the block, if the command writes output files."""
    pipes = []
    with ExitStack() as stack:
        for stream, original, redirect in (
            (sys.stdout, sys.__stdout__, redirect_stdout),
            (sys.stderr, sys.__stderr__, redirect_stderr),
        ):
            if stream is original and stream and not stream.isatty() and not stream.seekable():
                stream.flush()
                pipes.append(_Pipe(stream.fileno(), "w", closefd=False))
                buffer = io.BufferedWriter(pipes[-1])
                text = io.TextIOWrapper(buffer, stream.encoding, stream.errors, line_buffering=True)
                stack.enter_context(redirect(text))
                stack.callback(text.flush)
        yield
    if any(pipe.is_broken for pipe in pipes):
        raise BrokenPipeError

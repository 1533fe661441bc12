"""The command line: one module per subcommand, imported on demand. Start with `root.py`.

The exit status is 0 on success, 1 if an operation or a check failed or its outcome is unknown,
and 2 for invalid usage or an invalid file. Errors go to standard error, one line each.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence

import click

from swimnomad.base.texts import printable
from swimnomad.cli.common.failures import OPERATION_FAILED, describe, exit_status
from swimnomad.errors import DISK_FULL


def main(arguments: Sequence[str] | None = None) -> int:
    """Run one command line and return the exit status.

    Args:
        arguments: The arguments after the program name. Defaults to `sys.argv[1:]`.
    """
    from swimnomad.cli.root import root

    words = sys.argv[1:] if arguments is None else list(arguments)
    try:
        outcome = root.main(args=words, prog_name="swimnomad", standalone_mode=False)
        sys.stdout.flush()
    except BrokenPipeError:
        _drop_output()  # The reader, such as `| head`, closed the pipe.
        return OPERATION_FAILED
    except OSError as error:
        if error.errno not in DISK_FULL:
            raise
        _drop_output()
        click.echo(f"swimnomad: cannot write the output: {os.strerror(error.errno)}", err=True)
        return OPERATION_FAILED
    except Exception as error:
        if (status := exit_status(error)) is None:
            raise
        # The message may quote an agent or a member name, so escape control characters.
        click.echo(printable(describe(error, words), keep="\n\t"), err=True)
        return status
    return outcome if isinstance(outcome, int) else 0


def _drop_output() -> None:
    """Discard buffered output, so that Python's flush at exit does not fail again."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())

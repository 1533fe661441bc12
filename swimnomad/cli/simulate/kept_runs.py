"""Where commands keep the results of simulated runs: the option `--keep`, alike in all of them."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.options import option

if TYPE_CHECKING:
    from swimnomad.tools.sweep.store import RunStore


def keep_option(command: Callable[..., object]) -> Callable[..., object]:
    """Give a command `--keep`; the function gets it as `keep`, for `open_store`."""
    add = option(
        "--keep",
        type=click.Path(path_type=Path, file_okay=False),
        metavar="DIR",
        help="Where results are kept, so that no run is done twice."
        " [default: ~/.cache/swimnomad/runs]",
    )
    return add(command)


def open_store(folder: Path | None, command: str) -> RunStore | None:
    """Open the result cache, or warn and return None if the command has to run without it.

    Args:
        folder: The value of `--keep`; None for the default directory.
        command: The command's name, for warnings.

    Raises:
        UsageError: If the directory named by `--keep` is unusable, except for a full disk.
    """
    from swimnomad.errors import UsageError
    from swimnomad.tools.sweep.store import CacheUnavailable, RunStore, default_folder

    def warn(text: str) -> None:
        click.echo(f"swimnomad {command}: warning: {text}", err=True)

    try:
        return RunStore(folder or default_folder(), warn)
    except UsageError as error:
        if folder is not None and not isinstance(error, CacheUnavailable):
            raise
        warn(f"{error}; continuing without a cache (--keep DIR names another folder)")
        return None

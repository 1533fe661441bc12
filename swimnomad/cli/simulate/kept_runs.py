"""The shared option `--cache-dir`, which locates the cache of simulation results."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.options import option

if TYPE_CHECKING:
    from swimnomad.tools.sweep.store import RunStore


def cache_option(command: Callable[..., object]) -> Callable[..., object]:
    """Add `--cache-dir` and its alias `--keep` to a command, passed to it as `cache_dir`."""
    add = option(
        "--cache-dir",
        "--keep",
        "cache_dir",
        type=click.Path(path_type=Path, file_okay=False),
        metavar="DIR",
        help="Directory for caching results, so that runs are not repeated."
        " [default: ~/.cache/swimnomad/runs]",
    )
    return add(command)


def open_store(directory: Path | None, command: str) -> RunStore | None:
    """Open the result cache, or warn and return None if the command has to run without it.

    The cache is closed when the command ends.

    Args:
        directory: The value of `--cache-dir`; None for the default directory.
        command: The command's name, for warnings.

    Raises:
        UsageError: If the directory named by `--cache-dir` is unusable, except for a full disk.
    """
    from swimnomad.errors import UsageError
    from swimnomad.tools.sweep.store import CacheUnavailable, RunStore, default_folder

    def warn(text: str) -> None:
        click.echo(f"swimnomad {command}: warning: {text}", err=True)

    try:
        store = RunStore(directory or default_folder(), warn)
        return click.get_current_context().with_resource(store)
    except UsageError as error:
        if directory is not None and not isinstance(error, CacheUnavailable):
            raise
        warn(f"{error}; continuing without a cache (use --cache-dir to choose another directory)")
        return None

"""The shared options that select where runs execute and where their results are cached."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

import click

from swimnomad.cli.common.options import option, option_reader
from swimnomad.errors import UsageError
lazy from swimnomad.scenario.files.capacity import running_elsewhere
lazy from swimnomad.scenario.steps.base.scenario import Scenario
lazy from swimnomad.tools.engines import Engine, open_engine
lazy from swimnomad.tools.engines.dask_connection import scheduler_address
lazy from swimnomad.tools.sweep.store import CacheUnavailable, RunStore, default_folder

JOBS_MAX = 1024


@option_reader
def _use_cluster(text: str) -> str:
    """Check the address, and let the command load scenarios that only the workers can hold."""
    # The root context is closed even if a later option is invalid.
    click.get_current_context().find_root().with_resource(running_elsewhere())
    return scheduler_address(text)


def engine_options(command: Callable[..., object]) -> Callable[..., object]:
    """Add `--jobs` and `--cluster` to a command."""
    jobs = option(
        "--jobs",
        type=click.IntRange(1, JOBS_MAX),
        metavar="N",
        help="Number of parallel runs. Does not affect the results. [default: one per core]",
    )
    cluster = option(
        "--cluster",
        metavar="URL",
        callback=_use_cluster,
        help="Run on the Dask cluster with this scheduler address, such as tcp://HOST:8786.",
    )
    return jobs(cluster(command))


@contextmanager
def opened_engine(
    jobs: int | None, cluster: str | None, scenarios: Iterable[Scenario] = (), on: str = "sim"
) -> Iterator[Engine]:
    """Open the engine that `--jobs` or `--cluster` selects, and close it after the block.

    The workers of a cluster are checked for runs of `scenarios` on the simulator `on`.

    Raises:
        click.UsageError: If both are given.
        UsageError: If a worker has too little memory.
    """
    if jobs is not None and cluster is not None:
        text = "--jobs and --cluster cannot be combined: the cluster's workers set the parallelism"
        raise click.UsageError(text)
    with open_engine(jobs, cluster, _notify, scenarios, on) as engine:
        yield engine


def _notify(text: str) -> None:
    click.echo(f"swimnomad: {text}", err=True)


def cache_option(command: Callable[..., object]) -> Callable[..., object]:
    """Add `--cache-dir` to a command, passed to it as `cache_dir`."""
    add = option(
        "--cache-dir",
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

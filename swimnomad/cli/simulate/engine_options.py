"""The shared options `--jobs` and `--cluster`, which select where runs execute."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.options import option, option_reader

if TYPE_CHECKING:
    from swimnomad.tools.engines import Engine

JOBS_MAX = 1024


@option_reader
def _check_address(text: str) -> str:
    from swimnomad.tools.engines.dask_connection import scheduler_address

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
        callback=_check_address,
        help="Run on the Dask cluster with this scheduler address, such as tcp://HOST:8786.",
    )
    return jobs(cluster(command))


@contextmanager
def opened_engine(jobs: int | None, cluster: str | None) -> Iterator[Engine]:
    """Open the engine that `--jobs` or `--cluster` selects, and close it after the block.

    Raises:
        click.UsageError: If both are given.
    """
    from swimnomad.tools.engines import open_engine

    if jobs is not None and cluster is not None:
        text = "--jobs and --cluster cannot be combined: the cluster's workers set the parallelism"
        raise click.UsageError(text)
    with open_engine(jobs, cluster, _notify) as engine:
        yield engine


def _notify(text: str) -> None:
    click.echo(f"swimnomad: {text}", err=True)

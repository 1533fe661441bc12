"""Where many runs happen: the options `--jobs` and `--cluster`, alike in all commands."""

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
    """Give a command `--jobs` and `--cluster`; the function gets them as `jobs` and `cluster`."""
    jobs = option(
        "--jobs",
        type=click.IntRange(1, JOBS_MAX),
        metavar="N",
        help="Runs at one time on this machine; results do not depend on it. [default: one a core]",
    )
    cluster = option(
        "--cluster",
        metavar="URL",
        callback=_check_address,
        help="Run on the Dask cluster whose scheduler is there, as tcp://HOST:8786.",
    )
    return jobs(cluster(command))


@contextmanager
def opened_engine(jobs: int | None, cluster: str | None) -> Iterator[Engine]:
    """The engine that the options ask for, for the length of the block.

    Raises:
        click.UsageError: If both are given.
    """
    from swimnomad.tools.engines import open_engine

    if jobs is not None and cluster is not None:
        text = "--jobs and --cluster were both given: a cluster has as many as it has workers"
        raise click.UsageError(text)
    with open_engine(jobs, cluster, _tell) as engine:
        yield engine


def _tell(text: str) -> None:
    click.echo(f"swimnomad: {text}", err=True)

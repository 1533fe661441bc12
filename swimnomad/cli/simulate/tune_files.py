"""Helpers that save `swimnomad tune` results as scenarios and verify them on real agents."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.failures import writing

if TYPE_CHECKING:
    from swimnomad.tools.tune.advice import Advice
    from swimnomad.tools.tune.targets import Targets

SIM_RUNS = 100
"""Number of simulated runs used as the baseline for a real run."""


def check_real(targets: Targets, backend: str) -> None:
    """Check before the search that `backend` can run the resulting scenarios.

    Raises:
        UsageError: If it cannot.
    """
    from swimnomad.scenario.files.loader import check_scenario
    from swimnomad.scenario.run import check_machine
    from swimnomad.tools.tune.saving import demonstration

    check_machine(backend)
    check_scenario(demonstration("--check", targets, targets.current), backend)


def make_directory(directory: Path) -> None:
    """Create the `--save` directory up front, so that a long search does not end in an error."""
    from swimnomad.errors import error_text

    try:
        directory.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise click.UsageError(f"--save: {directory}: {error_text(error)}") from None


def saved_path(directory: Path, name: str) -> Path:
    """Return the path of the scenario file that `--save` writes for the named settings."""
    return directory / f"{name.replace(' ', '-')}.yaml"


@contextmanager
def saved(advice: Advice, directory: Path | None) -> Iterator[Sequence[Path]]:
    """Write scenarios for the recommended and baseline settings, and yield their paths.

    If `directory` is None, the files are temporary and are deleted after the block.
    """
    from swimnomad.scenario.files.writing import to_yaml
    from swimnomad.tools.tune.saving import demonstration

    shown = [one for one in advice.options if one.name in ("recommended", advice.targets.baseline)]
    with TemporaryDirectory() as other:
        files = [saved_path(directory or Path(other), one.name) for one in shown]
        for file, one in zip(files, shown, strict=True):
            scenario = demonstration(file.stem, advice.targets, one.timings)
            with writing(file):
                file.write_text(
                    to_yaml(scenario, f"Gossip settings: {one.name}."), encoding="utf-8"
                )
        if directory is not None:
            words = " ".join(map(str, files))
            click.echo(f"\nsaved: {words}", err=True)
        yield files


def compare_files(files: Sequence[Path], backend: str, seed: int) -> bool:
    """Compare each scenario on real agents with the simulator; return whether any differs."""
    from swimnomad.cli.simulate.compare import compare_file

    differs = False
    for file in files:
        click.echo()
        differs |= compare_file(file, backend, SIM_RUNS, seed)
    return differs

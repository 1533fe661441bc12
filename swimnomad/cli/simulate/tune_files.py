"""What `swimnomad tune` writes for `run`, and how real agents do with it."""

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
    from swimnomad.tools.tune.wishes import Wishes

SIM_RUNS = 100
"""Simulated runs that a real one is compared with."""


def check_real(wishes: Wishes, backend: str) -> None:
    """Make sure, before the search, that real agents can run what it will find.

    Raises:
        UsageError: If not; says what is in the way.
    """
    from swimnomad.scenario.files.loader import check_scenario
    from swimnomad.scenario.run import check_machine
    from swimnomad.tools.tune.saving import demonstration
    from swimnomad.tools.tune.timings import timings_of

    check_machine(backend)
    check_scenario(demonstration("--check", wishes, timings_of(wishes.profile)), backend)


def make_folder(folder: Path) -> None:
    """Refuse before the search what could not be written after it."""
    from swimnomad.errors import error_text

    try:
        folder.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise click.UsageError(f"--save: {folder}: {error_text(error)}") from None


def saved_path(folder: Path, name: str) -> Path:
    """Return the scenario file that `--save` writes for the settings with this name."""
    return folder / f"{name.replace(' ', '-')}.yaml"


@contextmanager
def saved(advice: Advice, folder: Path | None) -> Iterator[Sequence[Path]]:
    """The scenarios of the recommended settings and of the profile's, as files.

    Without a folder they are there for the length of the block.
    """
    from swimnomad.scenario.files.writing import to_yaml
    from swimnomad.tools.tune.saving import demonstration

    shown = [one for one in advice.options if one.name.startswith(("recommended", "profile"))]
    with TemporaryDirectory() as other:
        files = [saved_path(folder or Path(other), one.name) for one in shown]
        for file, one in zip(files, shown, strict=True):
            scenario = demonstration(file.stem, advice.wishes, one.timings)
            with writing(file):
                file.write_text(
                    to_yaml(scenario, f"Gossip settings: {one.name}."), encoding="utf-8"
                )
        if folder is not None:
            words = " ".join(map(str, files))
            click.echo(f"\nsaved: {words}", err=True)
        yield files


def compare_files(files: Sequence[Path], backend: str, seed: int) -> bool:
    """Run scenarios on real agents beside the simulator; return whether any differs."""
    from swimnomad.cli.simulate.compare import compare_file

    differs = False
    for file in files:
        click.echo()
        differs |= compare_file(file, backend, SIM_RUNS, seed)
    return differs

"""The options that `run` shares with other commands."""

from __future__ import annotations

import re
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.failures import STDOUT
from swimnomad.cli.common.options import option, option_reader
from swimnomad.scenario.spec.quantities import LARGE

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from swimnomad.base.junit import Suite
    from swimnomad.scenario.steps.base.kinds import Scenario
    from swimnomad.tools.sweep.grid import Setting

SEED_MAX = 2**63 - 1
"""The largest seed, chosen so that JSON readers can parse it as a signed 64-bit integer."""
SEEDS_MAX = 1_000_000


@option_reader
def _parse_seeds(text: str) -> range:
    match = re.fullmatch(r"(\d{1,19})\.\.(\d{1,19})", text, re.ASCII)
    seeds = range(int(match[1]), int(match[2]) + 1) if match else range(0)
    if not seeds or seeds[-1] > SEED_MAX or len(seeds) > SEEDS_MAX:
        raise click.BadParameter(
            f"expected a range A..B such as 1..20, with A <= B and at most {SEEDS_MAX} seeds,"
            f" got {text!r}"
        )
    return seeds


@option_reader
def parse_settings(texts: tuple[str, ...]) -> tuple[Setting, ...]:
    if not texts:  # Most runs need not import the sweep's modules.
        return ()
    from swimnomad.tools.sweep.grid import parse_setting

    return tuple(map(parse_setting, texts))


seeds_option = partial(
    option,
    "--seeds",
    callback=_parse_seeds,
    metavar="A..B",
    help="Run every seed from A to B.",
)


simulator_option = option(
    "--on",
    # Not read from the capabilities table, which is too slow to import for --help.
    type=click.Choice(["auto", "sim", "model"]),
    default="auto",
    show_default=True,
    help=f"Exact simulator or large-cluster model. auto selects the model above {LARGE:,} members.",
)


skip_idle_option = option(
    "--skip-idle", is_flag=True, help="Skip the time in which nothing can change (sim only)."
)


def _checked_parent(path: Path) -> Path:
    """Validate an output path up front, so that a long run does not end in a write error."""
    if path == STDOUT:
        return path
    if not path.parent.is_dir():
        raise click.BadParameter(f"{path}: directory {path.parent} does not exist")
    if path.is_dir():
        raise click.BadParameter(f"{path} is a directory; expected a file")
    return path


check_parent = option_reader(_checked_parent)
output_option = partial(
    option, type=click.Path(path_type=Path), metavar="FILE", callback=check_parent
)


@option_reader
def _check_junit_path(path: Path) -> Path:
    if path == STDOUT:
        raise click.BadParameter("expected a file, not standard output")
    return _checked_parent(path)


junit_option = output_option(
    "--junit",
    callback=_check_junit_path,
    help="Write a JUnit XML report for CI to FILE, with a test case for each check.",
)


def write_junit(suites: Sequence[Suite], path: Path) -> None:
    """Write the report of `--junit`."""
    from swimnomad.base.junit import junit_xml

    path.write_bytes(junit_xml(suites))


def echo_model_limits(scenarios: Iterable[Scenario]) -> None:
    """Print the simulation's limits to standard error, for a command with many results."""
    from swimnomad.cli.common.output import echo_wrapped
    from swimnomad.scenario.files.programs import stand_in_notes

    notes = (note for scenario in scenarios for note in stand_in_notes(scenario, "sim"))
    for note in dict.fromkeys(notes):
        echo_wrapped(note, err=True)

"""The options that `run` shares with other commands."""

import re
from functools import partial
from pathlib import Path
lazy from collections.abc import Iterable

import click

from swimnomad.base.outputs import STDOUT
from swimnomad.cli.common.options import option, option_reader
from swimnomad.scenario.spec.quantities import LARGE, SEED_MAX
lazy from swimnomad.cli.common.output import echo_wrapped
lazy from swimnomad.scenario.files.stand_ins import stand_in_notes
lazy from swimnomad.scenario.steps.base.scenario import Scenario
lazy from swimnomad.tools.sweep.settings import Setting, parse_setting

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


output_option = partial(option, type=click.Path(path_type=Path, readable=False), metavar="FILE")


@option_reader
def refuse_stdout(path: Path) -> Path:
    """Check that an output is not `-`."""
    if path == STDOUT:
        raise click.BadParameter("expected a file, not standard output")
    return path


junit_option = output_option(
    "--junit",
    callback=refuse_stdout,
    help="Write a JUnit XML report for CI to FILE, with a test case for each check.",
)


def echo_model_limits(scenarios: Iterable[Scenario]) -> None:
    """Print the simulation's limits to standard error, for a command with many results."""
    notes = (note for scenario in scenarios for note in stand_in_notes(scenario, "sim"))
    for note in dict.fromkeys(notes):
        echo_wrapped(note, err=True)

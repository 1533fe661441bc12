"""Helpers that save `swimnomad tune` results as scenarios and verify them on real agents."""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.failures import writing
from swimnomad.cli.simulate.program_options import ProgramChoice

if TYPE_CHECKING:
    from swimnomad.tools.tune.advice import Advice
    from swimnomad.tools.tune.targets import Targets

SIM_RUNS = 100
"""Number of simulated runs used as the baseline for a real run."""


def check_real(targets: Targets, backend: str, binary: str = "") -> ProgramChoice:
    """Check before the search that `backend` can run the resulting scenarios.

    Returns:
        The program to run: on `hosts` the real product if possible, otherwise swimnomad's agent.

    Raises:
        UsageError: If it cannot.
    """
    from msgspec.structs import replace

    from swimnomad.scenario.files.loader import check_scenario
    from swimnomad.scenario.run import check_machine
    from swimnomad.scenario.spec.programs import Program
    from swimnomad.tools.tune.saving import demonstration

    programs = ProgramChoice(_real_product(targets, binary) if backend == "hosts" else "", binary)
    scenario = demonstration("--check", targets, targets.current)
    if programs.program:
        cluster = replace(scenario.cluster, program=Program(product=programs.program))
        scenario = programs.apply(replace(scenario, cluster=cluster))
    elif binary:
        raise click.UsageError(f"--binary: swimnomad cannot start {targets.definition.title}")
    check_scenario(scenario, backend)
    check_machine(backend, scenario)
    return programs


def _real_product(targets: Targets, binary: str) -> str:
    """Return the name of the product to run on `hosts`, or an empty string for none."""
    from swimnomad.scenario.products.catalog import product_named

    # Consul's two pools share their code, so the LAN pool can run with the WAN pool's timings.
    product = product_named(targets.definition.name.removesuffix("-wan"))
    if product.launcher is None:
        return ""
    # Without a named product, Consul is only a default, and need not be installed.
    is_default = targets.baseline.startswith("profile") and not binary
    if is_default and not any(map(shutil.which, product.launcher.binaries)):
        return ""
    return product.name


def saved_path(directory: Path, name: str) -> Path:
    """Return the path of the scenario file that `--save` writes for the named settings."""
    return directory / f"{name.replace(' ', '-')}.yaml"


@contextmanager
def saved(advice: Advice, directory: Path | None) -> Iterator[Sequence[Path]]:
    """Write scenarios for the recommended and baseline settings, and yield their paths.

    If `directory` is None, the files are temporary and are deleted after the block.
    """
    from swimnomad.scenario.files.writing import to_yaml
    from swimnomad.tools.tune.advice import row_name
    from swimnomad.tools.tune.saving import demonstration

    shown = [one for one in advice.options if one.name in ("recommended", advice.targets.baseline)]
    with TemporaryDirectory() as other:
        files = [saved_path(directory or Path(other), one.name) for one in shown]
        for file, one in zip(files, shown, strict=True):
            scenario = demonstration(file.stem, advice.targets, one.timings)
            with writing(file):
                file.write_text(
                    to_yaml(scenario, f"Settings: {row_name(one, advice.targets)}."),
                    encoding="utf-8",
                )
        if directory is not None:
            words = " ".join(map(str, files))
            click.echo(f"\nsaved: {words}", err=True)
        yield files


def compare_files(files: Sequence[Path], backend: str, seed: int, programs: ProgramChoice) -> bool:
    """Compare each scenario on real agents with the simulator; return whether any differs."""
    from swimnomad.cli.simulate.compare import compare_file
    from swimnomad.scenario.spec.programs import Program

    agents = "swimnomad's agents with the product's settings, not the product itself"
    title = Program(product=programs.program).title if programs.program else agents
    click.echo(f"\nChecking on {backend} with {title}.", err=True)
    differs = False
    for file in files:
        click.echo()
        differs |= compare_file(file, backend, SIM_RUNS, seed, programs)
    return differs

"""Helpers that save `swimnomad tune` results as scenarios and verify them on real agents."""

import shutil
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

import click
lazy from msgspec.structs import replace

from swimnomad.base.output_kinds import SCENARIO
from swimnomad.base.outputs import write_output
from swimnomad.cli.common.failures import Unwritten, writing
from swimnomad.cli.simulate.program_options import ProgramChoice
lazy from swimnomad.cli.simulate.compare import compare_file
lazy from swimnomad.products.catalog import product_named
lazy from swimnomad.products.program import Program
lazy from swimnomad.scenario.files.loader import check_scenario
lazy from swimnomad.scenario.files.masking import shareable_yaml
lazy from swimnomad.scenario.launching.building import launcher_of
lazy from swimnomad.scenario.spec.capabilities import capabilities
lazy from swimnomad.scenario.steps.base.scenario import Scenario
lazy from swimnomad.tools.tune.advice import Advice
lazy from swimnomad.tools.tune.saving import demonstration, saved_scenarios
lazy from swimnomad.tools.tune.targets import Targets

SIM_RUNS = 100
"""Number of simulated runs used as the baseline for a real run."""


def check_real(targets: Targets, backend: str, binary: str = "") -> ProgramChoice:
    """Check before the search that `backend` can run the resulting scenarios.

    Returns:
        The program to run: on `hosts` the real product if possible, otherwise swimnomad's agent.

    Raises:
        UsageError: If it cannot.
    """
    product = _real_product(targets, binary) if capabilities(backend).runs_programs else ""
    programs = ProgramChoice(product, binary)
    scenario = demonstration("--check", targets, targets.current)
    if programs.program:
        cluster = replace(scenario.cluster, program=Program(product=programs.program))
        scenario = programs.apply(replace(scenario, cluster=cluster))
    elif binary:
        raise click.UsageError(f"--binary: swimnomad cannot start {targets.definition.title}")
    check_scenario(scenario, backend)
    launcher_of(backend).check_machine(scenario)
    return programs


def _real_product(targets: Targets, binary: str) -> str:
    """Return the name of the product to run on `hosts`, or an empty string for none."""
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


def save_advice(advice: Advice, directory: Path, unwritten: Unwritten) -> None:
    """Write scenarios that fail with the current settings, and pass with any recommended ones."""
    scenarios, do_differ = (_plain(advice), True) if advice.keep else saved_scenarios(advice)
    save_scenarios(scenarios, directory, unwritten)
    if not do_differ:
        click.echo("note: no run was found in which only the recommended settings pass", err=True)


def _plain(advice: Advice) -> list[Scenario]:
    """Return small demonstrations. Settings that miss a target are not called recommended."""
    targets, best = advice.targets, advice.recommended
    shown = {} if advice.keep and best.unmet else {"recommended": best.timings}
    if not advice.keep or best.unmet:
        shown[targets.baseline] = targets.current
    return [demonstration(name, targets, timings) for name, timings in shown.items()]


def save_scenarios(scenarios: Sequence[Scenario], directory: Path, unwritten: Unwritten) -> None:
    """Write each scenario to the file for its name, and print the paths."""
    saved = []
    for scenario in scenarios:
        file = saved_path(directory, scenario.name)
        if unwritten.write(file, SCENARIO, _text(scenario, file), makes_directory=True):
            saved.append(str(file))
    if saved:
        click.echo(f"\nsaved: {' '.join(saved)}", err=True)


def _text(scenario: Scenario, file: Path) -> str:
    return shareable_yaml(replace(scenario, name=file.stem), f"Settings: {scenario.name}.")


def compare_settings(advice: Advice, backend: str, seed: int, programs: ProgramChoice) -> bool:
    """Compare the settings on real agents with the simulator; return whether any differ."""
    agents = "swimnomad's agents with the product's settings, not the product itself"
    title = Program(product=programs.program).title if programs.program else agents
    click.echo(f"\nChecking on {backend} with {title}.", err=True)
    differs = False
    with TemporaryDirectory() as directory:
        for scenario in _plain(advice):
            file = saved_path(Path(directory), scenario.name)
            with writing(file):
                write_output(file, SCENARIO, _text(scenario, file))
            click.echo()
            differs |= compare_file(file, backend, SIM_RUNS, seed, programs)
    return differs

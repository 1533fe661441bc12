"""`swimnomad compare`: run a scenario on several backends and compare the results."""

from collections.abc import Mapping, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path

import click
lazy import msgspec
lazy from rich.text import Text

from swimnomad.base.inputs import files_read
from swimnomad.base.output_kinds import COMPARISON_JSON
from swimnomad.base.outputs import STDOUT, Output, check_outputs
from swimnomad.cli.common.attaching import (
    attach_options,
    attached,
    described,
    echo_cluster,
    refuse_with_attach,
)
from swimnomad.cli.common.failures import OPERATION_FAILED, Unwritten
from swimnomad.cli.common.options import option, option_reader
from swimnomad.cli.simulate.program_options import ProgramChoice, program_options
from swimnomad.cli.simulate.run_options import output_option
from swimnomad.cli.simulate.scenario_file import ScenarioFile, ScenarioType
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.spec.quantities import SEED_MAX
lazy from swimnomad.base.prose import listed
lazy from swimnomad.cli.common.interrupts import endings_as_interrupts
lazy from swimnomad.cli.common.output import echo_table, echo_wrapped
lazy from swimnomad.cli.common.progress import run_progress
lazy from swimnomad.cli.simulate.run_summary import seed_line
lazy from swimnomad.clusters.cluster import RunningCluster
lazy from swimnomad.clusters.places.place import AttachOptions
lazy from swimnomad.scenario.files.loader import check_backend, check_scenario, load_tree, read_tree
lazy from swimnomad.scenario.files.real_programs import (
    for_simulator,
    with_real_version,
    without_programs,
)
lazy from swimnomad.scenario.launching.building import RunOptions, launcher_of
lazy from swimnomad.scenario.results.executed import describe_timings
lazy from swimnomad.scenario.results.result import Result
lazy from swimnomad.scenario.run import run_scenario
lazy from swimnomad.scenario.spec.capabilities import ATTACHED
lazy from swimnomad.scenario.steps.base.scenario import Scenario
lazy from swimnomad.tools.batch.compare import (
    TRIAL_RUNS,
    YARDSTICK,
    Comparison,
    aged,
    compare,
    lasting,
    show_cell,
    standing,
)
lazy from swimnomad.tools.batch.many import Job, run_jobs
lazy from swimnomad.tools.batch.sample import first_unpassed
lazy from swimnomad.tools.engines import open_engine

SIM_RUNS_MAX = 100_000
RUNS_MAX = 1000
_OWN_AGENT = ProgramChoice()


@option_reader
def _listed(text: str) -> tuple[str, ...]:
    return tuple(dict.fromkeys(part.strip() for part in text.split(",")))


@click.command("compare")
@click.argument("file", metavar="SCENARIO", type=ScenarioType())
@option(
    "--on",
    "backends",
    default="sim,live",
    show_default=True,
    callback=_listed,
    metavar="BACKEND,...",
    help="Backends to compare. Must include sim. With --attach, only sim.",
)
@attach_options("key_file", shared=("program", "allow_commands"))
@program_options
@option(
    "--runs",
    type=click.IntRange(1, RUNS_MAX),
    default=1,
    show_default=True,
    metavar="N",
    help="Number of runs on each backend other than sim.",
)
@option(
    "--sim-runs",
    type=click.IntRange(1, SIM_RUNS_MAX),
    default=100,
    show_default=True,
    metavar="N",
    help="Number of simulated runs used to determine the expected range.",
)
@option(
    "--seed",
    type=click.IntRange(0, SEED_MAX - SIM_RUNS_MAX),
    default=1,
    show_default=True,
    metavar="N",
    help="Random seed of the first run on each backend. Later runs use consecutive seeds.",
)
@option(
    "--where-possible",
    is_flag=True,
    help="Skip backends that cannot run the scenario instead of failing.",
)
@option(
    "--simulate-program",
    is_flag=True,
    help="Run the scenario's Python program on sim too, instead of swimnomad's own protocol.",
)
@output_option(
    "--json", "json_path", help="Write the table to FILE as JSON; use - for standard output."
)
def command(
    *,
    file: ScenarioFile,
    backends: tuple[str, ...],
    attach: AttachOptions | None,
    program: str,
    binary: str,
    allow_commands: bool,
    runs: int,
    sim_runs: int,
    seed: int,
    where_possible: bool,
    simulate_program: bool,
    json_path: Path | None,
) -> int:
    """Run a scenario on several backends and compare the results.

    The simulator runs the scenario with many seeds. Each measurement from a real run must fall
    within the simulated range, with a tolerance for real-machine overhead of 0.5 s for times and
    5% for traffic. With --program, the simulator uses the settings that the product gets. With
    --attach, it predicts your running cluster, with its nodes and settings.

    Exit status: 0 if the backends agree and every real run passes its checks, 1 otherwise, 2 for
    invalid usage, an invalid file, or a backend that cannot run the scenario.
    """
    programs = ProgramChoice(program, binary, allow_commands)
    if attach is None:
        programs.check_backends(*(one for one in backends if one != YARDSTICK))
    else:
        refuse_with_attach(
            "binary", "simulate_program", *(["backends"] if backends != (YARDSTICK,) else [])
        )
    with attached(attach, "run", file.path) as running:
        found = described(running)
        with files_read(file.path) as inputs:
            if found is None:
                scenario, left_out = load(file.path, backends, programs)
            else:
                scenario, left_out, backends = (
                    programs.load(file.path, ATTACHED, found),
                    {},
                    (ATTACHED,),
                )
                check_scenario(for_simulator(scenario), YARDSTICK)
        check_outputs(inputs, [Output("--json", json_path, COMPARISON_JSON)])
        for why in left_out.values():
            if not where_possible:
                raise click.UsageError(f"{why}; use --where-possible to skip that backend")
            click.echo(f"swimnomad compare: {why}; skipped", err=True)
        real = [one for one in backends if one != YARDSTICK and one not in left_out]
        if not real:
            raise click.UsageError("nothing to compare: only sim can run this scenario")
        if simulate_program:
            if not scenario.cluster.runs_commands:
                raise click.UsageError("--simulate-program requires a program with a command")
            check_scenario(scenario, YARDSTICK)
        seeds = range(seed, seed + runs)
        comparison, results = _measure(
            scenario, real, seeds, sim_runs, left_out, running, simulates_program=simulate_program
        )
    if json_path != STDOUT:
        _show(comparison, results)
    unwritten = Unwritten()
    unwritten.write(json_path, COMPARISON_JSON, msgspec.json.encode(comparison) + b"\n")
    unwritten.raise_any()
    has_passed = all(result.passed for backend in real for result in results[backend])
    return 0 if has_passed and not comparison.differences else OPERATION_FAILED


def compare_file(
    path: Path, backend: str, sim_runs: int, seed: int, programs: ProgramChoice = _OWN_AGENT
) -> bool:
    """Compare one run on real agents with `sim_runs` simulated runs, and print the table.

    Return whether any measurement differs, or the real run is unknown. A failed check does not
    count as a difference if the simulator predicts it.
    """
    scenario, left_out = load(path, ("sim", backend), programs)
    for why in left_out.values():
        raise click.UsageError(why)
    seeds = range(seed, seed + 1)
    comparison, results = _measure(scenario, [backend], seeds, sim_runs, left_out)
    _show(comparison, results)
    return bool(comparison.differences) or any(result.unknown for result in results[backend])


def _measure(
    scenario: Scenario,
    real: Sequence[str],
    seeds: range,
    sim_runs: int,
    left_out: Mapping[str, str],
    running: RunningCluster | None = None,
    *,
    simulates_program: bool = False,
) -> tuple[Comparison, dict[str, list[Result]]]:
    """Run `seeds` on each real backend, and `sim_runs` seeds from the same first seed on sim."""
    seed, simulated = seeds[0], partial(simulate, with_program=simulates_program)
    scenario = standing(with_real_version(scenario))
    scenario = lasting(scenario, simulated(scenario, range(seed, seed + min(sim_runs, TRIAL_RUNS))))
    results = {YARDSTICK: simulated(scenario, range(seed, seed + sim_runs))}
    results |= {backend: _run(scenario, backend, seeds, running) for backend in real}
    return compare(scenario, results, left_out), results


def load(
    path: Path, backends: Sequence[str], programs: ProgramChoice = _OWN_AGENT
) -> tuple[Scenario, dict[str, str]]:
    """Return the scenario and, for each backend that cannot run it, the reason."""
    if YARDSTICK not in backends or len(backends) < 2:
        raise click.BadParameter(
            f"expected sim and at least one other backend, got {','.join(backends)}",
            param_hint="--on",
        )
    for backend in backends:
        check_backend(backend)
    # Errors in the file itself are always fatal.
    if "hosts" in backends and (programs.program or _names_programs(path)):
        scenario = programs.load(path, "hosts")
        check_scenario(for_simulator(scenario), YARDSTICK)
    else:
        scenario = programs.load(path, YARDSTICK)
    left_out: dict[str, str] = {}
    for backend in backends:
        if backend == YARDSTICK:
            continue
        try:
            launcher_of(backend).check_machine(programs.load(path, backend))
        except (ConfigError, UsageError) as error:
            left_out[backend] = str(error)
    return scenario, left_out


def _names_programs(path: Path) -> bool:
    try:
        scenario = load_tree(read_tree(path), path, None)
    except ConfigError:  # The caller loads it again, and reports all errors together.
        return False
    return scenario != without_programs(scenario)


def simulate(scenario: Scenario, seeds: range, *, with_program: bool = False) -> list[Result]:
    """Run every seed in the simulator, using all cores."""
    results: dict[int, Result] = {}
    if not with_program:
        scenario = for_simulator(scenario)
    jobs = (Job(aged(scenario, seed), seed) for seed in seeds)
    with (
        open_engine() as engine,
        closing(run_jobs(engine, jobs)) as runs,
        run_progress(len(seeds)) as progress,
    ):
        for number, result in runs:
            results[number] = result
            progress.finish(result.outcome)
    return [results[number] for number in sorted(results)]


def _run(
    scenario: Scenario, backend: str, seeds: range, running: RunningCluster | None
) -> list[Result]:
    results = []
    echo_cluster(backend, scenario.attached)
    with endings_as_interrupts(), run_progress(len(seeds)) as progress:
        # `load` has checked that the scenario's commands are allowed.
        options = RunOptions(
            on=backend,
            on_progress=progress.set_status,
            allow_commands=True,
            running=running,
            has_journal=False,
        )
        for seed in seeds:
            result = run_scenario(scenario, seed, options)
            results.append(result)
            progress.finish(result.outcome)
    return results


def _show(comparison: Comparison, results: Mapping[str, Sequence[Result]]) -> None:
    real = [backend for backend in results if backend != YARDSTICK]
    agreement = f"All measurements on {listed(real)} are within the simulated range."
    for line in comparison.differences or [agreement]:
        echo_wrapped(line)
    for backend, its in results.items():
        if worst := first_unpassed(its):
            echo_wrapped(f"{backend}, {seed_line(worst)}")
    for line in describe_timings((run.product, run.profile) for run in results[YARDSTICK]):
        echo_wrapped(line)
    click.echo()
    _echo_rows(comparison)


def _echo_rows(comparison: Comparison) -> None:
    headings = [comparison.scenario]
    for backend, runs in comparison.runs.items():
        headings.append(f"{backend}, {runs} {'run' if runs == 1 else 'runs'}")
    echo_table(
        headings,
        [
            [
                row.name,
                *(
                    Text(show_cell(row, backend), style="bold red" if cell.differs else "")
                    for backend, cell in row.cells.items()
                ),
            ]
            for row in comparison.rows
        ],
        folds=True,
    )

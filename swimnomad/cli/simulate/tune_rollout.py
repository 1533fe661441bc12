"""The part of `swimnomad tune` for a scenario that has a rollout."""

from pathlib import Path

import click
import msgspec

from swimnomad.base.output_kinds import TUNE_JSON, TUNE_PAGE
from swimnomad.base.outputs import STDOUT
from swimnomad.cli.common.failures import OPERATION_FAILED, Unwritten
from swimnomad.cli.common.output import echo_table, echo_wrapped
from swimnomad.cli.simulate.batch_progress import batch_progress
from swimnomad.cli.simulate.tune_files import save_scenarios
from swimnomad.scenario.files.like import RolledWorkload
from swimnomad.scenario.forecast import run_cost, show_estimate
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.engines import Engine
from swimnomad.tools.tune.rollout_advice import RolloutAdvice, advise, rollout_page, trial_rows
from swimnomad.tools.tune.rollout_changes import WorkloadChanges
from swimnomad.tools.tune.rollout_search import (
    RUNS,
    Levers,
    Procedure,
    RolloutChoice,
    RolloutSearch,
    Trial,
    with_procedure,
)

TYPICAL_TRIALS = 5
"""The work of a typical search, in procedures that get all their runs."""


def tune_rollout(
    scenario: Scenario,
    rolled: RolledWorkload | None,
    engine: Engine,
    *,
    seed: int,
    limit: float,
    json_path: Path | None,
    page: Path | None,
    save: Path | None,
) -> int:
    """Search for a safe procedure, write the outputs, and return the exit status."""
    product = scenario.cluster.definition
    changes = WorkloadChanges(rolled, product) if rolled else None
    levers = changes.levers(scenario.cluster) if changes else Levers()
    choice = _search(scenario, engine, levers, seed, limit)
    advice = advise(scenario, choice, changes)
    if json_path != STDOUT:
        _print(scenario, advice)
    unwritten = Unwritten()
    unwritten.write(json_path, TUNE_JSON, msgspec.json.encode(advice) + b"\n")
    html = rollout_page(product, advice) if page else ""
    if unwritten.write(page, TUNE_PAGE, html, makes_directory=True):
        click.echo(f"\nwritten: {page}", err=True)
    if save is not None:
        trials = {"current": choice.current, "recommended": choice.recommended}
        scenarios = [
            msgspec.structs.replace(
                with_procedure(scenario, trial.procedure, levers),
                name=name,
            )
            for name, trial in trials.items()
        ]
        save_scenarios(scenarios, save, unwritten)
    unwritten.raise_any()
    return 0 if advice.is_safe else OPERATION_FAILED


def _search(
    scenario: Scenario, engine: Engine, levers: Levers, seed: int, limit: float
) -> RolloutChoice:
    """Run the search, and show its progress on standard error."""
    each = run_cost(scenario, "sim") * RUNS / engine.workers
    typical = show_estimate(min(TYPICAL_TRIALS * each, limit))
    click.echo(f"estimate: about {typical}; the time limit is {show_estimate(limit)}", err=True)
    status = "starting"

    def on_start(procedure: Procedure) -> None:
        nonlocal status
        status = f"trying {_name(procedure)}"
        progress.bar.set_status(status)

    def on_trial(trial: Trial) -> None:
        progress.say(f"{_name(trial.procedure)}: {_outcome(trial)}")

    with batch_progress(1, lambda: status) as progress:
        return RolloutSearch(
            scenario,
            engine,
            seed=seed,
            time_limit=limit,
            levers=levers,
            on_progress=on_start,
            on_trial=on_trial,
        ).run()


def _name(procedure: Procedure) -> str:
    parts = [f"a pause of {procedure.pause_s:g} s"]
    parts += ["a graceful leave"] if procedure.leaves else []
    parts += [f"ready: {procedure.ready}"] if procedure.ready != "running" else []
    return ", ".join([*parts, *procedure.settings])


def _outcome(trial: Trial) -> str:
    if trial.is_viable and trial.unknown_runs:
        return f"unknown in {trial.unknown_runs} of {trial.runs} runs, and unsafe in none"
    if trial.is_viable:
        return f"safe in all {trial.runs} runs"
    if trial.cannot_win:
        return f"dropped after {trial.runs} runs, because its outage is not clearly shorter"
    if trial.runs < RUNS:
        return f"dropped, because run {trial.runs} was unsafe"
    return f"unsafe in {trial.unsafe_runs} of {trial.runs} runs"


def _print(scenario: Scenario, advice: RolloutAdvice) -> None:
    product = scenario.cluster.definition
    for sentence in advice.conclusion:
        echo_wrapped(sentence)
    if advice.commands:
        click.echo("\nTo make the change:\n")
    for command in advice.commands:
        click.echo(f"  {command}")
    if advice.rollout_commands:
        click.echo("\nThen replace the pods by hand:\n")
    for command in advice.rollout_commands:
        click.echo(f"  {command}")
    if advice.values:
        click.echo(f"\nFor the chart's values:\n\n{advice.values_text}", nl=False)
    if advice.configuration and not advice.is_configuration_in_values:
        click.echo(f"\nFor {product.title}:\n\n{advice.configuration}", nl=False)
    click.echo()
    headings, *rows = trial_rows(product, advice)
    echo_table(headings, rows)
    click.echo()
    for note in advice.notes:
        echo_wrapped(note)

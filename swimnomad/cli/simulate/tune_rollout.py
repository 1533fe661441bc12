"""The part of `swimnomad tune` for a scenario that has a rollout."""

from __future__ import annotations

from pathlib import Path

import click
import msgspec

from swimnomad.cli.common.failures import OPERATION_FAILED, STDOUT, write_json, writing
from swimnomad.cli.common.output import echo_line, echo_table, echo_wrapped
from swimnomad.cli.common.progress import run_progress
from swimnomad.cli.simulate.tune_files import write_scenarios
from swimnomad.scenario.files.like import RolledWorkload
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.tools.engines import Engine
from swimnomad.tools.tune.rollout_advice import RolloutAdvice, advise, rollout_page, trial_rows
from swimnomad.tools.tune.rollout_changes import WorkloadChanges
from swimnomad.tools.tune.rollout_search import Levers, Procedure, RolloutSearch, with_procedure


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
    with run_progress(1) as progress:

        def show(procedure: Procedure) -> None:
            leave = " and a graceful leave" if procedure.leaves else ""
            gate = "" if procedure.ready == "running" else f", ready: {procedure.ready}"
            progress.set_status(f"trying a pause of {procedure.pause_s:g} s{leave}{gate}")

        choice = RolloutSearch(
            scenario,
            engine,
            seed=seed,
            time_limit=limit,
            levers=levers,
            on_progress=show,
        ).run()
    advice = advise(scenario, choice, changes)
    if json_path != STDOUT:
        _print(scenario, advice)
    if json_path is not None:
        write_json(msgspec.json.encode(advice), json_path)
    if page is not None:
        with writing(page):
            page.write_text(rollout_page(product, advice), encoding="utf-8", newline="\n")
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
        click.echo(f"\nsaved: {' '.join(map(str, write_scenarios(scenarios, save)))}", err=True)
    return 0 if advice.is_safe else OPERATION_FAILED


def _print(scenario: Scenario, advice: RolloutAdvice) -> None:
    product = scenario.cluster.definition
    for sentence in advice.conclusion:
        echo_wrapped(sentence)
    if advice.commands:
        click.echo("\nTo make the change:\n")
    for command in advice.commands:
        echo_line(f"  {command}")
    if advice.rollout_commands:
        click.echo("\nThen replace the pods by hand:\n")
    for command in advice.rollout_commands:
        echo_line(f"  {command}")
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

"""Adapts a scenario to the application that `--app` names."""

from msgspec.structs import replace

from swimnomad.features.apps.keys import AppKeys
from swimnomad.scenario.files.loader import check_scenario
from swimnomad.scenario.files.real_programs import without_programs
from swimnomad.scenario.spec.initial_conditions import JOINS_SKIPPED
from swimnomad.scenario.steps.base.scenario import Scenario


def with_app(scenario: Scenario, app: str, members: str) -> Scenario:
    """Return the scenario with an application on its nodes, and the checks that apply to it.

    Raises:
        ConfigError: If its cluster or one of its steps cannot run the application.
    """
    # The file must not choose a directory or a command, because --app needs no --allow-commands.
    scenario = without_programs(scenario)
    keys = replace(scenario.cluster.of(AppKeys), app=app, app_members=members, app_dir="")
    cluster = replace(scenario.cluster.with_keys(keys), start="empty")
    notes = [note for note in scenario.notes if note != JOINS_SKIPPED]
    if cluster.product and not cluster.raft:
        notes.append(f"The application ran in place of {cluster.definition.title}.")
        cluster = replace(cluster, product="")
    skipped = [check for check in scenario.expect if members and check.args.NEEDS_MEMBER]
    if skipped:
        words = ", ".join(dict.fromkeys(check.word for check in skipped))
        notes.append(f"Checks of swimnomad's own gossip were skipped: {words}.")
    if members:
        notes.append("The scenario's gossip settings affect only its time limits.")
    expect = tuple(check for check in scenario.expect if check not in skipped)
    scenario = replace(scenario, cluster=cluster, expect=expect, notes=tuple(notes))
    check_scenario(scenario)
    return scenario

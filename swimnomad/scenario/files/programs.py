"""What a scenario runs on its nodes, and the permission to run commands."""

from collections.abc import Iterable
from typing import NoReturn

from swimnomad.base.texts import printable
from swimnomad.base.user_code import Module
from swimnomad.errors import UsageError
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import all_steps
from swimnomad.scenario.steps.base.step_traits import Requirement
lazy from swimnomad.base.user_code.modules import is_registered


def programs_of(scenario: Scenario) -> list[Program]:
    """Return each program that a node runs, at the start or after a restart."""
    cluster = scenario.cluster
    names = (step.args.new_program for step in all_steps(scenario.steps))
    later = [cluster.program_named(name) for name in names if name]
    found: list[Program] = []
    initial = cluster.node_programs.values() if cluster.kind else [cluster.main_program]
    for program in (*initial, *later):
        if program not in found:
            found.append(program)
    return found


def names_programs(scenario: Scenario) -> bool:
    """Return whether a node runs anything but swimnomad's agent, at any time."""
    return programs_of(scenario) != [OWN_AGENT]


def check_commands_allowed(scenario: Scenario, remedy: str) -> None:
    """Raise `UsageError` with the commands that a scenario names, if there are any."""
    commands = [
        f"{line}  (in {program.directory or '.'})"
        for program in programs_of(scenario)
        for line in program.commands
    ]
    commands += (line for keys in scenario.cluster.feature_keys for line in keys.commands())
    if commands := commands + scenario.command_lines:
        refuse_commands(scenario.name, commands, remedy)


def refuse_commands(name: str, commands: Iterable[str], remedy: str) -> NoReturn:
    """Raise `UsageError`, because a scenario lacks the permission to run these commands."""
    lines = "".join(f"\n    {printable(line)}" for line in dict.fromkeys(commands))
    raise UsageError(
        f"{printable(name)} would run these commands with your permissions:{lines}\n"
        f"Nothing was started. If you trust them, {remedy}."
    )


def named_modules(scenario: Scenario) -> list[Module]:
    """Return the modules that a scenario's file must name, because no entry point does."""
    return [module for module in scenario.modules if not is_registered(module)]


def permission_option(scenario: Scenario) -> str:
    """Return what a command line needs to run a saved scenario, with a leading space."""
    is_needed = scenario.runs_user_processes or named_modules(scenario)
    return " --allow-commands" if is_needed else ""


def requirements_of(scenario: Scenario) -> set[Requirement]:
    """Return what real hosts must provide for the steps of a scenario."""
    return {one for step in all_steps(scenario.steps) for one in step.args.requirements()}

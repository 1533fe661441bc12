"""Runs a whole scenario on any backend, for files, scripts and the tools."""

import os
from functools import partial
from pathlib import Path
from time import perf_counter  # noqa: TID251 - measures the run; nothing in it depends on this

from msgspec.structs import replace

from swimnomad.base.output_kinds import SIMULATED_JOURNAL
from swimnomad.base.outputs import Output, check_outputs
from swimnomad.base.user_code import code_permission, naming_seed
from swimnomad.errors import UsageError
from swimnomad.scenario.facts.events import RunClosed, RunStarted
from swimnomad.scenario.files.loader import load_attached, load_scenario
from swimnomad.scenario.files.programs import check_commands_allowed, names_programs
from swimnomad.scenario.files.stand_ins import backing_note, own_agent_notes
from swimnomad.scenario.launching.building import DEFAULTS, RunOptions, launcher_of
from swimnomad.scenario.results.result import Result, RunEnded
from swimnomad.scenario.results.summary import with_notes
from swimnomad.scenario.running.unsimulated import without_unsimulated_figures
from swimnomad.scenario.spec.capabilities import ATTACHED, DEFAULT, capabilities
from swimnomad.scenario.steps.base.scenario import Scenario
lazy from swimnomad.clusters.places.place import AttachOptions
lazy from swimnomad.scenario.backends.attach import describe
lazy from swimnomad.scenario.backends.attach.backend import with_comparison
lazy from swimnomad.scenario.files.real_programs import (
    as_configured,
    launch_changes,
    program_notes,
    with_real_version,
)

ALLOW_IN_PYTHON = "pass allow_commands=True"


def run_file(
    path: str | os.PathLike[str],
    on: str = "sim",
    seed: int = 1,
    journal_path: str | os.PathLike[str] | None = None,
    *,
    has_hash: bool = True,
    program: str | os.PathLike[str] = "",
    allow_commands: bool = False,
    attach: str | os.PathLike[str] | None = None,
    key_file: str | os.PathLike[str] | None = None,
    keep_faults: bool = False,
    allow_remote_engine: bool = False,
    datacenter: str = "",
) -> Result:
    """Run a scenario file on a backend, or on a cluster that is already running.

    Args:
        path: The scenario file.
        on: `sim`, `model`, `live`, `hosts` or `compose`.
        seed: Random seed. On real agents it determines only the random choices of steps.
        journal_path: File for the journal on `sim`; None writes no file.
        has_hash: Whether the result has `journal_sha256` even without that file. Computing it takes
            a quarter of the time or more.
        program: On `hosts` or with `attach`, the product or the program file that the nodes run.
        allow_commands: Whether to run the modules and commands that the scenario or the program
            file names.
        attach: The cluster to use instead of `on`: `local`, or a Compose directory, file or
            project name. Its faults are undone at the end.
        key_file: With `attach`, a file with the gossip key.
        keep_faults: With `attach`, whether to leave the faults in place.
        allow_remote_engine: With `attach`, whether the Docker engine may be on another machine.
        datacenter: With `attach`, the Consul datacenter or Nomad region, if there are several.

    Raises:
        UsageError: If it names a command and `allow_commands` is false.
        ConfigError: If the file is invalid, or needs something that the backend lacks.
        OperationError: If the cluster could not be started.
        UserCodeError: If a policy, check, step or figure of the user's fails.
        SwimnomadError: If the cluster to attach is missing, in use, or has faults.
    """
    permission = partial(code_permission, is_allowed=allow_commands, remedy=ALLOW_IN_PYTHON)
    if attach is not None:
        if on != DEFAULT or journal_path is not None:
            raise UsageError("attach cannot be combined with on or journal_path")
        keys = None if key_file is None else Path(key_file)
        flags = allow_commands, allow_remote_engine, keep_faults
        options = AttachOptions(
            os.fspath(attach), os.fspath(program), keys, *flags, datacenter=datacenter
        )
        with permission(), describe.attach(options, "run", Path(path)) as running:
            scenario = load_attached(Path(path), describe.describe(running))
            return run_scenario(scenario, seed, RunOptions(on=ATTACHED, running=running))
    with permission():
        scenario = load_scenario(Path(path), on, program=os.fspath(program))
    journal = None if journal_path is None else Path(journal_path)
    check_outputs([Path(path)], [Output("journal_path", journal, SIMULATED_JOURNAL)])
    # Not isolated: a test may inspect what its app has left in memory.
    has_journal = has_hash or journal is not None
    given = RunOptions(
        on=on, has_journal=has_journal, journal_path=journal, allow_commands=allow_commands
    )
    return run_scenario(scenario, seed, given)


def run_scenario(scenario: Scenario, seed: int = 1, options: RunOptions = DEFAULTS) -> Result:
    """Run a scenario that has been validated for its backend. Raises as `run_file`."""
    start, observer = perf_counter(), options.watched_by
    if not options.allow_commands and options.running is None:
        check_commands_allowed(scenario, ALLOW_IN_PYTHON)
    configured = scenario
    if names_programs(scenario):
        if capabilities(options.on).runs_programs:
            scenario = with_real_version(scenario)
        configured = as_configured(scenario)
    observer(RunStarted(configured, options.on, seed))
    try:
        launcher = launcher_of(ATTACHED if options.running else options.on)
        with naming_seed(seed):
            result = launcher.run(configured, seed, options)
        result = with_context(result, scenario, options)
        result = replace(result, wall_seconds=round(perf_counter() - start, 3))
        observer(RunEnded(scenario.settle + result.cluster_seconds, result))
    finally:
        observer(RunClosed())
    return result


def with_context(result: Result, scenario: Scenario, options: RunOptions) -> Result:
    """Add to a result what the nodes ran, and how an attached cluster was left."""
    if options.running and options.running.comparison:
        result = with_comparison(result, options.running.comparison)
    result = without_unsimulated_figures(result, scenario)
    if found := scenario.attached:
        return with_notes(result, f"This ran on {found.title}.", *found.notes)
    if not names_programs(scenario):
        result = replace(result, backing=backing_note(scenario.cluster, options.on) or None)
        return with_notes(result, *own_agent_notes(scenario, options.on))
    if changes := launch_changes(scenario):
        result = replace(result, settings={**(result.settings or {}), **changes})
    return with_notes(result, *program_notes(scenario))

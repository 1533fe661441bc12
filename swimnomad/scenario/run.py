"""The public entry point for running a scenario, from the command line or from Python."""

from __future__ import annotations

import gc
import os
from collections.abc import Callable
from functools import partial
from pathlib import Path
from time import perf_counter  # noqa: TID251 - measures the run; nothing in it depends on this
from typing import TYPE_CHECKING

import msgspec

from swimnomad.base.platforms import require_linux, require_unix
from swimnomad.errors import OperationError, UsageError, error_text
from swimnomad.protocol.cluster_events import RunObserver, ignore
from swimnomad.scenario.drill import runner_for
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.expect.nodes import InvariantsCheck
from swimnomad.scenario.files.loader import load_attached, load_scenario
from swimnomad.scenario.programs import (
    as_configured,
    check_commands_allowed,
    launch_changes,
    program_notes,
    with_real_version,
)
from swimnomad.scenario.results.summary import with_notes
from swimnomad.scenario.runtime.backend import run_to_end
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.observer import (
    CheckDecided,
    OnProgress,
    RunClosed,
    RunEnded,
    RunStarted,
)
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.spec.capabilities import ATTACHED
from swimnomad.scenario.spec.quantities import LARGE
from swimnomad.sim.collector import collected_rarely

if TYPE_CHECKING:
    from swimnomad.clusters.cluster import RunningCluster
    from swimnomad.scenario.backends.sim.backend import Observe
    from swimnomad.scenario.backends.sim.node_logs import NodeLogs


def run_file(
    path: str | os.PathLike[str],
    on: str = "sim",
    seed: int = 1,
    journal_path: str | os.PathLike[str] | None = None,
    *,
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
        program: On `hosts` or with `attach`, the product or the program file that the nodes run.
        allow_commands: Whether to run commands that the scenario or the program file names.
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
        SwimnomadError: If the cluster to attach is missing, in use, or has faults.
    """
    if attach is not None:
        from swimnomad.clusters.places.place import AttachOptions
        from swimnomad.scenario.backends.attach import describe

        if on != "sim" or journal_path is not None:
            raise UsageError("attach cannot be combined with on or journal_path")
        keys = None if key_file is None else Path(key_file)
        flags = allow_commands, allow_remote_engine, keep_faults
        options = AttachOptions(
            os.fspath(attach), os.fspath(program), keys, *flags, datacenter=datacenter
        )
        with describe.attach(options, "run", Path(path)) as running:
            scenario = load_attached(Path(path), describe.describe(running))
            return run_scenario(scenario, seed, on=ATTACHED, running=running)
    scenario = load_scenario(Path(path), on, program=os.fspath(program))
    journal = None if journal_path is None else Path(journal_path)
    return run_scenario(scenario, seed, on=on, journal_path=journal, allow_commands=allow_commands)


def run_scenario(
    scenario: Scenario,
    seed: int = 1,
    *,
    on: str = "sim",
    journal_path: Path | None = None,
    keep_in: Path | None = None,
    has_journal: bool = True,
    observe: Observe | None = None,
    on_progress: OnProgress | None = None,
    watched_by: RunObserver = ignore,
    base: str | None = None,
    on_unwritten: Callable[[str], None] | None = None,
    logs: NodeLogs | None = None,
    allow_commands: bool = False,
    running: RunningCluster | None = None,
    checks_repeatable: bool = False,
    stops_without_quorum: bool = False,
) -> Result:
    """Run a scenario that has been validated for this backend.

    Args:
        scenario: The scenario; no files are read.
        seed: See `run_file`.
        on: `sim`, `model`, `live`, `hosts` or `compose`.
        journal_path: File for the journal on `sim`; None writes no file.
        keep_in: Directory in which to keep the logs and journals of real agents.
        has_journal: Whether to compute the journal's hash, which slows a run down.
        observe: On `sim`, called with the `World` after every event. An exception ends the run.
        on_progress: Called with a description of the current step.
        watched_by: The observer of the run; it is closed at the end.
        base: On `live`, the first of the agents' consecutive addresses; None picks any.
        on_unwritten: Called with a message if the journal fills the disk. The run then continues
            without the journal; with None it raises.
        logs: On `sim`, receives each node's log lines.
        allow_commands: See `run_file`.
        running: The running cluster that the scenario was loaded for, if `on` is `attach`.
        checks_repeatable: On `sim`, whether to run it twice, and check that the runs are the same.
        stops_without_quorum: On `sim`, whether to end the run once it has lost its quorum.

    Raises:
        UsageError: If the scenario names a command and `allow_commands` is false.
        OperationError: If the cluster could not be started, or the journal could not be written.
    """
    start = perf_counter()
    if not allow_commands and running is None:
        check_commands_allowed(scenario, "pass allow_commands=True")
    if on == "hosts":
        scenario = with_real_version(scenario)
    notes = program_notes(scenario, on)
    scenario = as_configured(scenario)
    facts = Facts(excuse_grace(scenario))
    facts.observer = watched_by
    facts.on_progress = on_progress or ignore
    watched_by(RunStarted(scenario, on, seed))
    try:
        if on == "sim":
            run = partial(
                _run_simulated,
                scenario,
                facts,
                seed,
                journal_path=journal_path,
                observe=observe,
                has_journal=has_journal or checks_repeatable,
                on_unwritten=on_unwritten,
                logs=logs,
                stops_without_quorum=stops_without_quorum,
            )
            result = _run_twice(run, scenario, facts, seed) if checks_repeatable else run()
        elif on == "model":
            result = _run_modelled(scenario, seed)
        else:
            result = _runner_on(on, base, running)(scenario, facts, seed, keep_in)
        result = msgspec.structs.replace(
            with_notes(result, *notes),
            wall_seconds=round(perf_counter() - start, 3),
            settings=_with_launch_changes(result.settings, scenario),
        )
        watched_by(RunEnded(scenario.settle + result.cluster_seconds, result))
    finally:
        watched_by(RunClosed())
    return result


def _run_twice(run: Callable[[], Result], scenario: Scenario, facts: Facts, seed: int) -> Result:
    """Run a scenario silently and then with `run`, and add the check that both are the same."""
    from swimnomad.scenario.isolation import isolated
    from swimnomad.scenario.repeatability import USUAL_CAUSES, Trace, repeat_check

    def run_silently() -> tuple[Result, Trace]:
        own_facts, own_trace = Facts(excuse_grace(scenario)), Trace()
        own_facts.on_app_effect = own_trace.add
        return _run_simulated(scenario, own_facts, seed), own_trace

    first, trace = isolated(scenario.cluster, run_silently), Trace()
    facts.on_app_effect = trace.add
    result = run()
    check = repeat_check(first, (result, trace))
    facts.observer(CheckDecided(scenario.settle + result.cluster_seconds, check))
    checks, passed = (*result.checks, check), result.passed and check.passed
    result = msgspec.structs.replace(result, checks=checks, passed=passed)
    return (
        result if check.passed else with_notes(result, f"The run is not repeatable. {USUAL_CAUSES}")
    )


def _with_launch_changes(
    settings: dict[str, str] | None, scenario: Scenario
) -> dict[str, str] | None:
    changes = launch_changes(scenario)
    return {**(settings or {}), **changes} if changes else settings


@collected_rarely()
def _run_simulated(
    scenario: Scenario,
    facts: Facts,
    seed: int,
    *,
    journal_path: Path | None = None,
    observe: Observe | None = None,
    has_journal: bool = True,
    on_unwritten: Callable[[str], None] | None = None,
    logs: NodeLogs | None = None,
    stops_without_quorum: bool = False,
) -> Result:
    from swimnomad.scenario.backends.sim.backend import SimBackend

    def message(error: OSError) -> str:
        return f"the journal {journal_path} cannot be written: {error_text(error)}"

    def on_disk_full(error: OSError) -> None:
        assert on_unwritten is not None
        on_unwritten(message(error))

    try:
        backend = SimBackend(
            facts,
            seed,
            journal_path,
            observe=observe,
            has_journal=has_journal,
            on_disk_full=None if on_unwritten is None else on_disk_full,
            # Checking invariants takes a fifth of the run time, so do it only on request.
            has_invariants=expects_invariants(scenario),
            is_driven=any(step.background for step in scenario.steps),
            logs=logs,
        )
        runner = runner_for(scenario, backend, facts, seed)
        runner.stops_without_quorum = stops_without_quorum
        run = runner.run()
        return run_to_end(run) if backend.tasks is None else backend.tasks.run(run)
    except OSError as error:  # A simulation touches no other file.
        if journal_path is None:
            raise
        raise OperationError(message(error), may_have_happened=False) from None


def _run_modelled(scenario: Scenario, seed: int) -> Result:
    from swimnomad.scenario.backends.model.runner import ModelRunner

    result = run_to_end(ModelRunner(scenario, seed, excuse_grace(scenario)).run())
    if result.nodes > LARGE:
        gc.collect()  # The collector counts objects, not bytes, so large arrays would pile up.
    return result


RealRun = Callable[[Scenario, Facts, int, Path | None], Result]


def _runner_on(on: str, base: str | None, running: RunningCluster | None) -> RealRun:
    """Return the run function of a real backend, importing only that backend."""
    _check_platform(on)
    if running is not None:
        from swimnomad.scenario.backends.attach.backend import run_attached

        return partial(run_attached, running)
    if on == "hosts":
        from swimnomad.scenario.backends.hosts.backend import run_hosts

        return run_hosts
    if on == "compose":
        from swimnomad.scenario.backends.compose.backend import run_compose

        return run_compose
    from swimnomad.scenario.backends.live import run_live

    return partial(run_live, base=base)


def check_machine(on: str, scenario: Scenario | None = None) -> None:
    """Check that this machine can run a backend, and a given scenario on it, without starting it.

    Raises:
        UsageError: If a program or permission is missing.
    """
    _check_platform(on)
    if on == "hosts":
        from swimnomad.live.hosts import isolation
        from swimnomad.live.hosts.network import TOOLS
        from swimnomad.scenario.backends.hosts.backend import check_requirements

        isolation.check_possible(TOOLS)
        if scenario is not None:
            check_requirements(scenario)
    elif on == "compose":
        from swimnomad.clusters.docker.engine import ContainerEngine

        ContainerEngine.find()


def _check_platform(on: str) -> None:
    if on == "hosts":
        require_linux("the hosts backend")
    elif on in ("live", "compose"):
        require_unix(f"the {on} backend")


def expects_invariants(scenario: Scenario) -> bool:
    """Return whether the scenario checks the protocol's invariants."""
    return any(CHECKS[check.word] is InvariantsCheck for check in scenario.expect)


def excuse_grace(scenario: Scenario) -> float:
    """Return how long after a fault ends it can still cause a failure event, in seconds."""
    bound = scenario.cluster.bound(sum(scenario.cluster.sizes.values()))
    return bound.suspicion_max + bound.spread

"""Builds the `Run` of a scenario on any backend, for files, scripts, the lab and the tools."""

import os
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractContextManager, asynccontextmanager
from functools import partial
from pathlib import Path
from time import perf_counter  # noqa: TID251 - measures the run; nothing in it depends on this
from typing import TYPE_CHECKING

from msgspec.structs import replace

from swimnomad.base.names import Value
from swimnomad.base.output_kinds import SIMULATED_JOURNAL
from swimnomad.base.outputs import Output, check_outputs
from swimnomad.base.platforms import require_linux, require_unix
from swimnomad.errors import OperationError, UsageError, error_text
from swimnomad.protocol.cluster_events import RunObserver, ignore
from swimnomad.protocol.gossip_settings import gossip_settings
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.expect.nodes import InvariantsCheck
from swimnomad.scenario.facts.events import CheckDecided, OnProgress, RunClosed, RunStarted
from swimnomad.scenario.facts.faults import ProbeTiming
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.files.loader import load_attached, load_scenario
from swimnomad.scenario.files.programs import (
    as_configured,
    check_commands_allowed,
    launch_changes,
    program_notes,
    with_real_version,
)
from swimnomad.scenario.results.result import Result, RunEnded
from swimnomad.scenario.results.summary import with_notes
from swimnomad.scenario.running.checker import Checker
from swimnomad.scenario.running.playing import Player
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.running.unsimulated import without_unsimulated_figures
from swimnomad.scenario.spec.capabilities import ATTACHED, capabilities
from swimnomad.scenario.steps.base.backend import Backend
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.collector import release_arrays
lazy from swimnomad.clusters.api import open_client
lazy from swimnomad.clusters.docker.engine import ContainerEngine
lazy from swimnomad.clusters.places.place import AttachOptions
lazy from swimnomad.live.hosts import isolation
lazy from swimnomad.live.hosts.network import TOOLS
lazy from swimnomad.live.runtime.nurseries import run_interruptible
lazy from swimnomad.scenario.backends.agents.backend import AgentsBackend, MakeBackend
lazy from swimnomad.scenario.backends.attach import describe
lazy from swimnomad.scenario.backends.attach.backend import attached_agents, with_comparison
lazy from swimnomad.scenario.backends.compose.backend import compose_agents
lazy from swimnomad.scenario.backends.hosts.backend import (
    check_requirements,
    hosts_agents,
    in_sandbox,
)
lazy from swimnomad.scenario.backends.live import live_agents
lazy from swimnomad.scenario.backends.model.backend import ModelBackend
lazy from swimnomad.scenario.backends.sim.backend import SimBackend
lazy from swimnomad.scenario.running.drill import DrillRun
lazy from swimnomad.scenario.running.isolation import isolated
lazy from swimnomad.scenario.running.repeatability import USUAL_CAUSES, repeat_check

if TYPE_CHECKING:
    from swimnomad.clusters.cluster import RunningCluster
    from swimnomad.journal.writer import OnLines
    from swimnomad.scenario.backends.sim.application import Application
    from swimnomad.scenario.backends.sim.backend import Observe
    from swimnomad.scenario.backends.sim.node_logs import NodeLogs
    from swimnomad.scenario.running.repeatability import Trace


class RunOptions(Value, frozen=True, kw_only=True):
    """Where and how a scenario runs."""

    on: str = "sim"
    """`sim`, `model`, `live`, `hosts`, `compose`, or `attach` for the cluster in `running`."""
    running: RunningCluster | None = None
    allow_commands: bool = False
    """Whether `run_scenario` may run the commands that the scenario names."""
    checker: type[Checker] = Checker
    """`LateChecker` if the caller adds checks. Keeping the past for them costs memory."""
    watched_by: RunObserver = ignore
    on_progress: OnProgress = ignore
    on_clock: Callable[[Callable[[], float]], None] = ignore
    """Is given a function that returns the run's time. Another thread may call that function."""

    # On real agents:
    keep_in: Path | None = None
    """Directory in which to keep their logs and journals."""
    logs_waits: bool = True
    """On an attached cluster, whether to log what a long wait is for."""
    base: str | None = None
    """On `live`, the first of their consecutive addresses; None picks any."""

    # On `sim`:
    has_journal: bool = True
    """Whether to compute the journal's hash, which takes a quarter of the run time."""
    journal_path: Path | None = None
    on_journal_lines: OnLines | None = None
    on_unwritten: Callable[[str], None] | None = None
    """Called with a message if the journal fills the disk. With None, the run fails instead."""
    has_invariants: bool = False
    """Whether to check invariants even if no check needs them. It takes a fifth of the run time."""
    observe: Observe | None = None
    logs: NodeLogs | None = None
    trace: Trace | None = None
    app: Application | None = None
    """The processes of the user's code, if they outlive the run."""
    checks_repeatable: bool = False
    """Whether to run the scenario twice, and check that the runs are the same."""
    stops_without_quorum: bool = False


DEFAULTS = RunOptions()
NO_JOURNAL = RunOptions(has_journal=False)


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
        if on != "sim" or journal_path is not None:
            raise UsageError("attach cannot be combined with on or journal_path")
        keys = None if key_file is None else Path(key_file)
        flags = allow_commands, allow_remote_engine, keep_faults
        options = AttachOptions(
            os.fspath(attach), os.fspath(program), keys, *flags, datacenter=datacenter
        )
        with describe.attach(options, "run", Path(path)) as running:
            scenario = load_attached(Path(path), describe.describe(running))
            return run_scenario(scenario, seed, RunOptions(on=ATTACHED, running=running))
    scenario = load_scenario(Path(path), on, program=os.fspath(program))
    journal = None if journal_path is None else Path(journal_path)
    check_outputs([Path(path)], [Output("journal_path", journal, SIMULATED_JOURNAL)])
    # Not isolated: a test may inspect what its app has left in memory.
    return run_scenario(
        scenario, seed, RunOptions(on=on, journal_path=journal, allow_commands=allow_commands)
    )


def run_scenario(scenario: Scenario, seed: int = 1, options: RunOptions = DEFAULTS) -> Result:
    """Run a scenario that has been validated for its backend. Raises as `run_file`."""
    start, observer = perf_counter(), options.watched_by
    if not options.allow_commands and options.running is None:
        check_commands_allowed(scenario, "pass allow_commands=True")
    if capabilities(options.on).runs_programs:
        scenario = with_real_version(scenario)
    configured = as_configured(scenario)
    observer(RunStarted(configured, options.on, seed))
    try:
        if options.on == "sim":
            run = _run_twice if options.checks_repeatable else _run_simulated
            result = run(configured, seed, options)
        elif options.on == "model":
            result = _run_modelled(configured, seed, options)
        else:
            result = _run_real(configured, seed, options)
        result = with_context(result, scenario, options)
        result = replace(result, wall_seconds=round(perf_counter() - start, 3))
        observer(RunEnded(scenario.settle + result.cluster_seconds, result))
    finally:
        observer(RunClosed())
    return result


def build_run[B: Backend](
    scenario: Scenario, seed: int, options: RunOptions, make_backend: Callable[[EventStream], B]
) -> Run[B]:
    """Return a run whose cluster has not been started yet."""
    timing, features = probe_timing(scenario), scenario.features
    stream = EventStream(timing, options.watched_by, options.on_progress, features)
    kind: type[Run[B]] = Run
    if scenario.drill:
        kind = DrillRun
    return kind(scenario, make_backend(stream), stream, seed, options.checker)


def simulated_run(scenario: Scenario, seed: int, options: RunOptions = DEFAULTS) -> Run[SimBackend]:
    """Build a run on `sim`. Pass its coroutines to `SimBackend.complete`."""
    report = options.on_unwritten
    make_backend = partial(
        SimBackend,
        seed=seed,
        features=scenario.cluster.features,
        journal_path=options.journal_path,
        observe=options.observe,
        has_journal=options.has_journal,
        on_journal_lines=options.on_journal_lines,
        on_disk_full=(lambda error: report(_journal_error(options, error))) if report else None,
        has_invariants=options.has_invariants or expects_invariants(scenario),
        logs=options.logs,
        app=options.app,
        on_app_effect=options.trace.add if options.trace else None,
    )
    return build_run(scenario, seed, options, make_backend)


def modelled_run(
    scenario: Scenario, seed: int, options: RunOptions = DEFAULTS
) -> Run[ModelBackend]:
    """Build a run on `model`. Pass its coroutines to `ModelBackend.tasks.run`."""
    # Validation has refused the steps that would call the methods which it lacks.
    make_backend = partial(ModelBackend, scenario, seed=seed)  # type: ignore[abstract]
    return build_run(scenario, seed, options, make_backend)


@asynccontextmanager
async def real_run(
    scenario: Scenario, seed: int, options: RunOptions, agents: MakeBackend
) -> AsyncIterator[Run[AgentsBackend]]:
    """Build a run on the result of `real_agents`. Close it before leaving the block."""
    async with open_client() as (client, nursery):
        yield build_run(scenario, seed, options, lambda stream: agents(stream, client, nursery))


def real_agents(scenario: Scenario, options: RunOptions) -> AbstractContextManager[MakeBackend]:
    """Prepare a real backend, importing only that one. Use `hosts` only in a sandbox."""
    _check_platform(options.on)
    if options.running is not None:
        return attached_agents(options.running, options.keep_in, logs_waits=options.logs_waits)
    if options.on == "hosts":
        return hosts_agents(scenario, options.keep_in)
    if options.on == "compose":
        return compose_agents(options.keep_in)
    return live_agents(scenario, options.keep_in, options.base)


def with_context(result: Result, scenario: Scenario, options: RunOptions) -> Result:
    """Add to a result what the nodes ran, and how an attached cluster was left."""
    if options.running and options.running.comparison:
        result = with_comparison(result, options.running.comparison)
    if changes := launch_changes(scenario):
        result = replace(result, settings={**(result.settings or {}), **changes})
    result = without_unsimulated_figures(result, scenario)
    return with_notes(result, *program_notes(scenario, options.on))


def _run_twice(scenario: Scenario, seed: int, options: RunOptions) -> Result:
    """Run a scenario silently and then with its options, and check that both runs are the same."""
    from swimnomad.scenario.running.repeatability import Trace

    def traced(options: RunOptions) -> tuple[Result, Trace]:
        trace = Trace()
        options = replace(options, has_journal=True, trace=trace)
        return _run_simulated(scenario, seed, options), trace

    first = isolated(scenario.cluster, partial(traced, DEFAULTS))
    result, trace = traced(options)
    check = repeat_check(first, (result, trace))
    options.watched_by(CheckDecided(scenario.settle + result.cluster_seconds, check))
    result = result.with_checks(check)
    return (
        result if check.passed else with_notes(result, f"The run is not repeatable. {USUAL_CAUSES}")
    )


def _run_simulated(scenario: Scenario, seed: int, options: RunOptions) -> Result:
    try:
        run = simulated_run(scenario, seed, options)
        options.on_clock(lambda: run.backend.now)
        player = Player(run, stops_without_quorum=options.stops_without_quorum)
        return run.backend.complete(player.play())
    except OSError as error:  # A simulation touches no other file.
        if options.journal_path is None:
            raise
        raise OperationError(_journal_error(options, error), may_have_happened=False) from None


def _journal_error(options: RunOptions, error: OSError) -> str:
    return f"the journal {options.journal_path} cannot be written: {error_text(error)}"


def _run_modelled(scenario: Scenario, seed: int, options: RunOptions) -> Result:
    run = modelled_run(scenario, seed, options)
    state = run.backend.cluster.state
    options.on_clock(lambda: state.now)
    result = run.backend.tasks.run(Player(run).play())
    size = run.backend.cluster.tables.size
    del run
    release_arrays(size)
    return result


def _run_real(scenario: Scenario, seed: int, options: RunOptions) -> Result:
    with real_agents(scenario, options) as agents:
        if options.on != "hosts":
            return _run_on(agents, scenario, seed, options.watched_by, options.on_progress)
        work = partial(_run_on, agents, scenario, seed)
        return in_sandbox(work, options.watched_by, options.on_progress)


def _run_on(
    agents: MakeBackend, scenario: Scenario, seed: int, observer: RunObserver, progress: OnProgress
) -> Result:
    async def main() -> Result:
        options = RunOptions(watched_by=observer, on_progress=progress)
        async with real_run(scenario, seed, options, agents) as run:
            return await Player(run).play()

    return run_interruptible(main)


def check_machine(on: str, scenario: Scenario | None = None) -> None:
    """Check that this machine can run a backend, and a given scenario on it, without starting it.

    Raises:
        UsageError: If a program or permission is missing.
    """
    _check_platform(on)
    if on == "hosts":
        isolation.check_possible(TOOLS)
        if scenario is not None:
            check_requirements(scenario)
    elif on == "compose":
        ContainerEngine.find()


def _check_platform(on: str) -> None:
    if on == "hosts":
        require_linux("the hosts backend")
    elif on in ("live", "compose"):
        require_unix(f"the {on} backend")


def expects_invariants(scenario: Scenario) -> bool:
    """Return whether the scenario checks the protocol's invariants."""
    return any(CHECKS[check.word] is InvariantsCheck for check in scenario.expect)


def probe_timing(scenario: Scenario) -> ProbeTiming:
    """Return the times by which a run decides whether a fault can have caused a suspicion."""
    cluster = scenario.cluster
    swim = gossip_settings(cluster.profile, cluster.scale, cluster.settings)
    bound = cluster.bound(sum(cluster.sizes.values()))
    return ProbeTiming(swim.probe_interval, swim.probe_timeout, bound.suspicion_max + bound.spread)

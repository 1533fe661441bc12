"""The options of a run, and what building one has in common on all backends."""

from collections.abc import Callable
from pathlib import Path
from pkgutil import resolve_name
from typing import TYPE_CHECKING

from swimnomad.base.values import Value
from swimnomad.protocol.cluster_events import RunObserver, ignore
from swimnomad.protocol.gossip_settings import gossip_settings
from swimnomad.scenario.facts.events import OnProgress
from swimnomad.scenario.facts.faults import ProbeTiming
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.running.checker import Checker
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.spec.capabilities import DEFAULT, capabilities
from swimnomad.scenario.spec.features import variant_of
from swimnomad.scenario.steps.base.backend import Backend
from swimnomad.scenario.steps.base.scenario import Scenario

if TYPE_CHECKING:
    from swimnomad.clusters.cluster import RunningCluster
    from swimnomad.journal.writer import OnLines
    from swimnomad.scenario.backends.sim.backend import Observe
    from swimnomad.scenario.backends.sim.node_logs import NodeLogs
    from swimnomad.scenario.running.repeatability import Trace


class RunOptions(Value, frozen=True, kw_only=True):
    """Where and how a scenario runs."""

    on: str = DEFAULT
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
    is_stopped: Callable[[], bool] = bool
    """On a simulator, returns whether to end the run now, with the result so far."""

    # On real agents:
    keep_in: Path | None = None
    """Directory in which to keep their logs and journals."""
    logs_waits: bool = True
    """On an attached cluster, whether to log what a long wait is for."""
    base: str | None = None
    """On `live`, the first of their consecutive addresses; None picks any."""

    # On `sim`:
    has_journal: bool = True
    """Whether to compute the journal's hash, which takes a quarter of the run time or more."""
    journal_path: Path | None = None
    on_journal_lines: OnLines | None = None
    on_unwritten: Callable[[str], None] | None = None
    """Called with a message if the journal fills the disk. With None, the run fails instead."""
    has_invariants: bool = False
    """Whether to check invariants even if no check needs them. It takes a fifth of the run time."""
    observe: Observe | None = None
    logs: NodeLogs | None = None
    trace: Trace | None = None
    checks_repeatable: bool = False
    """Whether to run the scenario twice, and check that the runs are the same."""
    stops_if_hopeless: bool = False
    """Whether to abandon the run once its cluster cannot recover; see `Player`."""


DEFAULTS = RunOptions()
NO_JOURNAL = RunOptions(has_journal=False)


def build_run[B: Backend](
    scenario: Scenario, seed: int, options: RunOptions, make_backend: Callable[[EventStream], B]
) -> Run[B]:
    """Return a run whose cluster has not been started yet."""
    timing, features = probe_timing(scenario), scenario.features
    stream = EventStream(timing, options.watched_by, options.on_progress, features)
    kind: type[Run[B]] = variant_of(Run, "running", features)
    return kind(scenario, make_backend(stream), stream, seed, options.checker)


def probe_timing(scenario: Scenario) -> ProbeTiming:
    """Return the times by which a run decides whether a fault can have caused a suspicion."""
    cluster = scenario.cluster
    swim = gossip_settings(cluster.profile, cluster.scale, cluster.settings)
    bound = cluster.bound(sum(cluster.sizes.values()))
    return ProbeTiming(swim.probe_interval, swim.probe_timeout, bound.suspicion_max + bound.spread)


class Launcher:
    """Base class for running scenarios on one backend."""

    def check_machine(self, scenario: Scenario | None = None) -> None:
        """Check that this machine can run the backend, and a given scenario on it.

        Raises:
            UsageError: If a program or permission is missing.
        """

    def run(self, scenario: Scenario, seed: int, options: RunOptions) -> Result:
        """Play a scenario to its end, and return its result."""
        raise NotImplementedError


def launcher_of(on: str) -> Launcher:
    """Return the launcher of a backend. This imports only that backend."""
    launcher: Launcher = resolve_name(f"swimnomad.scenario.launching.{capabilities(on).launcher}")()
    return launcher

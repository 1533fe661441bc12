"""Run one fault schedule and report the first invariant that it violates."""

import math
from collections.abc import Iterable, Iterator
from functools import partial

from msgspec.structs import replace

from swimnomad.base.user_code import naming_seed
from swimnomad.base.values import Value
from swimnomad.errors import ConfigError, OperationError, UserCodeError
from swimnomad.features.apps.checks import FinishedCheck
from swimnomad.features.apps.facts import Applications
from swimnomad.features.servers.checks import NoLostWritesCheck
from swimnomad.features.servers.history import History, KeyAccess
from swimnomad.features.servers.linearizability import judge_registers
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.running.isolation import isolated
from swimnomad.scenario.running.playing import Player
from swimnomad.scenario.running.repeatability import Trace
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.check_context import wrong_views
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.loops import minimum_length
from swimnomad.sim.invariants import KEPT_WRITES, RAFT_INVARIANTS
from swimnomad.tools.explore.repertoire import own_invariants

LINEARIZABLE = "linearizable"
"""Failure name for a non-linearizable history of client operations."""
DIVERGED = "convergence"
"""The invariant that an application's own protocol converges once the faults have ended."""
UNFINISHED = word_of(FinishedCheck)
"""The invariant that the tests finish once the faults have ended."""
UNRECOVERED = "recovery"
"""The invariant that the servers pass each `recover` step."""
LOST_WRITES = word_of(NoLostWritesCheck)
BUG = "stopped by a bug"
"""Failure name for an unhandled exception outside the protocol cores."""
EXTENSIONS_MAX = 3
"""How often a run is extended. A split pool can become slower to heal while it waits."""
STALL_TIME = 10.0
"""Seconds by which a run is extended while a clock is stopped."""


class BrokenInvariant(Value, frozen=True):
    """The name of the first invariant that a run violated, and a one-line description."""

    invariant: str
    text: str
    is_exception: bool = False
    """Whether the name is the origin of an exception in the user's code."""


class TrialOutcome(Value, frozen=True):
    """The outcome of one run."""

    failure: BrokenInvariant | None
    cut_short: str
    """The step that failed and ended the run, with the reason; empty if none did."""
    cluster_seconds: float
    step_ends: tuple[float, ...] = ()
    """The time at which each step returned that ran before the run ended, in seconds.

    It is infinity for a step that failed without ending the run.
    """
    has_membership: bool = True
    tests_end: float | None = None
    """When the last test finished, in seconds; None without tests, or if one did not."""
    logged_errors: int = 0
    has_stayed_down: bool = False
    """Whether the servers lost their quorum and waited for an operator, as they should."""
    is_excessive_failure: bool = False
    """Whether the run lost data after a fault that no server can notice."""
    is_undecided: bool = False
    """Whether the run has ended before its member lists were required to converge."""


def run_traced(scenario: Scenario, seed: int) -> tuple[TrialOutcome, Trace]:
    """Run a schedule once, as `run` would in a new interpreter, and return what its code did."""

    def run() -> tuple[TrialOutcome, Trace]:
        trace = Trace()
        return _run(scenario, seed, trace)[0], trace

    return isolated(scenario.cluster, run)


def run_trial(scenario: Scenario, seed: int, *, may_extend: bool = True) -> TrialOutcome:
    """Run a schedule with invariant checking enabled.

    If the member lists differ at its end and it `may_extend`, it is run again for long enough to
    evaluate the `agreement` invariant, which accounts for nodes that cannot reconnect.
    """
    run = partial(isolated, scenario.cluster, preloads=True)
    outcome, rest = run(partial(_run, scenario, seed))
    for _ in range(EXTENSIONS_MAX if may_extend else 0):
        if outcome.failure or outcome.cut_short or rest in (0.0, math.inf):
            break
        duration = float(math.ceil(outcome.cluster_seconds + rest))
        outcome, rest = run(partial(_run, replace(scenario, duration=duration), seed))
    return replace(outcome, is_undecided=bool(rest) and not (outcome.failure or outcome.cut_short))


def _run(scenario: Scenario, seed: int, trace: Trace | None = None) -> tuple[TrialOutcome, float]:
    """Return the outcome, and how much longer the run must be to decide whether lists converge."""
    is_own_code = scenario.cluster.runs_own_code
    options = RunOptions(has_journal=False, has_invariants=not is_own_code, trace=trace)
    run = simulated_run(scenario, seed, options)
    facts, backend = run.facts, run.backend
    try:
        with naming_seed(seed):
            result = backend.complete(Player(run).play())
    except OperationError, ConfigError, UserCodeError:
        raise
    except Exception as error:
        text = f"{type(error).__name__}: {error}"
        return TrialOutcome(BrokenInvariant(BUG, text), "", backend.now), 0.0
    failed = [] if scenario.exact_timing else run.log.failures
    violations = list(_violations(run, result))
    cut_short = f"{failed[0].name}: {failed[0].measured}" if failed else ""
    failure: BrokenInvariant | None
    if result.app_errors:  # It may have stopped the node that a step needed.
        failure = BrokenInvariant(result.app_errors[0].origin, result.checks[0].measured, True)
        cut_short = ""
    else:
        promised = next((one for one, is_promised in violations if is_promised), None)
        failure = promised or (None if cut_short else _unfinished(result))
    rest = 0.0 if violations else backend.undecided_invariants().get("agreement", 0.0)
    if rest == math.inf and _has_skewed_clock(backend):
        rest = STALL_TIME  # After a `heal`, such a clock is stopped, and will continue by itself.
    has_diverged = scenario.cluster.declares_members and result.convergence_s is None
    if has_diverged and not (failure or cut_short):
        rest = scenario.cluster.bound(result.nodes).total
        if (calm := _calm_seconds(scenario, backend, facts)) >= rest:
            wrong = wrong_views(facts.lists.converged, facts)
            failure = BrokenInvariant(DIVERGED, f"{calm:.0f} s after the last fault, {wrong}")
    tests = [check.passed for check in result.checks if check.name == UNFINISHED]
    unpromised = set() if failure else {one.invariant for one, _ in violations}
    outcome = TrialOutcome(
        failure,
        cut_short,
        result.cluster_seconds,
        step_ends=tuple(
            math.inf if one.problem else one.released
            for one in run.actions
            if not (one.problem and cut_short)
        ),
        has_membership=facts.lists.has_membership,
        tests_end=max(facts.of(Applications).finished.values()) if tests and all(tests) else None,
        logged_errors=facts.of(Applications).logged,
        has_stayed_down=unpromised == {UNRECOVERED},
        is_excessive_failure=bool(unpromised - {UNRECOVERED}),
    )
    return outcome, rest


def _has_skewed_clock(backend: SimBackend) -> bool:
    return any(host.is_skewed for host in backend.world.hosts.values())


def _violations(run: Run[SimBackend], result: Result) -> Iterator[tuple[BrokenInvariant, bool]]:
    """Yield each violation, and whether the servers had promised that it would not happen."""
    backend, excesses = run.backend, run.backend.excesses()
    safe_until = min((one.time for one in excesses if one.risks_data), default=math.inf)
    # Consul and Nomad do erase writes after a voter has lost its disk.
    is_product = run.scenario.cluster.definition.compat == "upstream"
    excusable = [name for name in RAFT_INVARIANTS if is_product or name != KEPT_WRITES]
    for found in backend.invariants.violations if backend.invariants else ():
        is_promised = found.invariant not in excusable or found.time < safe_until
        yield BrokenInvariant(found.invariant, str(found)), is_promised
    if broken := unexplained(run.facts.of(History).registers):
        yield broken, safe_until == math.inf
    for check in result.checks:
        if check.name == LOST_WRITES and not check.passed and result.lost_data:
            yield BrokenInvariant(LOST_WRITES, check.measured), safe_until == math.inf
    own = {one.word for one in own_invariants(run.scenario)}
    for check in result.checks:
        if check.name in own and check.outcome == "failed":
            yield BrokenInvariant(check.name, f"{check.expected}: {check.measured}"), True
    recovered_at = -math.inf  # A recovery renews the promise, unless data was at risk.
    for action in (one for one in run.actions if one.step.args.RECOVERS_CLUSTER):
        if action.problem:
            is_promised = action.ended < safe_until and not any(
                recovered_at <= one.time <= action.ended for one in excesses
            )
            yield BrokenInvariant(UNRECOVERED, action.problem), is_promised
        else:
            recovered_at = action.ended


def _unfinished(result: Result) -> BrokenInvariant | None:
    for check in result.checks:
        if check.name == UNFINISHED and not check.passed:
            waited = show_seconds(check.limit_s or 0.0)
            return BrokenInvariant(UNFINISHED, f"{waited} after the last fault, {check.measured}")
    return None


def _calm_seconds(scenario: Scenario, backend: SimBackend, facts: Facts) -> float:
    """Return for how long there has been no step, and no fault other than stopped nodes."""
    hosts = backend.world.hosts
    if "paused" in facts.nodes.lives.values() or any(
        hosts[name].has_fault for name in facts.nodes.running
    ):
        return 0.0
    changes = [fault.end if fault.end <= backend.now else fault.start for fault in facts.faults.all]
    return backend.now - max([minimum_length(scenario.steps), *changes])


def unexplained(accesses: Iterable[KeyAccess]) -> BrokenInvariant | None:
    """Return a violation if the client operations are not linearizable, otherwise None."""
    found = judge_registers(accesses).counterexamples
    return BrokenInvariant(LINEARIZABLE, str(found[0])) if found else None

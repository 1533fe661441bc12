"""Run one fault schedule and report the first invariant that it violates."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from swimnomad.base.names import Value
from swimnomad.errors import ConfigError, OperationError
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.expect.views import ConvergedCheck
from swimnomad.scenario.files.validate import minimum_length
from swimnomad.scenario.runner import Runner
from swimnomad.scenario.runtime.backend import run_to_end
from swimnomad.scenario.runtime.check_context import wrong_views
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import Scenario, word_of
from swimnomad.scenario.runtime.linearizability import KeyAccess, judge_registers
from swimnomad.sim.collector import collected_rarely

LINEARIZABLE = "linearizable"
"""Failure name for a non-linearizable history of client operations."""
DIVERGED = "convergence"
"""The invariant that an application's own protocol converges once the faults have ended."""
BUG = "stopped by a bug"
"""Failure name for an unhandled exception outside the protocol cores."""


class BrokenInvariant(Value, frozen=True):
    """The name of the first invariant that a run violated, and a one-line description."""

    invariant: str
    text: str


class TrialOutcome(Value, frozen=True):
    """The outcome of one run."""

    failure: BrokenInvariant | None
    cut_short: str
    """The step that failed and ended the run, with the reason; empty if none did."""
    cluster_seconds: float


def run_trial(scenario: Scenario, seed: int) -> TrialOutcome:
    """Run a schedule with invariant checking enabled.

    The run ends as soon as membership converges. If it does not converge in time, the run continues
    until the `agreement` invariant can be evaluated, because it accounts for nodes that cannot
    reconnect.
    """
    outcome, rest = _run(scenario, seed)
    if outcome.failure is None and not outcome.cut_short and rest:
        duration = round(outcome.cluster_seconds + rest, 1)
        outcome, _ = _run(msgspec.structs.replace(scenario, duration=duration), seed)
    return outcome


def _run(scenario: Scenario, seed: int) -> tuple[TrialOutcome, float]:
    """Return the outcome, and the run duration needed to evaluate the `agreement` invariant."""
    facts = Facts(0.0)  # No generated check uses the grace period.
    is_own_code = scenario.cluster.runs_own_code
    backend = SimBackend(facts, seed, has_journal=False, has_invariants=not is_own_code)
    try:
        with collected_rarely():
            result = run_to_end(Runner(scenario, backend, facts, seed).run())
    except (OperationError, ConfigError):
        raise
    except Exception as error:
        text = f"{type(error).__name__}: {error}"
        return TrialOutcome(BrokenInvariant(BUG, text), "", backend.now), 0.0
    for raised in result.app_errors:
        broken = BrokenInvariant(raised.origin, result.checks[0].measured)
        return TrialOutcome(broken, "", result.cluster_seconds), 0.0
    violations = backend.invariants.violations if backend.invariants else []
    failure = BrokenInvariant(violations[0].invariant, str(violations[0])) if violations else None
    if failure is None:
        failure = unexplained(facts.history.registers)
    failed = [check for check in result.checks if not check.passed and check.name[:5] == "step "]
    cut_short = f"{failed[0].name}: {failed[0].measured}" if failed else ""
    converged = word_of(ConvergedCheck)
    has_agreed = all(check.passed for check in result.checks if check.name == converged)
    rest = 0.0 if has_agreed or is_own_code else backend.patience(result.nodes)
    if scenario.cluster.declares_members and result.convergence_s is None and not cut_short:
        rest = scenario.cluster.bound(result.nodes).total
        if (calm := _calm_seconds(scenario, backend, facts)) >= rest:
            wrong = wrong_views(facts.converged, facts)
            failure = BrokenInvariant(DIVERGED, f"{calm:.0f} s after the last fault, {wrong}")
    return TrialOutcome(failure, cut_short, result.cluster_seconds), rest


def _calm_seconds(scenario: Scenario, backend: SimBackend, facts: Facts) -> float:
    """Return for how long there has been no step, and no fault other than stopped nodes."""
    hosts = backend.world.hosts
    if "paused" in facts.lives.values() or any(hosts[name].has_fault for name in facts.running):
        return 0.0
    changes = [fault.end if fault.end <= backend.now else fault.start for fault in facts.faults.all]
    return backend.now - max([minimum_length(scenario.steps), *changes])


def unexplained(accesses: Iterable[KeyAccess]) -> BrokenInvariant | None:
    """Return a violation if the client operations are not linearizable, otherwise None."""
    found = judge_registers(accesses).counterexamples
    return BrokenInvariant(LINEARIZABLE, str(found[0])) if found else None

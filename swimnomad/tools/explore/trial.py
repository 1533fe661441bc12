"""One run of one schedule, and what it broke."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from swimnomad.base.names import Value
from swimnomad.errors import OperationError
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.runner import Runner
from swimnomad.scenario.runtime.backend import run_to_end
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.linearizability import KeyAccess, judge_registers

LINEARIZABLE = "linearizable"
"""What a failure is called whose clients saw what no order of their accesses explains."""
BUG = "stopped by a bug"
"""What a failure is called that ended the run by an exception outside every core."""


class BrokenInvariant(Value, frozen=True):
    """The first promise that a run broke: the invariant's name, and a line for people."""

    invariant: str
    text: str


class TrialOutcome(Value, frozen=True):
    """The outcome of one run."""

    failure: BrokenInvariant | None
    cut_short: str
    """The step that could not be done, and why; the run ended there. Empty if none."""
    cluster_seconds: float


def run_trial(scenario: Scenario, seed: int) -> TrialOutcome:
    """Run a schedule with the invariants on.

    A run ends as soon as all views are true. If they are not when they should be, it goes on until
    the invariant has judged it, which knows the nodes that no protocol could bring together.
    """
    outcome, rest = _run(scenario, seed)
    if outcome.failure is None and not outcome.cut_short and rest:
        duration = round(outcome.cluster_seconds + rest, 1)
        outcome, _ = _run(msgspec.structs.replace(scenario, duration=duration), seed)
    return outcome


def _run(scenario: Scenario, seed: int) -> tuple[TrialOutcome, float]:
    """The outcome, and how long the run would have to go on for `agreement` to be judged in it."""
    facts = Facts(0.0)  # The grace serves a check that no schedule has.
    backend = SimBackend(facts, seed, has_journal=False, has_invariants=True)
    try:
        result = run_to_end(Runner(scenario, backend, facts, seed).run())
    except OperationError:
        raise
    except Exception as error:
        text = f"{type(error).__name__}: {error}"
        return TrialOutcome(BrokenInvariant(BUG, text), "", backend.now), 0.0
    assert backend.invariants is not None
    violations = backend.invariants.violations
    failure = BrokenInvariant(violations[0].invariant, str(violations[0])) if violations else None
    if failure is None:
        failure = unexplained(facts.history.registers)
    failed = [check for check in result.checks if not check.passed and check.name[:5] == "step "]
    cut_short = f"{failed[0].name}: {failed[0].measured}" if failed else ""
    has_agreed = all(check.passed for check in result.checks if check.name == "converged")
    rest = 0.0 if has_agreed else backend.patience(result.nodes)
    return TrialOutcome(failure, cut_short, result.cluster_seconds), rest


def unexplained(accesses: Iterable[KeyAccess]) -> BrokenInvariant | None:
    """What clients saw that no order of their accesses explains; None if one does."""
    found = judge_registers(accesses).counterexamples
    return BrokenInvariant(LINEARIZABLE, str(found[0])) if found else None

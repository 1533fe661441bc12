"""Run random fault schedules in parallel, and confirm and shrink the ones that fail.

Run n of a search with seed S generates its schedule from `S/n` and is simulated with seed n,
unless it is aimed (`service_schedules.py`). Results are processed in run order, so the outcome does
not depend on the number of workers. The user's code first gets run 0, without random faults, which
shows what faults apply to it.

One bug usually violates the same invariant in many runs, so only the first of them is shrunk and
the rest are counted. Safety violations are listed before failures to converge.
"""

import math
import random
from collections import Counter
from collections.abc import Callable, Collection
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial

from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.scenario.running.repeatability import SENT_TCP, SENT_UDP
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scenario.steps.boots import RestartStep, StartStep
from swimnomad.sim.invariants import INVARIANTS
from swimnomad.tools.engines import Engine, in_order
from swimnomad.tools.explore.recovery_schedules import random_recovery_scenario
from swimnomad.tools.explore.repertoire import (
    EMPTY_DATA,
    NEW_ADDRESS,
    Baseline,
    Repertoire,
    finished_checks,
    own_invariants,
    repertoire_of,
    requires_recovery,
)
from swimnomad.tools.explore.schedules import INVARIANTS_HOLD, length_of, random_scenario
from swimnomad.tools.explore.service_schedules import random_service_scenario
from swimnomad.tools.explore.shrink import PLAIN_SEED, Shrinker, Shrunk, without_step
from swimnomad.tools.explore.trial import BrokenInvariant, TrialOutcome, run_traced, run_trial

OnProgress = Callable[[int], None]
"""A callback that receives the number of completed runs."""
OnShrink = Callable[[str, int], None]
"""A callback that receives the failure being shrunk and the number of runs spent on it."""
REPLAYS_MAX = 3
"""Number of failing runs that are replayed before a violation counts as unconfirmed."""
AIMED_EVERY = 2
"""Every run of a service whose number is a multiple of this one is aimed at a message."""
SENDS_MAX = 1000
"""Number of messages of the baseline run at which faults can be aimed."""


class Found(Value, frozen=True):
    """An invariant violation, with the affected runs and a minimized reproduction."""

    invariant: str
    runs: tuple[int, ...]
    shrunk: Shrunk
    is_confirmed: bool = True
    """False if the search was interrupted before it could replay the violation."""


class Trial(Value, frozen=True):
    """One run of a search. Its scenario lacks the `dropped` steps, which could not be applied."""

    number: int
    scenario: Scenario
    seed: int
    outcome: TrialOutcome
    dropped: int = 0


@dataclass
class SearchReport:
    """The findings of a search.

    Attributes:
        runs: Number of completed runs with random faults.
        cut_short: The runs that ended early because one of the scenario's own steps failed.
        first_cut_short: That step in the first of them, with the reason.
        unconfirmed: The violations that did not happen again in a replay.
        injected: How often each fault was injected; with tests, only before they had finished.
        dropped_steps: The generated steps that were left out because they could not be applied.
        stayed_down: The runs in which the servers lost their quorum, and waited for an operator.
        excessive_failures: The runs that lost data after a fault that no server can notice.
        undecided: The runs that ended before their member lists were required to converge.
        difference: Where two runs with one seed first differed; empty if they did not.
        log_difference: The first log line that differed, if nothing else did.
    """

    runs: int = 0
    cut_short: int = 0
    cluster_seconds: float = 0.0
    found: tuple[Found, ...] = ()
    was_interrupted: bool = False
    first_cut_short: str = ""
    unconfirmed: tuple[BrokenInvariant, ...] = ()
    repertoire: Repertoire | None = None
    injected: Counter[str] = field(default_factory=Counter)
    dropped_steps: int = 0
    stayed_down: int = 0
    excessive_failures: int = 0
    undecided: int = 0
    logged_errors: int = 0
    difference: str = ""
    log_difference: str = ""


def schedule_of(
    base: Scenario, seed: int, number: int, repertoire: Repertoire | None = None
) -> Scenario:
    """Return the scenario for run `number` of the search with this seed."""
    scenario = _random_schedule(base, seed, number, repertoire or repertoire_of(base))
    return replace(scenario, expect=(*scenario.expect, *own_invariants(base)))


def _random_schedule(base: Scenario, seed: int, number: int, repertoire: Repertoire) -> Scenario:
    rng = random.Random(f"{seed}/{number}")
    if requires_recovery(base):
        return random_recovery_scenario(base, rng, repertoire)
    if repertoire.is_service:
        is_aimed = _is_aimed(number, repertoire)
        return random_service_scenario(base, rng, repertoire, _watch_time(base), is_aimed=is_aimed)
    return random_scenario(base, rng, _watch_time(base), repertoire)


def _is_aimed(number: int, repertoire: Repertoire) -> bool:
    return repertoire.is_service and bool(repertoire.baseline.sends) and number % AIMED_EVERY == 0


def _watch_time(base: Scenario) -> float:
    # An application may take much longer than gossip to notice that something is wrong.
    return max(settle_time(base.cluster), base.duration if base.cluster.runs_own_code else 0.0)


def settle_time(cluster: ScenarioCluster) -> float:
    """Return the minimum number of seconds to keep running after all faults are healed.

    This is long enough for delayed packets to arrive and for every node to do one push/pull.
    """
    return cluster.bound(sum(cluster.sizes.values())).push_pull


def search(
    base: Scenario,
    runs: int,
    seed: int,
    engine: Engine,
    on_progress: OnProgress = lambda done: None,
    on_shrink: OnShrink = lambda invariant, runs: None,
    *,
    include: Collection[str] = (),
    exclude: Collection[str] = (),
    stops_at_first: bool = False,
) -> SearchReport:
    """Run random fault schedules on the base scenario's cluster.

    Ctrl-C stops the search or the shrinking; the report then contains the findings so far.

    Args:
        base: The cluster, network and initial steps.
        runs: Number of runs, which are numbered from 1.
        seed: Random seed.
        engine: Executes the runs. Replays and shrinking always happen in the current process.
        on_progress: Called after each search run.
        on_shrink: Called after each shrinking run.
        include: Faults to inject besides the usual ones.
        exclude: Faults not to inject.
        stops_at_first: Whether the first violation ends the search.

    Raises:
        UsageError: If `include` or `exclude` is invalid.
        OperationError: If a cluster could not be started.
    """
    report = SearchReport()
    failing: dict[str, _Failing] = {}
    try:
        baseline = _run_baseline(base, failing) if base.cluster.runs_own_code else None
        report.repertoire = repertoire = repertoire_of(base, baseline, include, exclude)
        _repeat(report, schedule_of(base, seed, 1, repertoire), 1)
        numbers = range(1, 1 if failing and stops_at_first else runs + 1)
        answers = engine.run(partial(_run_schedule, base, seed, repertoire), numbers)
        with closing(in_order(answers)) as trials:
            for trial in trials:
                _count(report, trial, len(base.steps) - requires_recovery(base))
                _note_failure(failing, trial)
                on_progress(report.runs)
                if failing and stops_at_first:
                    break
    except KeyboardInterrupt:
        report.was_interrupted = True
    for invariant in sorted(failing, key=_weight):
        _examine(report, failing[invariant], partial(on_shrink, invariant))
    return report


@dataclass
class _Failing:
    """The runs that violated one invariant. Only the first few are kept whole."""

    numbers: list[int] = field(default_factory=list)
    trials: list[Trial] = field(default_factory=list)


def _note_failure(failing: dict[str, _Failing], trial: Trial) -> None:
    if trial.outcome.failure is not None:
        its = failing.setdefault(trial.outcome.failure.invariant, _Failing())
        its.numbers.append(trial.number)
        if len(its.trials) < REPLAYS_MAX:
            its.trials.append(trial)


def _run_baseline(base: Scenario, failing: dict[str, _Failing]) -> Baseline:
    """Run the user's code without random faults, and return what it did."""
    tests = finished_checks(base)
    duration = base.duration if tests else round(length_of(base.steps) + _watch_time(base), 1)
    expect = (*tests, *own_invariants(base))
    scenario = Scenario(base.name, "", base.cluster, base.network, base.steps, expect, duration)
    outcome, trace = run_traced(scenario, PLAIN_SEED)
    _note_failure(failing, Trial(0, scenario, PLAIN_SEED, outcome))
    sent = [action for action in trace.actions if action.verb in (SENT_TCP, SENT_UDP)]
    start, end = max(outcome.step_ends, default=0.0), outcome.tests_end or outcome.cluster_seconds
    sends = [(one.time, one.node) for one in sent if start < one.time <= end]
    return Baseline(
        has_membership=outcome.has_membership,
        sends_udp=any(action.verb == SENT_UDP for action in sent),
        start=start,
        tests_end=outcome.tests_end,
        sends=tuple(random.Random(0).sample(sends, min(len(sends), SENDS_MAX))),
    )


def _repeat(report: SearchReport, scenario: Scenario, seed: int) -> None:
    """Run a schedule twice, and add the first difference to the report."""
    (outcome, trace), (again, other_trace) = (run_traced(scenario, seed) for _ in range(2))
    has_same_end = replace(outcome, failure=None) == replace(again, failure=None)
    difference = trace.first_difference(other_trace)
    if has_same_end and trace.without_log_text() == other_trace.without_log_text():
        report.log_difference = difference
    else:
        report.difference = difference or "they ended differently"


def _run_schedule(base: Scenario, seed: int, repertoire: Repertoire, number: int) -> Trial:
    """Run a schedule. If a generated step cannot be applied, run it again without that step."""
    scenario, dropped = schedule_of(base, seed, number, repertoire), 0
    run_seed = PLAIN_SEED if _is_aimed(number, repertoire) else number
    if number == 1 and not base.cluster.runs_own_code:
        # Most schedules end before `false-death` is due. This one lasts until it is.
        missing = (one for one in INVARIANTS_HOLD if one not in scenario.expect)
        scenario = replace(scenario, duration=0.0, expect=(*scenario.expect, *missing))
    while True:
        outcome = run_trial(scenario, run_seed)
        steps_done = len(outcome.step_ends)
        is_generated = len(base.steps) <= steps_done < len(scenario.steps)
        if outcome.failure or not (outcome.cut_short and is_generated):
            return Trial(number, scenario, run_seed, outcome, dropped)
        scenario, dropped = without_step(scenario, steps_done), dropped + 1


def _count(report: SearchReport, trial: Trial, own_steps: int) -> None:
    outcome = trial.outcome
    report.runs += 1
    report.cluster_seconds += outcome.cluster_seconds
    report.cut_short += bool(outcome.cut_short)
    report.first_cut_short = report.first_cut_short or outcome.cut_short
    report.dropped_steps += trial.dropped + outcome.step_ends.count(math.inf)
    report.stayed_down += outcome.has_stayed_down
    report.excessive_failures += outcome.is_excessive_failure
    report.undecided += outcome.is_undecided
    report.logged_errors += outcome.logged_errors
    done = zip(trial.scenario.steps[own_steps:], outcome.step_ends[own_steps:], strict=False)
    for step, time in done:
        if time < math.inf and (outcome.tests_end is None or time <= outcome.tests_end):
            report.injected.update(_faults_in(step))


def _faults_in(step: TimedStep) -> list[str]:
    """Return the names under which a step is counted. Some, such as `heal`, are no faults."""
    args, names = step.args, [step.word]
    if isinstance(args, RestartStep):
        names += [EMPTY_DATA] if args.data == "empty" else []
        names += [NEW_ADDRESS] if args.address == "new" else []
        names += {"older": ["older-data"], "empty-log": ["empty-log"]}.get(args.data, [])
        names += ["other-address"] if args.address_of else []
        names += ["upgrade"] if "raft_protocol" in args.overrides else []
    return ["copy"] if isinstance(args, StartStep) and args.copy_of else names


def _examine(report: SearchReport, failing: _Failing, on_run: Callable[[int], None]) -> None:
    """Replay a violation and shrink it, and add it to the report unless it does not repeat."""
    trial, is_confirmed = failing.trials[0], False
    assert trial.outcome.failure is not None
    shrinker = _shrinker(trial, on_run)
    try:
        if not report.was_interrupted:
            repeated = next(filter(_repeats, failing.trials), None)
            if repeated is None:
                report.unconfirmed += (trial.outcome.failure,)
                return
            shrinker, is_confirmed = _shrinker(repeated, on_run), True
            shrinker.shrink()
    except KeyboardInterrupt:
        report.was_interrupted = True
    invariant = trial.outcome.failure.invariant
    report.found += (Found(invariant, tuple(failing.numbers), shrinker.shrunk, is_confirmed),)


def _shrinker(trial: Trial, on_run: Callable[[int], None]) -> Shrinker:
    failure, seconds = trial.outcome.failure, trial.outcome.cluster_seconds
    assert failure is not None
    return Shrinker(trial.scenario, trial.seed, failure, seconds, on_run)


def _repeats(trial: Trial) -> bool:
    first, again = trial.outcome.failure, run_trial(trial.scenario, trial.seed).failure
    return first is not None and again is not None and again.invariant == first.invariant


def _weight(invariant: str) -> int:
    """Return a sort key: internal errors first, then safety violations, then liveness."""
    return INVARIANTS.index(invariant) if invariant in INVARIANTS else -1

"""Run random fault schedules in parallel and shrink the ones that fail.

Run n of a search with seed S generates its schedule from `S/n` and is simulated with seed n.
Results are processed in run order, so the outcome does not depend on the number of workers.

One bug usually violates the same invariant in many runs, so only the first of them is shrunk and
the rest are counted. Safety violations are listed before failures to converge.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from contextlib import closing
from functools import partial

from swimnomad.base.names import Value
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.sim.invariants import INVARIANTS
from swimnomad.tools.engines import Engine, in_order
from swimnomad.tools.explore.schedules import random_scenario
from swimnomad.tools.explore.shrink import Shrinker, Shrunk
from swimnomad.tools.explore.trial import TrialOutcome, run_trial

OnProgress = Callable[[int], None]
"""A callback that receives the number of completed runs."""
OnShrink = Callable[[str, int], None]
"""A callback that receives the failure being shrunk and the number of runs spent on it."""


class Found(Value, frozen=True):
    """An invariant violation, with the affected runs and a minimized reproduction."""

    invariant: str
    runs: tuple[int, ...]
    shrunk: Shrunk


class SearchReport(Value, frozen=True):
    """The findings of a search.

    Attributes:
        runs: Number of completed runs; fewer than requested only if `was_interrupted`.
        cut_short: The runs that ended early because a step failed.
    """

    runs: int
    cut_short: int
    cluster_seconds: float
    found: tuple[Found, ...]
    was_interrupted: bool = False


def schedule_of(base: Scenario, seed: int, number: int) -> Scenario:
    """Return the scenario for run `number` of the search with this seed."""
    rng = random.Random(f"{seed}/{number}")
    # An application may take much longer than gossip to notice that something is wrong.
    watched = base.duration if base.cluster.runs_own_code else 0.0
    return random_scenario(base, rng, max(settle_time(base.cluster), watched))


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
) -> SearchReport:
    """Run random fault schedules on the base scenario's cluster.

    Ctrl-C stops the search or the shrinking; the report then contains the findings so far.

    Args:
        base: The cluster, network and initial steps.
        runs: Number of runs, which are numbered from 1.
        seed: Random seed.
        engine: Executes the runs. Shrinking always happens in the current process.
        on_progress: Called after each search run.
        on_shrink: Called after each shrinking run.

    Raises:
        OperationError: If a cluster could not be started.
    """
    failing: dict[str, list[int]] = {}
    firsts: dict[str, TrialOutcome] = {}
    done = cut_short = 0
    seconds = 0.0
    was_interrupted = False
    try:
        answers = engine.run(partial(_outcome, base, seed), range(1, runs + 1))
        with closing(in_order(answers)) as outcomes:
            for outcome in outcomes:
                done += 1
                seconds += outcome.cluster_seconds
                cut_short += bool(outcome.cut_short)
                if outcome.failure is not None:
                    failing.setdefault(outcome.failure.invariant, []).append(done)
                    firsts.setdefault(outcome.failure.invariant, outcome)
                on_progress(done)
    except KeyboardInterrupt:
        was_interrupted = True
    found: list[Found] = []
    for invariant in sorted(failing, key=_weight):
        numbers, first = failing[invariant], firsts[invariant]
        assert first.failure is not None
        shrinker = Shrinker(
            schedule_of(base, seed, numbers[0]),
            numbers[0],
            first.failure,
            first.cluster_seconds,
            partial(on_shrink, invariant),
        )
        try:
            if not was_interrupted:
                shrinker.shrink()
        except KeyboardInterrupt:
            was_interrupted = True
        found.append(Found(invariant, tuple(numbers), shrinker.shrunk))
    return SearchReport(done, cut_short, seconds, tuple(found), was_interrupted)


def _weight(invariant: str) -> int:
    """Return a sort key: internal errors first, then safety violations, then liveness."""
    return INVARIANTS.index(invariant) if invariant in INVARIANTS else -1


def _outcome(base: Scenario, seed: int, number: int) -> TrialOutcome:
    return run_trial(schedule_of(base, seed, number), number)

"""The search: many runs over all cores, in one order whatever their number; what fails is shrunk.

Run number n of a search with seed S draws its schedule from `S/n` and is simulated with seed n, so
a run depends on nothing but these two numbers. Results are taken in the order of the runs.

A bug breaks the same promise in many runs. Only the first run of each broken promise is shrunk, the
others are counted. Findings are in the order of the invariants: what must never happen comes before
an agreement that does not come about.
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
"""Called with the number of runs that are done."""
OnShrink = Callable[[str, int], None]
"""Called with the failure that is being shrunk, and the runs that this has cost so far."""


class Found(Value, frozen=True):
    """A promise that was broken: in which runs, and the first of these made short."""

    invariant: str
    runs: tuple[int, ...]
    shrunk: Shrunk


class SearchReport(Value, frozen=True):
    """What a search has found.

    `runs`: how many were done, all unless it `was_interrupted`. `cut_short`: runs that ended early
    because a step failed.
    """

    runs: int
    cut_short: int
    cluster_seconds: float
    found: tuple[Found, ...]
    was_interrupted: bool = False


def schedule_of(base: Scenario, seed: int, number: int) -> Scenario:
    """The scenario of run `number` of a search with `seed`."""
    rng = random.Random(f"{seed}/{number}")
    return random_scenario(base, rng, settle_time(base.cluster))


def settle_time(cluster: ScenarioCluster) -> float:
    """Seconds a run goes on after all is repaired, even if all is well: one push/pull each.

    By then what was held back has arrived, and every node has sent its whole state to another one.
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
    """Try random schedules on the base's cluster.

    Ctrl-C ends the runs or the shrinking: what was found by then is in the report, as short as it
    got.

    Args:
        base: Cluster, network and first steps.
        runs: How many, numbered from 1.
        seed: Of the search.
        engine: Where the runs happen. What fails is shrunk in this process.
        on_progress: Called after each run.
        on_shrink: Called after each run of shrinking.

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
    """Bugs first, then what must never happen, last what must happen some day."""
    return INVARIANTS.index(invariant) if invariant in INVARIANTS else -1


def _outcome(base: Scenario, seed: int, number: int) -> TrialOutcome:
    return run_trial(schedule_of(base, seed, number), number)

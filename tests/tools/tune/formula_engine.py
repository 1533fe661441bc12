"""A fake engine that computes results from the settings with simple formulas."""

import random
from collections.abc import Callable, Generator, Iterable
from itertools import islice
from typing import Any

from swimnomad.protocol.swim.suspicion import suspicion_timeout_min
from swimnomad.tools.tune.simulation import Trial, TrialResult

REFUTED_AFTER = 0.3
"""Mean seconds from the end of an outage to the refutation."""


class FormulaEngine:
    """Completes `workers` trials at a time, in reverse order."""

    def __init__(self, workers: int = 1) -> None:
        self.workers = workers
        self.trials: list[Trial] = []

    def run(self, work: Callable[[Any], Any], jobs: Iterable[Trial]) -> Generator[tuple[int, Any]]:
        numbered = enumerate(jobs)
        while batch := list(islice(numbered, self.workers)):
            for number, trial in reversed(batch):
                self.trials.append(trial)
                yield number, outcome(trial)


def outcome(trial: Trial) -> TrialResult:
    """Estimate a trial's result from the settings.

    Detection takes a few probe intervals plus the suspicion timeout. An outage is tolerated
    only if it is shorter than the suspicion timeout.
    """
    scenario, rng = trial.scenario, random.Random(trial.seed)
    cluster = scenario.cluster
    settings: Any = cluster.definition.values(cluster.overrides, cluster.profile)
    interval = settings["probe_interval"]
    shortest = settings["suspicion_min_fixed"] or suspicion_timeout_min(
        len(cluster.node_regions), interval, settings["suspicion_mult"]
    )
    if trial.kind == "crashes" and cluster.raft:
        return TrialResult(detections=(settings["raft_multiplier"] * (2 + rng.random()),))
    if trial.kind == "crashes":
        times = (shortest + interval * (1 + 2 * rng.random()) for _ in scenario.expect)
        return TrialResult(detections=tuple(times))
    if trial.kind == "quiet":
        return TrialResult(bandwidth=130 + 96 / interval)
    outage = max((step.args.length for step in scenario.steps), default=0)
    reserve = shortest - outage - rng.expovariate(1 / REFUTED_AFTER)
    if trial.kind == "scenario":
        is_deposed = cluster.raft and outage > settings["raft_multiplier"] / 2
        return TrialResult(flaps=("the fault",) * (reserve < 0), elections=("it",) * is_deposed)
    return TrialResult(failure_events=3 * (reserve < 0), reserve=reserve)

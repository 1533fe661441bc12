"""Compare the recommendations of `swimnomad tune --scenario` with a brute-force grid.

For each of ten small Consul scenarios, every point of the grid runs until its first flap. Of those
without any, the one with the fastest typical detection is the best, however many settings it
changes. The exit status is 1 if a recommendation detects a crash more than 20% later.
"""

import argparse
import itertools
import math
import statistics
import sys
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.tools.engines import Engine, open_engine
from swimnomad.tools.tune.conclusion import changes_text
from swimnomad.tools.tune.search import SEEDS_APART, Effort, SettingsSearch
from swimnomad.tools.tune.simulation import Trial, TrialResult, run_trial
from swimnomad.tools.tune.targets import Targets, read_targets
from swimnomad.tools.tune.timings import Timings
from swimnomad.tools.tune.trials import Trials

CASES = (
    (3, "pause: {target: node-1, for: 6s}"),
    (4, "pause: {target: node-1, for: 8s}"),
    (5, "pause: {target: node-1, for: 12s}"),
    (5, "pause: {target: random, for: 7s, every: 10s, times: 2}"),
    (3, "pause: {target: node-1, for: 25s}"),
    (3, "stall: {for: 5s}"),
    (4, "stall: {for: 8s, packets: late}"),
    (4, "stall: {target: node-1, for: 7s}"),
    (4, "starve: {target: node-1, delay: {uniform: [2s, 6s]}, for: 15s}"),
    (3, "loss: {target: node-1, rate: 70%, for: 12s}"),
)
"""The number of nodes and the fault."""
GRID = ((0.5, 1.0, 2.0), range(2, 51), (4, 8))
"""The values of `probe_interval`, `suspicion_mult` and `retransmit_mult`."""
CRASHES = 20
TOLERANCE = 1.2


class Comparison(Value, frozen=True):
    """The recommended and the best settings, each with its typical detection time in seconds."""

    recommended: str
    detection: float
    best: str
    best_detection: float

    @property
    def ratio(self) -> float:
        """How much slower the recommended settings detect a crash."""
        return self.detection / self.best_detection


def compare(case: tuple[int, str], engine: Engine, effort: Effort | None = None) -> Comparison:
    """Search for settings, and then try the grid with other seeds."""
    with TemporaryDirectory() as directory:
        path = Path(directory, "case.yaml")
        cluster = f"{{nodes: {case[0]}, product: consul, start: converged}}"
        path.write_text(f"cluster: {cluster}\nduration: 5s\nsteps: [{{at: 2s, {case[1]}}}]\n")
        targets = read_targets(None, {}, scenario=path)
    effort = effort or replace(Effort.of(targets), crashes=CRASHES, survival_trials=1)
    search = SettingsSearch(targets, engine, effort=effort)
    search.run()
    found = search.best.timings
    best, fastest = _best_of_grid(targets, engine, effort.trials)
    detection = math.inf if search.best.unmet else _detection(targets, engine, found)
    return Comparison(changes_text(targets, found), detection, changes_text(targets, best), fastest)


def _best_of_grid(targets: Targets, engine: Engine, runs: int) -> tuple[Timings, float]:
    points = [
        replace(
            targets.current,
            probe_interval=interval,
            probe_timeout=min(interval / 2, 0.5),
            suspicion_mult=suspicion,
            retransmit_mult=retransmit,
        )
        for interval, suspicion, retransmit in itertools.product(*GRID)
    ]

    def least(timings: Timings) -> float:
        return timings.probe_interval + timings.suspicion_least(targets.members)

    best, fastest = targets.current, math.inf
    for timings in sorted(points, key=least):
        if least(timings) >= fastest:
            break
        trials, seeds = Trials(targets, timings), range(2 * SEEDS_APART, 2 * SEEDS_APART + runs)
        if any(_run(engine, [trials.scenario(seed)])[0].flaps for seed in seeds):
            continue
        if (detection := _detection(targets, engine, timings)) < fastest:
            best, fastest = timings, detection
    return best, fastest


def _detection(targets: Targets, engine: Engine, timings: Timings) -> float:
    trials = Trials(targets, timings)
    results = _run(engine, [trials.crashes(seed) for seed in range(CRASHES)])
    return statistics.median(time or math.inf for one in results for time in one.detections)


def _run(engine: Engine, trials: Sequence[Trial]) -> list[TrialResult]:
    return [result for _, result in engine.run(run_trial, trials)]


def main(arguments: Sequence[str]) -> int:
    """Compare all cases and print the table."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.tune_grid", description=__doc__)
    parser.add_argument("--jobs", type=int, help="number of processes")
    given = parser.parse_args(arguments)
    print("| Nodes | Fault | Recommended | Detection | Best of the grid | Detection |")
    print("|---|---|---|---|---|---|")
    passed = 0
    with open_engine(given.jobs) as engine:
        for nodes, fault in CASES:
            one = compare((nodes, fault), engine)
            passed += one.ratio <= TOLERANCE
            ours, best = f"{one.detection:.1f} s", f"{one.best_detection:.1f} s"
            cells = (str(nodes), f"`{fault}`", one.recommended, ours, one.best, best)
            print(f"| {' | '.join(cells)} |", flush=True)
    print(f"\n{passed} of {len(CASES)} recommendations are within 20% of the best.")
    return int(passed < len(CASES))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

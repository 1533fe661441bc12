"""Check the recommendations of `swimnomad tune` with seeds that its search has not seen.

For each example it asks `tune` for settings, then simulates crashes and stalls with these and with
the defaults. Stalls have the durations that the network gives them, and nothing is extrapolated.
"""

import argparse
import math
import sys
from collections.abc import Sequence

from swimnomad.base.quantiles import nearest_rank
from swimnomad.tools.engines import Engine, open_engine
from swimnomad.tools.tune.advice import Option
from swimnomad.tools.tune.causes import FalsePositiveCause
from swimnomad.tools.tune.conclusion import changes_text
from swimnomad.tools.tune.showing import false_positives_text
from swimnomad.tools.tune.simulation import Trial, TrialResult, run_trial
from swimnomad.tools.tune.targets import Targets, read_targets
from swimnomad.tools.tune.trials import Trials
from swimnomad.tools.tune.tuning import find_settings

FRESH_SEEDS = 10**15
"""The first seed, which is far from those of any search with a small seed."""
CRASHES = 300
STALLS = 100
EXAMPLES = {
    "data-centre": {"members": "50", "network": "data-centre", "detect-within": "5s"},
    "three-regions": {"members": "30", "network": "three-regions", "detect-within": "20s"},
    "stalls": {
        **{"members": "50", "latency": "1ms", "loss": "1%", "stalls": "5s/10m"},
        **{"detect-within": "20s", "false-positives": "1/month"},
    },
}
"""The options of `tune` for each example."""


def main(arguments: Sequence[str]) -> int:
    """Run all examples and print the table."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.tuned", description=__doc__)
    parser.add_argument("--jobs", type=int, help="number of processes")
    given = parser.parse_args(arguments)
    lines = [
        "| Example | Settings | `tune`: detection | false positives a month |"
        " Fresh seeds: detection p99 | stalls with flaps |",
        "|---|---|---|---|---|---|",
    ]
    print(*lines, sep="\n")
    with open_engine(given.jobs) as engine:
        for name, options in EXAMPLES.items():
            targets = read_targets(None, options)
            for option in find_settings(targets, engine, time_limit=math.inf).options:
                lines.append(f"| {name} | {' | '.join(cells(engine, targets, option))} |")
                print(lines[-1], flush=True)
    return 0


def cells(engine: Engine, targets: Targets, option: Option) -> tuple[str, ...]:
    """Return the figures of `tune` for these settings, and those measured with fresh seeds."""

    def run(trials: Sequence[Trial]) -> list[TrialResult]:
        return [result for _, result in engine.run(run_trial, trials)]

    trials = Trials(targets, option.timings)
    crashes = run(
        [trials.crashes(FRESH_SEEDS + one) for one in range(CRASHES // trials.crashes_per_run)]
    )
    times = [math.inf if time is None else time for one in crashes for time in one.detections]
    causes = [FalsePositiveCause("stall", 1 / spec.every, spec) for spec in targets.network.stalls]
    # A few stalls are enough for settings that are known to flap.
    seeds = range(FRESH_SEEDS, FRESH_SEEDS + (STALLS // 5 if option.unmet else STALLS))
    stalls = run([trials.disturbance(cause, seed) for cause in causes for seed in seeds])
    failed = sum(one.failure_events > 0 for one in stalls)
    return (
        changes_text(targets, option.timings),
        f"{option.figures.detection:.1f} s",
        false_positives_text(option.figures),
        f"{nearest_rank(times, 0.99):.1f} s",
        f"{failed} of {len(stalls)}" if stalls else "no stalls",
    )


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

"""Diagnose incidents with known causes, and print the totals and the confusion matrix."""

from __future__ import annotations

import argparse
from collections.abc import Sequence

from reproduce.diagnosis.incidents import FAULTS, simulate
from reproduce.diagnosis.recorded import recorded_incidents, single_logs
from reproduce.diagnosis.scoring import Diagnosed, diagnose, summary
from reproduce.effort import Effort, jobs_default


def _diagnose_seed(seed: int) -> Diagnosed:
    return diagnose(simulate(seed))


def _print(results: Sequence[Diagnosed]) -> None:
    for result in results:
        is_missed = result.has_warning and not result.is_top_right
        if is_missed or not all(map(result.is_right, result.confident)):
            print(f"wrong: {result}")
    print(summary(results))


def main() -> None:
    """Run the measurement named on the command line."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.diagnosis", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    simulated = commands.add_parser("simulated", help="random incidents in the simulator")
    simulated.add_argument("--incidents", type=int, default=500, help="number with a fault")
    simulated.add_argument("--seed", type=int, default=100_000, help="first seed")
    simulated.add_argument("--jobs", type=int, default=jobs_default(), help="number of processes")
    commands.add_parser("recorded", help="the real incidents stored with the tests")
    commands.add_parser("single-logs", help="each log of those incidents on its own")
    given = parser.parse_args()
    if given.command == "simulated":
        # One seed in each round of causes has no fault.
        count = round(given.incidents * len(FAULTS) / (len(FAULTS) - 1))
        seeds = range(given.seed, given.seed + count)
        _print(Effort(jobs=given.jobs).spread(_diagnose_seed, seeds))
    elif given.command == "recorded":
        _print([diagnose(incident) for incident in recorded_incidents()])
    else:
        _print([diagnose(one) for whole in recorded_incidents() for one in single_logs(whole)])


if __name__ == "__main__":
    main()

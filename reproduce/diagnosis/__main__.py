"""Diagnose incidents with known causes, and print the totals and the confusion matrix."""

import argparse
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from reproduce.diagnosis.consul import CONSUL_FAULTS, record, symptom_lines
from reproduce.diagnosis.fresh import TRIALS, grade
from reproduce.diagnosis.incidents import FAULTS
from reproduce.diagnosis.jobs import diagnose_seed, diagnose_varied
from reproduce.diagnosis.recorded import MIXED, recorded_incidents, single_logs
from reproduce.diagnosis.scoring import Diagnosed, Incident, calibration, diagnose, summary
from reproduce.diagnosis.varied import VIEWS
from reproduce.effort import Effort, jobs_default


def _calibrate(seeds: range, jobs: int) -> bool:
    """Print a table for each view of the incidents, and return whether all meet the targets."""
    results, are_met = Effort(jobs=jobs).spread(diagnose_varied, seeds), True
    for view in VIEWS:
        diagnosed = [part for result in results for part in result[view]]
        table, is_met = calibration(diagnosed)
        print(f"{len(diagnosed):,} diagnoses, {view}:\n\n{table}\n")
        are_met &= is_met
    return are_met


def _stored() -> list[Incident]:
    return [*recorded_incidents(), *recorded_incidents(MIXED)]


def _print(results: Sequence[Diagnosed]) -> None:
    for result in results:
        is_missed = result.has_warning and not result.is_top_right
        if is_missed or not all(map(result.is_right, result.confident)):
            print(f"wrong: {result}")
    print(summary(results))


def _on_consul(names: Sequence[str], directory: Path, jobs: int) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    results = []
    with ThreadPoolExecutor(jobs) as threads:
        for incident in threads.map(partial(record, directory=directory), names):
            results.append(diagnose(incident))
            print(results[-1], *symptom_lines(incident, results[-1]), sep="\n  ", flush=True)
    _print(results)


def main() -> None:
    """Run the measurement named on the command line."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.diagnosis", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    simulated = commands.add_parser("simulated", help="random incidents in the simulator")
    simulated.add_argument("--incidents", type=int, default=500, help="number with a fault")
    simulated.add_argument("--seed", type=int, default=300_000, help="first seed")
    simulated.add_argument("--jobs", type=int, default=jobs_default(), help="number of processes")
    levels = commands.add_parser("calibration", help="how often each confidence is right")
    levels.add_argument("--incidents", type=int, default=3000, help="number of incidents")
    levels.add_argument("--seed", type=int, default=700_000, help="first seed")
    levels.add_argument("--jobs", type=int, default=jobs_default(), help="number of processes")
    commands.add_parser("recorded", help="the real incidents stored with the tests")
    commands.add_parser("single-logs", help="each log of those incidents on its own")
    consul = commands.add_parser("consul", help="fresh incidents; needs Consul and `--on hosts`")
    consul.add_argument("--fault", action="append", choices=CONSUL_FAULTS, help="default: all")
    consul.add_argument("--keep", type=Path, metavar="DIR", help="store and reuse the logs here")
    consul.add_argument("--jobs", type=int, default=3, help="number of clusters at a time")
    fresh = commands.add_parser("fresh", help="twenty harder incidents on five real programs")
    fresh.add_argument("--trial", action="append", choices=TRIALS, help="default: all")
    fresh.add_argument("--keep", type=Path, metavar="DIR", help="store and reuse the logs here")
    fresh.add_argument("--jobs", type=int, default=2, help="number of clusters at a time")
    given = parser.parse_args()
    if given.command == "simulated":
        # One seed in each round of causes has no fault.
        count = round(given.incidents * len(FAULTS) / (len(FAULTS) - 1))
        seeds = range(given.seed, given.seed + count)
        _print(Effort(jobs=given.jobs).spread(diagnose_seed, seeds))
    elif given.command == "calibration":
        seeds = range(given.seed, given.seed + given.incidents)
        is_met = _calibrate(seeds, given.jobs)
        parser.exit(0 if is_met else 1, "" if is_met else "a confidence level misses its target\n")
    elif given.command == "consul":
        with tempfile.TemporaryDirectory() as scratch:
            _on_consul(given.fault or list(CONSUL_FAULTS), given.keep or Path(scratch), given.jobs)
    elif given.command == "fresh":
        with tempfile.TemporaryDirectory() as scratch, ThreadPoolExecutor(given.jobs) as threads:
            directory = given.keep or Path(scratch)
            directory.mkdir(parents=True, exist_ok=True)
            for line in threads.map(partial(grade, directory=directory), given.trial or TRIALS):
                print(line, flush=True)
    elif given.command == "recorded":
        _print([diagnose(incident) for incident in _stored()])
    else:
        _print([diagnose(part) for whole in _stored() for part in single_logs(whole)])


if __name__ == "__main__":
    main()

"""Run `swimnomad explore` on the buggy and the fixed variant of each service, and print a table."""

import argparse
import re
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from reproduce.effort import jobs_default
from reproduce.service_bugs.catalog import SERVERS, write_scenario

SEED = 1
RUNS = 200
ROW = "{:<17}{:<7}{:<11}{:<7}{}"


@dataclass(frozen=True)
class Search:
    """The outcome of one search."""

    runs: int
    ended_early: int
    first_failure: int | None
    steps: int | None

    def __str__(self) -> str:
        outcome = (
            f"violation in run {self.first_failure}"
            if self.first_failure
            else f"no violation in {self.runs} runs"
        )
        return f"{outcome}, {self.ended_early} ended early" if self.ended_early else outcome


def _number(pattern: str, text: str) -> int | None:
    match = re.search(pattern, text)
    return int(match[1]) if match else None


def explore(scenario: Path, jobs: int) -> Search:
    """Search a scenario, and write the output and any shrunk scenario next to it."""
    options = ["--allow-commands", f"--seed={SEED}", f"--runs={RUNS}", f"--jobs={jobs}"]
    process = subprocess.run(
        [sys.executable, "-m", "swimnomad", "explore", scenario.name, *options],
        cwd=scenario.parent,
        capture_output=True,
        text=True,
        check=False,
    )
    text = process.stdout + process.stderr
    scenario.with_suffix(".txt").write_text(text)
    runs = _number(r"(\d+) runs?, ", text)
    first_failure = _number(r"first in run (\d+)", text)
    if runs is None or (process.returncode != 0 and first_failure is None):
        raise SystemExit(f"{scenario.name}: explore exited with {process.returncode}:\n{text}")
    ended_early = _number(r"(\d+) ended early", text) or 0
    return Search(runs, ended_early, first_failure, _number(r"shrunk to (\d+) step", text))


def main() -> int:
    """Print one row per service. Return 1 if a fixed variant has a violation."""
    parser = argparse.ArgumentParser(
        prog="python -m reproduce.service_bugs",
        description=__doc__,
        epilog=f"services: {' '.join(SERVERS)}",
    )
    parser.add_argument("names", nargs="*", metavar="NAME", help="default: all services")
    parser.add_argument("--jobs", type=int, default=jobs_default(), help="number of parallel runs")
    parser.add_argument(
        "--save", type=Path, metavar="DIR", help="write the scenarios and explore's output to DIR"
    )
    arguments = parser.parse_args()
    if unknown := set(arguments.names) - set(SERVERS):
        parser.error(f"unknown services: {', '.join(sorted(unknown))}")
    names = arguments.names or list(SERVERS)
    found = false_alarms = 0
    print(ROW.format("bug", "found", "first run", "steps", "fixed variant"), flush=True)
    with tempfile.TemporaryDirectory() as scratch:
        directory = arguments.save or Path(scratch)
        directory.mkdir(parents=True, exist_ok=True)
        for name in names:
            buggy = explore(write_scenario(name, directory, is_fixed=False), arguments.jobs)
            fixed = explore(write_scenario(name, directory, is_fixed=True), arguments.jobs)
            found += buggy.first_failure is not None
            false_alarms += fixed.first_failure is not None
            steps = "-" if buggy.steps is None else buggy.steps
            cells = ("yes", buggy.first_failure, steps) if buggy.first_failure else ("no", "-", "-")
            print(ROW.format(name, *cells, fixed), flush=True)
    print(f"found {found} of {len(names)}")
    return 1 if false_alarms else 0


if __name__ == "__main__":
    raise SystemExit(main())

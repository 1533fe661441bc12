"""The command: all experiments, or those named.

A full run of all writes docs/explanation/reproduction.md, and keeps what was measured in
reproduce/results.json. With --keep a full run of some does the same for those and leaves the others
as they were.
"""

import argparse
import json
import os
import sys
import time
from pathlib import Path

import msgspec

from reproduce.effort import Effort, jobs_default
from reproduce.experiments import EXPERIMENTS
from reproduce.report import Run, Session, misses, page, terminal_lines
from swimnomad.errors import UsageError

PAGE = Path(__file__).resolve().parent.parent / "docs" / "explanation" / "reproduction.md"
RESULTS = Path(__file__).resolve().parent / "results.json"


def parse(arguments: list[str]) -> argparse.Namespace:
    """Read the command line; exits with status 2 on one that makes no sense."""
    parser = argparse.ArgumentParser(prog="python -m reproduce", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"of {', '.join(EXPERIMENTS)}")
    parser.add_argument("--quick", action="store_true", help="small runs, for CI")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=jobs_default(), help="processes")
    parser.add_argument("--keep", action="store_true", help="renew results and page")
    parser.add_argument("--again", action="store_true", help="run nothing: write the page anew")
    parser.add_argument("--results", type=Path, default=RESULTS, help="where results are kept")
    parser.add_argument("--output", type=Path, default=PAGE, help="where the page is written")
    given = parser.parse_args(arguments)
    for name in given.names:
        if name not in EXPERIMENTS:
            parser.error(f"unknown experiment {name!r}: allowed are {', '.join(EXPERIMENTS)}")
    if given.jobs < 1:
        parser.error(f"--jobs must be 1 or more, not {given.jobs}")
    given.keep = given.keep or not (given.names or given.quick)
    return given


def processor_seconds() -> float:
    """Processor time of this process and of those that it waited for."""
    return sum(os.times()[:4])


def measure(given: argparse.Namespace) -> Session:
    """Run what was asked for, reporting each experiment as it ends."""
    effort = Effort(given.quick, given.jobs, given.seed)
    runs = []
    for name in given.names or EXPERIMENTS:
        started, used = time.perf_counter(), processor_seconds()
        measurements = EXPERIMENTS[name](effort)
        wall, cpu = time.perf_counter() - started, processor_seconds() - used
        runs.append(Run(name, tuple(measurements), wall, cpu, given.jobs))
        print(*terminal_lines(runs[-1]), sep="\n", flush=True)
    return Session(tuple(runs), given.seed, given.quick)


def load(path: Path) -> Session:
    """Results that were kept."""
    return msgspec.convert(json.loads(path.read_text()), Session)


def store(session: Session, path: Path) -> None:
    """Keep results. Not msgspec's JSON: that cannot tell a value that is no number."""
    text = json.dumps(msgspec.to_builtins(session), ensure_ascii=False, indent=1)
    path.write_text(text + "\n")


def main(arguments: list[str]) -> int:
    """Run and report. A miss is a finding, not an error: the status is 0."""
    given = parse(arguments)
    session = load(given.results) if given.again else measure(given)
    rows = sum(len(run.measurements) for run in session.runs)
    print(f"{rows} rows, {len(misses(session.runs))} missed")
    if not given.keep and not given.again:
        return 0
    if (given.names or given.quick) and not given.again and given.results.exists():
        try:
            session = load(given.results).renewed(session)
        except UsageError as error:
            print(f"not kept: {error}", file=sys.stderr)
            return 2
    store(session, given.results)
    given.output.write_text(page(session))
    print(f"written to {given.output}")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

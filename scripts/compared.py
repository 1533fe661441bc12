"""Writes docs/explanation/compared.md: five scenarios on every backend that this machine has.

    python scripts/compared.py --on sim,live,hosts,compose
    python scripts/compared.py --on sim,live,hosts,compose kill-one    # this one again

Does what `swimnomad compare` does with each of them. Real clusters live in real time, so several
run side by side, once the simulator has done its work: that would wake them late.
"""

from __future__ import annotations

import argparse
import platform
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path
from textwrap import fill

import psutil

from swimnomad import __version__
from swimnomad.cli.simulate.compare import load, simulate
from swimnomad.cli.simulate.run_summary import seed_line
from swimnomad.errors import SwimnomadError
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.runtime.result import Result
from swimnomad.tools.batch.compare import (
    SIM_RUNS,
    TRIAL_RUNS,
    YARDSTICK,
    Comparison,
    compare,
    lasting,
    show_cell,
    standing,
)

ROOT = Path(__file__).resolve().parent.parent
PAGE = ROOT / "docs" / "explanation" / "compared.md"
SCENARIOS = (
    "lossy-network",
    "partition-heal",
    "kill-one",
    "leave-gracefully",
    "rolling-restart",
)
"""The longest first."""
MARK = "\n## "
WIDTH = 160
AT_ONCE = 5
SEED = 1


def main() -> None:
    """Run everything, then write the page."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--on", default="sim,live,hosts,compose", metavar="BACKEND,...")
    parser.add_argument("names", nargs="*", default=SCENARIOS, metavar="SCENARIO")
    arguments = parser.parse_args()
    backends = arguments.on.split(",")
    subjects = [Subject(name, backends) for name in arguments.names]
    cases = [
        (subject, backend)
        for backend in backends
        for subject in subjects
        if backend != YARDSTICK and backend not in subject.left_out
    ]
    with ThreadPoolExecutor(AT_ONCE) as pool:
        list(pool.map(lambda case: case[0].run(case[1]), cases))
    parts = known_parts() | {subject.name: subject.text() for subject in subjects}
    wanted = [parts[name] for name in SCENARIOS if name in parts]
    PAGE.write_text("\n".join([*head(backends), *wanted]) + "\n")


class Subject:
    """A scenario and what became of it, beginning with its runs in the simulator."""

    def __init__(self, name: str, backends: Sequence[str]) -> None:
        scenario, self.left_out = load(ROOT / "scenarios" / f"{name}.yaml", backends)
        scenario = standing(scenario)
        trials = simulate(scenario, range(SEED, SEED + TRIAL_RUNS))
        self.name = name
        self.scenario = lasting(scenario, trials)
        simulated = simulate(self.scenario, range(SEED, SEED + SIM_RUNS))
        self.results: dict[str, Sequence[Result]] = {YARDSTICK: simulated}
        print(f"{name}: simulated", flush=True)

    def run(self, backend: str) -> None:
        """One real run; or a note why there was none."""
        try:
            self.results[backend] = [run_scenario(self.scenario, SEED, on=backend)]
        except SwimnomadError as error:
            self.left_out[backend] = " ".join(str(error).split())
        print(f"{self.name} on {backend}: {self.left_out.get(backend, 'done')}", flush=True)

    def text(self) -> str:
        """Its part of the page. The table counts the simulator's failures well enough."""
        failures = [
            f"{backend}, {seed_line(run)}"
            for backend, runs in self.results.items()
            for run in runs
            if backend != YARDSTICK and not run.passed
        ]
        table = compare(self.scenario, self.results, self.left_out)
        return "\n".join(section(table, failures))


def known_parts() -> dict[str, str]:
    """What the page says of each scenario by now."""
    if not PAGE.exists():
        return {}
    _, *parts = PAGE.read_text().split(MARK)
    return {part.partition("\n")[0]: f"{MARK}{part}".rstrip("\n") for part in parts}


def head(backends: Sequence[str]) -> Iterator[str]:
    """What is true of all tables."""
    memory = psutil.virtual_memory().total / 2**30
    yield "# The simulator beside real clusters"
    yield ""
    yield fill(
        f"Made by `python scripts/compared.py --on {','.join(backends)}` on {today()}: swimnomad "
        f"{__version__}, Python {platform.python_version()}, {platform.system()} "
        f"{platform.release().split('-')[0]}, a virtual machine with {psutil.cpu_count()} cores "
        f"and {memory:.0f} GiB of memory, on which up to {AT_ONCE} real clusters ran at a time. "
        "`swimnomad compare scenarios/FILE --on …` makes one such table.",
        WIDTH,
    )
    yield ""
    yield fill(
        f"`sim` ran each file with {SIM_RUNS} seeds: the median, and in brackets the lowest and "
        "the highest value. Others ran it once. What lies outside of what the seeds span is "
        "**bold**, if by more than half a second, or a twentieth of the traffic; checks and false "
        "positives get no allowance. Why these: `swimnomad/tools/batch/compare.py`.",
        WIDTH,
    )


def section(table: Comparison, failures: Sequence[str]) -> Iterator[str]:
    """One scenario, with a line for each run that did not hold its checks."""
    yield f"{MARK}{table.scenario}"
    yield ""
    yield f"| | {' | '.join(table.runs)} |"
    yield f"|---|{'---|' * len(table.runs)}"
    for row in table.rows:
        cells = [
            f"**{show_cell(row, backend)}**" if cell.differs else show_cell(row, backend)
            for backend, cell in row.cells.items()
        ]
        yield f"| {row.name} | {' | '.join(cells)} |"
    yield ""
    yield from listed(table.differences) if table.differences else ["Nothing differs."]
    yield from listed([*failures, *not_run(table.left_out)])


def not_run(left_out: Mapping[str, str]) -> list[str]:
    """A line for each backend that was left out."""
    return [
        f"Not on `{backend}`: {why.replace(f'{ROOT}/', '')}" for backend, why in left_out.items()
    ]


def listed(lines: Sequence[str]) -> Iterator[str]:
    """Lines of a list."""
    yield from (f"- {line}" for line in lines)


def today() -> str:
    """The date."""
    return datetime.now(UTC).date().isoformat()


if __name__ == "__main__":
    main()

"""What recording a simulated run costs: its CPU time with a record, over that without.

    python -m bench records                  100 and 1,000 nodes, and the shipped scenarios
    python -m bench records churn -s 30      this one, for 30 seconds

A shared machine changes its speed by more than the difference to be measured. So two processes on
one core run the scenario at the same time, one with records and one without: both meet the same
conditions. `simulation` is the ratio of their CPU times. `--report` is the same ratio for the whole
command `swimnomad run SCENARIO`, with and without that flag: both start Python, and the flag also
writes the page and the journal.
"""

import argparse
import gc
import multiprocessing
import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

from rich.console import Console
from rich.table import Table

from swimnomad.protocol.cluster_events import ignore
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.files.shipped import find_scenario, shipped_scenarios
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.report.recorder import Recorder

WANTED = 1.05
COMMAND_PAIRS = 3
"""Times that the commands are compared; the median counts."""
TROUBLE = """
description: A member is killed, and another one freezes until it is suspected.
cluster: {nodes: %d, profile: lan, start: converged}
steps:
  - {at: 1s, kill: node-1}
  - {at: 5s, pause: node-2}
  - {at: 10s, resume: node-2}
expect:
  - {false-positives: 0, at: %ds}
"""
LARGE = {"100-nodes": (100, 60), "1000-nodes": (1000, 15)}
"""Nodes and seconds of `TROUBLE`."""


class Cost(NamedTuple):
    """CPU seconds of a simulation without and with a record, and the same of the command."""

    run: float
    recorded_run: float
    command: float
    reporting_command: float


def use_one_core() -> None:
    """Keep this process on the same core as the one that it is compared with."""
    os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})


def cpu_seconds(scenario: Scenario, record: Path | None) -> float:
    """CPU time of one run."""
    observer = ignore if record is None else Recorder(record)
    gc.collect()
    start = time.process_time()
    run_scenario(scenario, options=RunOptions(watched_by=observer))
    return time.process_time() - start


def command_seconds(path: Path, folder: Path) -> tuple[float, float]:
    """CPU time of `swimnomad run` without and with `--report`, side by side."""
    command = [sys.executable, "-m", "swimnomad", "run", str(path)]
    with tempfile.TemporaryDirectory(dir=folder) as report:
        processes = [
            subprocess.Popen(
                [*command, *flags],
                stdout=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                preexec_fn=use_one_core,
            )
            for flags in ([], ["--report", report])
        ]
        plain, reporting = map(wait_for_cpu_seconds, processes)
    return plain, reporting


def wait_for_cpu_seconds(process: subprocess.Popen[bytes]) -> float:
    """CPU time of a command, once it has ended."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    _, errors = process.communicate()
    if process.returncode not in (0, 1):  # 1: some scenarios show a failure
        sys.exit(f"{process.args!r} has failed:\n{errors.decode()}")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def mean_seconds(scenario: Scenario, runs: int, is_recorded: bool) -> float:
    """Mean CPU time of some runs. One before them does not count: a new process copies pages."""
    use_one_core()
    with tempfile.TemporaryDirectory() as folder:
        # A file each: emptying an old one takes longer than making a new one.
        records = [Path(folder, f"{number}") for number in range(1 + runs)]
        times = [cpu_seconds(scenario, record if is_recorded else None) for record in records]
    return statistics.mean(times[1:])


def measure(path: Path, seconds: float, folder: Path) -> Cost:
    """Compare runs with and without a record for about so many seconds."""
    scenario = load_scenario(path, "sim")
    once = cpu_seconds(scenario, folder / "first")  # which also loads the program
    runs = max(round(seconds / 2 / once), 1)
    gc.freeze()  # or collecting before each run takes longer than a short run
    context = multiprocessing.get_context("fork")
    means = context.Array("d", 2)

    def work(is_recorded: bool) -> None:
        means[is_recorded] = mean_seconds(scenario, runs, is_recorded)

    workers = [context.Process(target=work, args=(one,), daemon=True) for one in (False, True)]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    if any(worker.exitcode for worker in workers):
        sys.exit(f"a run of {path} has failed")
    alone, recorded = means[:]
    pairs = [command_seconds(path, folder) for _ in range(COMMAND_PAIRS)]
    pairs.sort(key=lambda pair: pair[1] / pair[0])
    return Cost(alone, recorded, *pairs[COMMAND_PAIRS // 2])


def path_of(name: str, folder: Path) -> Path:
    """The file of a scenario; one of `LARGE` is written into the folder."""
    if name not in LARGE:
        return find_scenario(name) or Path(name)
    path = folder / f"{name}.yaml"
    path.write_text(TROUBLE % LARGE[name])
    return path


def add_row(table: Table, name: str, cost: Cost) -> None:
    """One line of the table; a ratio that misses is marked."""
    ratios = cost.recorded_run / cost.run, cost.reporting_command / cost.command
    cells = [f"{ratio:.3f}{' !' if ratio >= WANTED else '  '}" for ratio in ratios]
    added = cost.recorded_run - cost.run
    table.add_row(name, f"{cost.run * 1e3:,.0f}", f"{added * 1e3:.1f}", *cells)


def main() -> None:
    """Print the table."""
    shipped = [one.name for one in shipped_scenarios() if one.backends in ("all", "sim")]
    parser = argparse.ArgumentParser(prog="python -m bench records")
    parser.add_argument("scenario", nargs="*", default=[*LARGE, *shipped])
    parser.add_argument("-s", "--seconds", type=float, default=4.0, help="for each scenario")
    given = parser.parse_args()
    table = Table(title=f"with a record over without; wanted: below {WANTED}", title_justify="left")
    for column in ("scenario", "CPU ms", "added", "simulation", "--report"):
        table.add_column(column, justify="left" if column == "scenario" else "right")
    costs: dict[str, Cost] = {}
    for name in given.scenario:
        with tempfile.TemporaryDirectory() as folder:
            costs[name] = measure(path_of(name, Path(folder)), given.seconds, Path(folder))
        add_row(table, name, costs[name])
    if len(together := [costs[name] for name in shipped if name in costs]) > 1:
        add_row(
            table, f"{len(together)} shipped ones", Cost(*map(sum, zip(*together, strict=True)))
        )
    Console().print(table)


if __name__ == "__main__":
    main()

"""How many requests a second one agent of five answers over HTTP, on one core, while it gossips.

    python -m bench http --runs 5 --seconds 3

Sixteen clients keep their connections and ask for the members again and again. The agent has one
core for itself, the clients and the other agents have the others; on a machine with one core they
share it, and the figures say little. Where the machine has other work, which takes its part of the
agent's core too, the steadier figures are those by processor time.
"""

import argparse
import os
import statistics
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass

import psutil
from rich.console import Console
from rich.table import Table

from bench.agents import SWIMNOMAD, Running, http_join, running, wait_until
from bench.http_load import Load, make_load, tool

AGENTS = 5
CONNECTIONS = 16
PATH = "/v1/agent/members"
WANTED_PER_SECOND = 1000
WANTED_P99_MS = 25.0
SUSPICION = "memberlist: Suspect "


@dataclass
class Run:
    """One run: the load, and processor time of the agent in microseconds per request."""

    load: Load
    cpu: float


@dataclass
class Figures:
    """What was measured."""

    runs: list[Run]
    suspicions: int
    has_core: bool


@contextmanager
def own_core(agent: Running, others: list[Running]) -> Iterator[bool]:
    """Give an agent a core for itself, for the length of the block; False if there is only one."""
    cores = os.sched_getaffinity(0)
    first = min(cores)
    if len(cores) == 1:
        yield False
        return
    try:
        os.sched_setaffinity(0, cores - {first})  # and so for whatever is started from here on
        for other in others:
            pin(other, cores - {first})
        pin(agent, {first})
        yield True
    finally:
        os.sched_setaffinity(0, cores)


def pin(agent: Running, cores: set[int]) -> None:
    """Keep all threads of an agent on some cores."""
    for thread in psutil.Process(agent.process.pid).threads():
        os.sched_setaffinity(thread.id, cores)


def measure(agent: Running, runs: int, seconds: int) -> Iterator[Run]:
    """Put load on an agent several times."""
    url, process = f"http://{agent.host}:4646{PATH}", psutil.Process(agent.process.pid)
    make_load(url, CONNECTIONS, 1)
    for _ in range(runs):
        before = sum(process.cpu_times()[:2])
        load = make_load(url, CONNECTIONS, seconds)
        used = sum(process.cpu_times()[:2]) - before
        yield Run(load, 1e6 * used / load.answers)


def suspicions(agents: list[Running]) -> int:
    """How often agents have suspected others so far."""
    return sum(agent.log.read_text(errors="replace").count(SUSPICION) for agent in agents)


def measure_cluster(runs: int, seconds: int) -> Figures:
    """Start a cluster, and put load on its first agent."""
    with running(SWIMNOMAD, AGENTS, 100 + os.getpid() % 100) as agents:
        first, *others = agents
        with ThreadPoolExecutor(AGENTS) as pool:
            list(pool.map(lambda agent: http_join(agent.host, first.host), others))
        wait_until("all see all", lambda: all(a.members_seen() >= AGENTS for a in agents))
        before = suspicions(agents)
        with own_core(first, others) as has_core:
            found = list(measure(first, runs, seconds))
        return Figures(found, suspicions(agents) - before, has_core)


def show(figures: Figures) -> None:
    """Print the table."""
    runs = figures.runs
    place = "on a core of its own" if figures.has_core else "on the only core, shared"
    title = f"GET {PATH}, {AGENTS} members, {CONNECTIONS} connections of {tool()}, agent {place}"
    table = Table(title=title, title_justify="left")
    for name in ("", f"median of {len(runs)}", "least", "most", "wanted"):
        table.add_column(name, justify="right" if name else "left")
    for label, values, form, wanted in (
        ("requests/s", [run.load.per_second for run in runs], ",.0f", f"≥ {WANTED_PER_SECOND:,}"),
        ("p50, ms", [run.load.p50 for run in runs], ".1f", ""),
        ("p99, ms", [run.load.p99 for run in runs], ".1f", f"≤ {WANTED_P99_MS:g}"),
        ("processor time per request, µs", [run.cpu for run in runs], ".0f", ""),
        ("requests in 1 s of processor time", [1e6 / run.cpu for run in runs], ",.0f", ""),
    ):
        shown = (statistics.median(values), min(values), max(values))
        table.add_row(label, *(format(figure, form) for figure in shown), wanted)
    table.add_row("suspicions during the runs", str(figures.suspicions), "", "", "0")
    Console().print(table)


def main() -> int:
    """Print the figures. Return 1 if the cluster misbehaved, but not if it was slow."""
    parser = argparse.ArgumentParser(prog="python -m bench http")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=3, help="of each run")
    given = parser.parse_args()
    figures = measure_cluster(given.runs, given.seconds)
    show(figures)
    return 1 if figures.suspicions else 0


if __name__ == "__main__":
    raise SystemExit(main())

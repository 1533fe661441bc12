"""The cost of `cluster up --on sim`, beside real agents in the same run."""

import json
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from unittest.mock import patch

import psutil
from rich.console import Console
from rich.table import Table

from swimnomad.base.children import module_command

LIVE, SIM = "127.96.0.1", "127.97.0.1"
SERVERS, CLIENTS = 1000, 5000
HEAL_CLIENTS, HEALED = 2000, 600
IDLE_SECONDS = 30.0
REQUESTS = 2000


def run(*words: str) -> bytes:
    """Run a `cluster` command, and return its output."""
    return subprocess.check_output([*module_command("swimnomad"), "cluster", *words])


@contextmanager
def cluster(base: str, *options: str) -> Iterator[psutil.Process]:
    """Run a cluster with the `lan` profile, and yield the process of its first node."""
    run("up", "--detach", "--profile", "lan", "--base", base, *options)
    try:
        yield psutil.Process(json.loads(run("status", "--base", base, "--json"))["nodes"][0]["pid"])
    finally:
        run("down", "--base", base)


def count_clients(status: str) -> int:
    """Return how many clients of the only cluster have this status."""
    nodes = json.loads(run("status", "--json"))["nodes"]
    return sum(node["node_status"] == status for node in nodes)


def heal_times() -> tuple[float, float]:
    """Return the seconds for `cluster up`, and for `cluster heal` once 30% are marked down."""
    start = time.perf_counter()
    run("up", "--detach", "--on", "sim", "--base", SIM, "--clients", str(HEAL_CLIENTS))
    up = time.perf_counter() - start
    try:
        run("kill", f"random {HEALED} of clients")
        while count_clients("down") < HEALED:
            time.sleep(10)
        start = time.perf_counter()
        run("heal")
        heal = time.perf_counter() - start
        assert count_clients("ready") == HEAL_CLIENTS
    finally:
        run("down")
    return up, heal


def cpu_seconds(process: psutil.Process) -> float:
    """Return the user and system time of a process."""
    return sum(process.cpu_times()[:2])


def idle_cost(process: psutil.Process) -> tuple[float, float]:
    """Return the CPU in percent of a core, and then the resident memory in MB."""
    before = cpu_seconds(process)
    time.sleep(IDLE_SECONDS)
    return 100 * (cpu_seconds(process) - before) / IDLE_SECONDS, process.memory_info().rss / 1e6


def members_latency(host: str) -> float:
    """Return the median milliseconds for `agent/members` on an open connection."""
    times = []
    with closing(HTTPConnection(host, 4646, timeout=10)) as connection:
        for _ in range(REQUESTS):
            start = time.perf_counter()
            connection.request("GET", "/v1/agent/members")
            body = connection.getresponse().read()
            times.append(time.perf_counter() - start)
            assert len(json.loads(body)["Members"]) == 5
    return 1000 * statistics.median(times)


def main() -> None:
    """Print the table. The clusters have a state directory of their own."""
    with tempfile.TemporaryDirectory() as state, patch.dict(os.environ, XDG_STATE_HOME=state):
        Console().print(measure())


def measure() -> Table:
    """Return the table."""
    table = Table("", "measured", "target")
    with cluster(LIVE) as agent, cluster(SIM, "--on", "sim"):
        agent_memory = agent.memory_info().rss / 1e6
        real, simulated = members_latency(LIVE), members_latency(SIM)
    table.add_row("a real agent: memory", f"{agent_memory:.3g} MB")
    table.add_row("  agent/members", f"{real:.3g} ms")
    table.add_row("a simulated one", f"{simulated:.3g} ms, {simulated / real:.2f}×", "≤ 2×")

    with cluster(SIM, "--on", "sim", "-n", str(SERVERS)) as simulator:
        cpu, memory = idle_cost(simulator)
    table.add_row(f"{SERVERS:,} servers: idle CPU", f"{cpu:.2g}%", "≤ 25%")
    table.add_row("  memory", f"{memory:.3g} MB")
    table.add_row("  per node, of an agent", f"1/{agent_memory * SERVERS / memory:.0f}", "≤ 1/250")

    with cluster(SIM, "--on", "sim", "--clients", str(CLIENTS)) as simulator:
        ready = cpu_seconds(simulator)
        cpu, memory = idle_cost(simulator)
    table.add_row(f"5 servers, {CLIENTS:,} clients: idle CPU", f"{cpu:.2g}%", "≤ 10%")
    table.add_row("  memory", f"{memory:.3g} MB")
    table.add_row("  start and first status", f"{ready:.2g} CPU-s")

    up, heal = heal_times()
    table.add_row(f"{HEAL_CLIENTS:,} clients: cluster up", f"{up:.2g} s")
    table.add_row(f"  cluster heal of {HEALED}", f"{heal:.2g} s, {heal / up:.2f}×", "≤ 2×")
    return table


if __name__ == "__main__":
    main()

"""What it costs to scrape `cluster up --on sim`. `prometheus` must be on PATH.

An argument replaces the number of clients that Prometheus scrapes.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from unittest.mock import patch
from urllib.parse import quote

import psutil
from rich.console import Console
from rich.table import Table

from bench.served import CLIENTS, REQUESTS, SIM, cluster, cpu_seconds, idle_cost, run

METRICS = "/v1/metrics?format=prometheus"
INTERVAL = 15
IDLE_CLIENTS = 500
PROMETHEUS = f"{SIM}:9090"


def get(address: str, path: str, times: int = 1, encoding: str = "gzip") -> bytes:
    """Send a request on one connection, and return the last response."""
    with closing(HTTPConnection(address, timeout=30)) as connection:
        for _ in range(times):
            connection.request("GET", path, headers={"Accept-Encoding": encoding})
            body = connection.getresponse().read()
    return body


def addresses() -> list[str]:
    """Return the HTTP address of each node."""
    nodes = json.loads(run("status", "--json"))["nodes"]
    return [node["http"].removeprefix("http://") for node in nodes]


def request_cost(simulator: psutil.Process, address: str, path: str) -> float:
    """Return the CPU seconds of a request."""
    before = cpu_seconds(simulator)
    get(address, path, REQUESTS)
    return (cpu_seconds(simulator) - before) / REQUESTS


def under_prometheus(simulator: psutil.Process, directory: Path) -> tuple[float, float, int]:
    """Return the CPU in percent of a core, the memory in MB, and the targets that are up."""
    job = {
        "job_name": "nodes",
        "scrape_interval": f"{INTERVAL}s",
        "metrics_path": "/v1/metrics",
        "params": {"format": ["prometheus"]},
        "static_configs": [{"targets": addresses()}],
    }
    (directory / "prometheus.yml").write_text(json.dumps({"scrape_configs": [job]}))
    command = ["prometheus", f"--web.listen-address={PROMETHEUS}", "--log.level=error"]
    with subprocess.Popen(command, cwd=directory) as prometheus:
        try:
            time.sleep(2 * INTERVAL)
            cpu, memory = idle_cost(simulator)
            reply = get(PROMETHEUS, f"/api/v1/query?query={quote('sum(up)')}", encoding="identity")
        finally:
            prometheus.kill()
    return cpu, memory, int(json.loads(reply)["data"]["result"][0]["value"][1])


def measure(directory: Path, clients: int) -> Table:
    """Return the table."""
    table = Table("", "measured", "target")
    with cluster(SIM, "--on", "sim", "--clients", str(IDLE_CLIENTS)) as simulator:
        nodes = addresses()
        before, _ = idle_cost(simulator)
        for node in nodes:
            get(node, METRICS)
        after, _ = idle_cost(simulator)
        health = request_cost(simulator, nodes[-1], "/v1/agent/health")
        scrape = request_cost(simulator, nodes[-1], METRICS)
    table.add_row("idle CPU after a scrape", f"{after:.2g}%, {after / before:.2f}×", "1×")
    table.add_row("a client's scrape", f"{scrape / health:.2f}× agent/health", "≤ 1.2×")

    with cluster(SIM, "--on", "sim", "--clients", str(clients)) as simulator:
        cpu, memory, up = under_prometheus(simulator, directory)
    table.add_row(f"{clients:,} clients under Prometheus", f"{up:,} targets up", "all")
    table.add_row("  CPU and memory", f"{cpu:.3g}%, {memory:.3g} MB")
    table.add_row("  nodes per core", f"{round(100 * up / cpu, -2):,.0f}")
    return table


def main() -> None:
    """Print the table. The clusters have a state directory of their own."""
    clients = int(sys.argv[1]) if sys.argv[1:] else CLIENTS
    with tempfile.TemporaryDirectory() as state, patch.dict(os.environ, XDG_STATE_HOME=state):
        Console().print(measure(Path(state), clients))


if __name__ == "__main__":
    main()

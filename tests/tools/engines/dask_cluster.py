"""A Dask cluster for tests: a scheduler and workers as processes on loopback."""

import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

HOST = "127.8.7.86"
ROOT = Path(__file__).resolve().parents[3]


@dataclass
class DaskCluster:
    """A running scheduler and its workers."""

    folder: Path
    address: str
    processes: ExitStack
    workers: list[subprocess.Popen[bytes]] = field(default_factory=list)

    def add_worker(self, *options: str) -> None:
        """Start another worker, which registers with the scheduler about a second later."""
        words = ["worker", self.address, "--no-nanny", "--nthreads", "1", *options]
        folder = self.folder / f"worker-{len(self.workers)}"
        self.workers.append(_start([*words, "--local-directory", str(folder)], self.processes))


@contextmanager
def dask_cluster(folder: Path, workers: int, deaths_max: int) -> Iterator[DaskCluster]:
    """Start a cluster that abandons a job once it has crashed more than `deaths_max` workers."""
    with ExitStack() as processes:
        with socket.create_server((HOST, 0)) as found:
            port = found.getsockname()[1]
        _start(["scheduler", "--port", str(port)], processes, deaths_max)
        cluster = DaskCluster(folder, f"tcp://{HOST}:{port}", processes)
        for _ in range(workers):
            cluster.add_worker()
        _await_listener(port)
        yield cluster


def _start(words: list[str], processes: ExitStack, deaths_max: int = 3) -> subprocess.Popen[bytes]:
    command = [sys.executable, "-m", "dask", *words, "--host", HOST, "--no-dashboard"]
    # Workers must be able to import the test jobs.
    settings = {
        "PYTHONPATH": str(ROOT),
        "DASK_DISTRIBUTED__SCHEDULER__ALLOWED_FAILURES": str(deaths_max),
        "DASK_LOGGING__DISTRIBUTED": "critical",
    }
    process = subprocess.Popen(command, env={**os.environ, **settings}, stderr=subprocess.DEVNULL)
    processes.callback(process.wait)
    processes.callback(process.kill)
    return process


def _await_listener(port: int) -> None:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        try:
            socket.create_connection((HOST, port), 1).close()
        except ConnectionRefusedError:
            time.sleep(0.05)
        else:
            return
    raise AssertionError("the scheduler does not listen")

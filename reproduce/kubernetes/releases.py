"""Real Consul, installed with real Helm from the directory `chart`."""

import json
import shlex
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx

from reproduce.kubernetes.cluster import Workload, wait_until

CHART = Path(__file__).with_name("chart")
SERVERS = 3
SAMPLE_INTERVAL = 0.5


class Release(Workload):
    """The release `consul`. Change `values`, which are those under `server`, and call `start`."""

    def __init__(self) -> None:
        super().__init__("consul", "consul-server")
        self.values: dict[str, Any] = {}
        self.variables["CHART"] = str(CHART)

    def create(self) -> None:
        for number in range(SERVERS):
            self.add_volume(str(number), storage_class=self.name)
        self.upgrade("--install")

    def upgrade(self, *flags: str, **values: object) -> None:
        """Run `helm upgrade` as a user with a values file would: without `--reuse-values`."""
        self.values |= values
        changes = [f"--set-json=server.{key}={json.dumps(one)}" for key, one in self.values.items()]
        command = "helm", "-n", self.name, "upgrade", "consul", str(CHART), *flags, *changes
        self.execute(shlex.join(command))

    def in_pod(self, pod: str, script: str) -> None:
        """Run a shell script in a pod."""
        self.kubectl("exec", pod, "--", "sh", "-c", script)

    def wait_settled(self, seconds: float = 300.0) -> None:
        """Wait until all pods are of the current revision, and are the cluster's voters."""
        wait_until(lambda: self.is_rolled_out("ready") and self.is_healthy(), seconds)

    def has_quorum(self) -> bool:
        """Return whether most voters of some server's Raft configuration respond."""
        configurations = {}
        for address in self.addresses().values():
            with suppress(httpx.HTTPError):
                reply = self.call(address, "/v1/operator/raft/configuration?stale")
                configurations[f"{address}:8300"] = reply["Servers"] or ()
        for servers in configurations.values():
            voters = {server["Address"] for server in servers if server["Voter"]}
            if 2 * len(voters & configurations.keys()) > len(voters):
                return True
        return False


@dataclass
class QuorumSamples:
    """How often the quorum was checked, and how often there was none."""

    total: int = 0
    lost: int = 0


@contextmanager
def watching_quorum(release: Release) -> Iterator[QuorumSamples]:
    """Check the quorum twice a second until the block ends."""
    samples, is_done = QuorumSamples(), threading.Event()

    def watch() -> None:
        while not is_done.wait(SAMPLE_INTERVAL):
            with suppress(httpx.HTTPError):  # The API server, which lists the pods.
                samples.lost += not release.has_quorum()
                samples.total += 1

    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield samples
    finally:
        is_done.set()
        watcher.join()

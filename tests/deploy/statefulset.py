"""Emulates the StatefulSet controller and the kubelet for `servers.yaml`.

Each pod is a process with the manifest's arguments and configuration. It has its own host
name and network namespace, with a new address on `eth0`. The headless service is an entry
in `/etc/hosts`. The only change is that temporary directories replace the mount paths.

Run as root to print the measurements: `python -m tests.deploy.statefulset DIRECTORY`.
Pod logs are kept in DIRECTORY.
"""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Awaitable, Callable
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple

import httpx
import trio
import yaml

from swimnomad.live.hosts.isolation import end_with_the_command, isolated
from swimnomad.live.hosts.network import HostNetwork, address_of, inside, namespace_of
from tests.live.server_processes import until

ROOT = Path(__file__).resolve().parents[2]
MANIFEST = ROOT / "deploy" / "kubernetes" / "servers.yaml"
ADDRESSES = 10
"""Pod address pool shared by all steps; addresses are never reused."""
READY_TIME = 200.0
SAMPLE_INTERVAL = 0.1


def measure(directory: Path) -> dict[str, dict[str, Any]]:
    """Replay all steps in an isolated network, and return the measurements of each."""
    command = isolated("tests.deploy.statefulset", str(directory))
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=ROOT, start_new_session=True
    ) as run:
        return json.loads(run.stdout.read())


class Pod(NamedTuple):
    host: int
    process: subprocess.Popen[bytes]
    created: float

    @property
    def raft_address(self) -> str:
        return f"{address_of(self.host)}:4647"


class StatefulSet:
    """The pods of the manifest's StatefulSet, by ordinal."""

    def __init__(self, directory: Path, http: httpx.AsyncClient) -> None:
        objects = {one["kind"]: one for one in yaml.safe_load_all(MANIFEST.read_text())}
        self._name = objects["StatefulSet"]["metadata"]["name"]
        self._spec = objects["StatefulSet"]["spec"]
        self._files = objects["ConfigMap"]["data"]
        (self._container,) = self._spec["template"]["spec"]["containers"]
        self._ports = {port["name"]: port["containerPort"] for port in self._container["ports"]}
        self._directory = directory
        self._http = http
        self._unused_hosts = iter(range(ADDRESSES))
        self._pods: dict[int, Pod] = {}
        self._ready_after: list[float] = []
        self._voter_when_ready: list[bool] = []
        self.ordinals = range(self._spec["replicas"])
        HostNetwork(ADDRESSES)
        self._publish()
        subprocess.run(["mount", "--bind", directory / "hosts", "/etc/hosts"], check=True)

    def _publish(self) -> None:
        service = self._spec["serviceName"]
        lines = [f"{address_of(pod.host)} {service}\n" for pod in self._pods.values()]
        (self._directory / "hosts").write_text("".join(lines))

    def create(self, ordinal: int) -> None:
        """Start a pod at a new address, reusing its predecessor's volume."""
        name, host = f"{self._name}-{ordinal}", next(self._unused_hosts)
        home = self._directory / name

        def mounted(text: str) -> str:
            for mount in self._container["volumeMounts"]:
                if mount["name"] in ("config", "data"):
                    text = text.replace(mount["mountPath"], str(home / mount["name"]))
            return text

        (home / "config").mkdir(parents=True, exist_ok=True)
        for file, text in self._files.items():
            (home / "config" / file).write_text(mounted(text))
        script = 'echo "$0" > /proc/sys/kernel/hostname && exec "$@"'
        command = [*inside(host), "unshare", "--uts", "sh", "-c", script, name]
        command += [sys.executable, "-m", "swimnomad", *map(mounted, self._container["args"])]
        # RESOLV_MULTI makes glibc return every address that a name has in /etc/hosts.
        environment = {**os.environ, "RESOLV_MULTI": "on"}
        with (home / "log").open("ab") as log:
            process = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=environment,
                start_new_session=True,  # Gives it its own CPU weight, as a pod's cgroup does.
            )
        self._pods[ordinal] = Pod(host, process, trio.current_time())
        self._publish()

    async def delete(self, ordinal: int, first: signal.Signals = signal.SIGTERM) -> None:
        """Signal a pod, kill it after the grace period, and remove its address."""
        pod = self._pods[ordinal]
        pod.process.send_signal(first)
        with trio.move_on_after(self._spec["template"]["spec"]["terminationGracePeriodSeconds"]):
            await trio.to_thread.run_sync(pod.process.wait, abandon_on_cancel=True)
        pod.process.kill()
        await trio.run_process(["ip", "-n", namespace_of(pod.host), "link", "set", "eth0", "down"])
        del self._pods[ordinal]
        self._publish()

    async def _get(self, pod: Pod, path: str, timeout: float, port: str = "http") -> Any:
        """Return the JSON of a successful response, or None."""
        url = f"http://{address_of(pod.host)}:{self._ports[port]}{path}"
        try:
            answer = await self._http.get(url, timeout=timeout)
        except httpx.HTTPError:
            return None
        return answer.json() if answer.is_success else None

    async def wait_ready(self, ordinal: int) -> None:
        """Poll the readiness probe, then ask the leader whether the pod is a voter."""
        pod, probe = self._pods[ordinal], self._container["readinessProbe"]
        request = probe["httpGet"]

        async def passes() -> bool:
            answer = await self._get(pod, request["path"], probe["timeoutSeconds"], request["port"])
            return answer is not None

        await until(passes, READY_TIME, every=probe["periodSeconds"])
        self._ready_after.append(round(trio.current_time() - pod.created, 1))
        raft = await self._get(pod, "/v1/operator/raft/configuration", 10.0)
        voters = [server["Address"] for server in raft["Servers"] if server["Voter"]]
        self._voter_when_ready.append(pod.raft_address in voters)

    async def leader(self) -> int | None:
        """Return the ordinal of a pod that reports itself as the leader."""
        for ordinal, pod in list(self._pods.items()):
            if await self._get(pod, "/v1/status/leader?stale", 0.5) == pod.raft_address:
                return ordinal
        return None

    async def observe(self, step: Callable[[StatefulSet], Awaitable[None]]) -> dict[str, Any]:
        """Run a step and return its measurements, in seconds."""
        self._ready_after, self._voter_when_ready = [], []
        seen = [trio.current_time()]

        async def sample() -> None:
            while True:
                if await self.leader() is not None:
                    seen.append(trio.current_time())
                await trio.sleep(SAMPLE_INTERVAL)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(sample)
            await step(self)
            nursery.cancel_scope.cancel()
        seen.append(trio.current_time())
        return {
            "without_leader": round(max(b - a for a, b in pairwise(seen)), 1),
            "ready_after": self._ready_after,
            "voter_when_ready": self._voter_when_ready,
        }


async def start(pods: StatefulSet) -> None:
    """Create all pods at once, as `podManagementPolicy: Parallel` does."""
    async with trio.open_nursery() as nursery:
        for ordinal in pods.ordinals:
            pods.create(ordinal)
            nursery.start_soon(pods.wait_ready, ordinal)


async def rolling_update(pods: StatefulSet) -> None:
    """Replace the pods in reverse ordinal order, waiting for each to become ready."""
    for ordinal in reversed(pods.ordinals):
        await pods.delete(ordinal)
        pods.create(ordinal)
        await pods.wait_ready(ordinal)


async def leader_crash(pods: StatefulSet) -> None:
    """Force-kill the leader's pod and replace it immediately."""
    ordinal = await pods.leader()
    assert ordinal is not None
    await pods.delete(ordinal, signal.SIGKILL)
    pods.create(ordinal)
    await pods.wait_ready(ordinal)


async def delete_all(pods: StatefulSet) -> None:
    """Delete all pods at once and create them again, as scaling to zero and back does."""
    async with trio.open_nursery() as nursery:
        for ordinal in pods.ordinals:
            nursery.start_soon(pods.delete, ordinal)
    await start(pods)


async def replay(directory: Path) -> dict[str, dict[str, Any]]:
    async with httpx.AsyncClient(trust_env=False) as http:
        pods = StatefulSet(directory, http)
        steps = (start, rolling_update, leader_crash, delete_all)
        return {step.__name__: await pods.observe(step) for step in steps}


if __name__ == "__main__":
    if os.getpid() == 1:  # inside the sandbox, whose exit also kills the pods
        end_with_the_command()
        print(json.dumps(trio.run(replay, Path(sys.argv[-1]))), flush=True)
    else:
        Path(sys.argv[1]).mkdir(exist_ok=True)
        for name, found in measure(Path(sys.argv[1]).resolve()).items():
            print(name, found)

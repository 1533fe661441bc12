"""A copy of the shipped Compose files, used through `docker compose` and the published ports."""

import os
import secrets
import shutil
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import httpx

from tests.containers.containers_support import PORTS, ROOT, docker

ALL_PORTS = {**PORTS, "e1": 4671, "e2": 4672, "e3": 4673}
PROFILES = {
    "three": ["s1", "s2", "s3", "c1"],
    "five": ["s1", "s2", "s3", "s4", "s5", "c1", "c2"],
    "regions": ["s1", "s2", "s3", "c1", "e1", "e2", "e3"],
}
# Without masquerading, the network has published ports but no route out.
NO_MASQUERADING = (
    "networks: {default: {driver_opts: {com.docker.network.bridge.enable_ip_masquerade: 'false'}}}"
)


def copy_compose_files(directory):
    for name in ("containers", "examples/compose"):
        shutil.copytree(ROOT / name, directory / name)
    for name in ("docker-compose.yml", ".env"):
        shutil.copy(ROOT / name, directory / name)
    (directory / "docker-compose.override.yml").write_text(NO_MASQUERADING)


def call(service, path, body=None):
    """Send a GET request, or a POST request with a body, which must succeed."""
    url, method = f"http://127.0.0.1:{ALL_PORTS[service]}/v1/{path}", "POST" if body else "GET"
    response = httpx.request(method, url, json=body, timeout=30, trust_env=False)
    response.raise_for_status()
    return response.json() if response.content else None


class ShippedCluster:
    """A project with its own name and image tag, and the writes that it has acknowledged."""

    def __init__(self, directory, profile):
        self.name, self.directory = f"shipped-{secrets.token_hex(3)}", directory
        self.profile = profile
        self.written = {"global": set(), "europe": set()}

    @property
    def services(self):
        return PROFILES[self.profile]

    @property
    def regions(self):
        """The named servers of each region."""
        regions = {"global": [name for name in self.services if name.startswith("s")]}
        if self.profile == "regions":
            regions["europe"] = ["e1", "e2", "e3"]
        return regions

    def shell(self, script):
        """Run commands, which must succeed, and return their output."""
        environment = {
            **os.environ,
            "COMPOSE_PROJECT_NAME": self.name,
            "COMPOSE_PROFILES": self.profile,
            "SWIMNOMAD_IMAGE": self.name,
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "XDG_STATE_HOME": str(self.directory / "state"),
        }
        print(f"$ {script}")
        done = subprocess.run(
            ["bash", "-ec", script],
            cwd=self.directory,
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=1200,
        )
        assert done.returncode == 0, done.stdout[-3000:] + done.stderr
        return done.stdout

    def write(self):
        """Store one token through each named server."""
        for region, servers in self.regions.items():
            for server in servers:
                token = call(server, "acl/token", {"Type": "management"})
                self.written[region].add(token["AccessorID"])

    def up(self, replicas=0):
        """Run `up --wait`, and check without further waiting that the cluster is whole."""
        self.shell(f"docker compose up -d --wait --scale server={replicas}")
        for region, servers in self.regions.items():
            added = [f"server-{number + 1}" for number in range(replicas) if region == "global"]
            peers = call(servers[0], "operator/raft/configuration")["Servers"]
            expected = [(f"{name}.{region}", True) for name in sorted(servers + added)]
            assert sorted((peer["Node"], peer["Voter"]) for peer in peers) == expected
            for server in servers:
                members = call(server, "agent/members")["Members"]
                alive = {member["Name"] for member in members if member["Status"] == "alive"}
                assert alive >= {peer["Node"] for peer in peers}
                tokens = {token["AccessorID"] for token in call(server, "acl/tokens")}
                assert tokens == self.written[region]
        for client in (name for name in self.services if name.startswith("c")):
            assert client in [node["Name"] for node in call(client, "nodes")]


@contextmanager
def shipped_cluster(directory, profile="five"):
    """Yield a project that is not started yet. Afterwards, save its logs and remove it."""
    copy_compose_files(directory)
    cluster = ShippedCluster(directory, profile)
    docker("tag", "swimnomad", cluster.name)
    try:
        yield cluster
    finally:
        cluster.shell("docker compose logs >agents.log || true")
        cluster.shell("docker compose --profile five --profile regions down --volumes --timeout 0")
        docker("rmi", cluster.name)

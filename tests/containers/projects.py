"""Compose projects for `--attach`, with images that are made from the local binaries."""

import io
import json
import os
import re
import secrets
import shutil
import subprocess
import sys
import tarfile
from contextlib import contextmanager
from functools import cache, partial
from pathlib import Path

from swimnomad.clusters.docker.engine import ContainerEngine
from tests.containers.containers_support import PORTS, ROOT, docker, wait_for

ROUTE = "route: {receiver: none}\nreceivers: [{name: none}]\n"
IMAGES = {
    "CONSUL_IMAGE": ("consul", "consul"),
    "NOMAD_IMAGE": ("nomad", "nomad"),
    "SERF_IMAGE": ("serf", "serf"),
    "ALERTMANAGER_IMAGE": ("prometheus-alertmanager", "alertmanager"),
    "DSKIT_IMAGE": ("dskit-node", "dskit-node"),
}
"""The program on PATH and its name in the image, by the variable that Compose files use."""
NO_ROUTE_OUT = "networks: {default: {internal: true}}\n"
FETCH = "import sys, urllib.request as u; print(u.urlopen(sys.argv[1]).read().decode())"


@cache
def image_of(program, name):
    """Import an image with nothing but a program and its libraries: no shell, no nft."""
    binary, archive, tag = shutil.which(program), io.BytesIO(), f"swimnomad-test/{name}"
    libraries = subprocess.run(["ldd", binary], capture_output=True, text=True).stdout
    libraries = [os.path.normpath(one) for one in re.findall(r"(/\S+) \(0x", libraries)]
    with tarfile.open(fileobj=archive, mode="w", dereference=True) as tar:
        tar.add(binary, f"bin/{name}")
        for library in libraries:
            tar.add(library)
        if name == "alertmanager":
            tar.add("/usr/share/prometheus")
        for path, text in {"etc/alertmanager/alertmanager.yml": ROUTE, "tmp/.keep": ""}.items():
            member = tarfile.TarInfo(path)
            member.size = len(text)
            tar.addfile(member, io.BytesIO(text.encode()))
    folders = ":".join({os.path.dirname(one) for one in libraries})
    changes = [f'ENTRYPOINT ["{name}"]', f'ENV PATH=/bin LD_LIBRARY_PATH="{folders}"']
    command = ["docker", "import", *(f"--change={one}" for one in changes), "-", tag]
    subprocess.run(command, input=archive.getvalue(), capture_output=True, check=True)
    return tag


class Project:
    """A Compose project of our own, and a user who has a state directory of their own."""

    def __init__(self, directory, files):
        self.name, self.directory = f"attach-{secrets.token_hex(3)}", directory
        self.files = [f"--file={file}" for file in files]
        text = "".join(Path(file).read_text() for file in files)
        images = {
            key: image_of(*one) for key, one in IMAGES.items() if re.search(rf"\b{key}", text)
        }
        state = str(directory / "state")
        self.environment = {**os.environ, **images, "XDG_STATE_HOME": state, "COLUMNS": "200"}

    def compose_command(self, *words):
        return [*ContainerEngine.find().compose, "-p", self.name, *self.files, *words]

    def compose(self, *words):
        command = self.compose_command(*words)
        done = subprocess.run(command, env=self.environment, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return done.stdout

    @contextmanager
    def start(self, *words, option="--attach"):
        """Start a swimnomad command that is attached to the project. Kill it if the test fails."""
        command = [sys.executable, "-m", "swimnomad", *map(str, words), option, self.name]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with subprocess.Popen(
            command, cwd=self.directory, env=self.environment, text=True, **pipes
        ) as process:
            try:
                yield process
            except BaseException:
                process.kill()
                raise

    def run(self, *words, status=0, option="--attach"):
        """Run such a command, and return its output on one line."""
        with self.start(*words, option=option) as process:
            output = process.communicate(timeout=900)[0]
        assert process.returncode == status, output
        return " ".join(output.split())

    def scenario(self, text):
        path = self.directory / f"scenario-{secrets.token_hex(2)}.yaml"
        path.write_text(text)
        return path

    def status(self):
        return json.loads(self.run("cluster", "status", "--json"))

    def wait_until_healthy(self, members, *, has_leader=False):
        def is_healthy():
            status = self.status()
            seen = [node["alive_seen"] for node in status["nodes"] if node["role"] != "client"]
            return seen == [members] * members and has_leader == bool(status["leaders"])

        wait_for(f"{members} members see each other", is_healthy, 180, interval=3)

    def containers(self):
        """Return the details of each container, by service."""
        label = f"label=com.docker.compose.project={self.name}"
        found = json.loads(docker("inspect", *docker("ps", "-aq", "--filter", label).split()))
        return {one["Name"].removeprefix(f"/{self.name}")[1:]: one for one in found}

    def inside(self, container, *command):
        """Run a command of our image in a container's network, and return its output."""
        options = f"--network=container:{container}", "--cap-add=NET_ADMIN", "--user=0"
        return docker(
            "run", "--rm", *options, "--entrypoint", command[0], "swimnomad", *command[1:]
        )

    def fetch(self, service, url):
        """Return the JSON at a URL, requested from a service's network namespace."""
        container = self.containers()[f"{service}-1"]["Id"]
        return json.loads(self.inside(container, "python3", "-c", FETCH, url))

    def firewall(self, container):
        """Return the rules, without the ports that Docker's DNS server picks at each start."""
        rules = self.inside(container, "nft", "--stateless", "list", "ruleset").splitlines()
        return [re.sub(r"\b\d{5}\b", "PORT", one) if "127.0.0.11" in one else one for one in rules]

    def helpers(self):
        listing = docker("ps", "-a", "--format", '{{.Label "swimnomad.helper"}}')
        return [line for line in listing.split() if line.startswith(self.name)]

    def state(self):
        """Return everything that a run must leave as it was."""
        state = {}
        for name, one in self.containers().items():
            networks = one["NetworkSettings"]["Networks"].values()
            is_running = one["State"]["Status"] == "running"
            state[name] = {
                "id": one["Id"],
                "status": one["State"]["Status"],
                "volumes": sorted(mount["Source"] for mount in one["Mounts"]),
                "networks": [(each["NetworkID"], each["IPAddress"]) for each in networks],
                "firewall": is_running and self.firewall(one["Id"]),
            }
        return state


@contextmanager
def project_up(directory, *files, text=""):
    """Start Compose files, or one with this text, and remove the project afterwards."""
    if text:
        (directory / "compose.yaml").write_text(text)
        files = (*files, directory / "compose.yaml")
    project = Project(directory, files)
    try:
        project.compose("up", "--detach", "--no-build")
        yield project
    finally:
        project.compose("down", "--volumes", "--timeout", "0")


def succeeds(command):
    return subprocess.run(command, capture_output=True).returncode == 0


@contextmanager
def our_cluster(directory, settings=""):
    """Start `docker-compose.yml`, with these extra agent settings in HCL.

    On an internal network, Docker publishes no port.
    """
    # Health checks would take more CPU time than the agents.
    service = {"healthcheck": {"disable": True}}
    if settings:
        (directory / "test.hcl").write_text(settings)
        service["volumes"] = [f"{directory / 'test.hcl'}:/etc/swimnomad/test.hcl:ro"]
    text = f"services: {json.dumps(dict.fromkeys(PORTS, service))}\n{NO_ROUTE_OUT}"
    with project_up(directory, ROOT / "docker-compose.yml", text=text) as project:
        for name in PORTS:
            check = ["docker", "exec", f"{project.name}-{name}-1", "compose-ready"]
            wait_for(f"{name} is ready", partial(succeeds, check), 180, interval=1)
        yield project

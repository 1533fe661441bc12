"""Other versions and implementations of Compose."""

import os
import secrets
import subprocess

import pytest
import trio

from swimnomad.clusters.docker import engine
from swimnomad.clusters.places.compose import find_project
from tests.containers.containers_support import docker
from tests.containers.shipped_cluster import copy_compose_files

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine")]


@pytest.mark.needs("docker-compose-5.3")
def test_up_waits_with_and_without_replicas_on_compose_5_3(tmp_path):
    directory = tmp_path / f"versions-{secrets.token_hex(3)}"
    copy_compose_files(directory)
    environment = {**os.environ, "COMPOSE_PROFILES": "three", "SWIMNOMAD_PORT_PREFIX": "48"}

    def compose(line):
        options = {"cwd": directory, "env": environment, "capture_output": True, "text": True}
        done = subprocess.run(["docker-compose-5.3", *line.split()], **options, timeout=600)
        assert done.returncode == 0, done.stderr
        return done.stdout.split()

    try:
        for flags, count in (("", 4), ("--scale server=1 --scale client=1", 6), ("", 4)):
            compose(f"up -d --wait {flags}")
            assert len(compose("ps --quiet")) == count
    finally:
        compose("down --volumes --timeout 0")


def test_only_one_off_containers_are_excluded_from_a_project(tmp_path):
    """podman-compose does not set the label `oneoff`."""
    project = f"labels-{secrets.token_hex(3)}"
    common = [f"project={project}", f"project.working_dir={tmp_path}"]
    labels = {"podman": [], "service": ["oneoff=False"], "one-off": ["oneoff=True"]}
    started = []
    try:
        for name, own in labels.items():
            flags = [f"--label=com.docker.compose.{label}" for label in (*common, *own)]
            flags += [f"--name={project}-{name}", "--network=none", "--entrypoint=sleep"]
            started.append(docker("run", "--detach", *flags, engine.agent_image(), "600"))
        found, containers = trio.run(find_project, str(tmp_path))
        running = trio.run(engine.running_in_project, project)
    finally:
        docker("rm", "--force", *started)
    assert found == project
    assert (
        {one.name for one in containers} == running == {f"{project}-podman", f"{project}-service"}
    )

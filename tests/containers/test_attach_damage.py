"""Commands fail, and say why, if they cannot leave a project as it was."""

import pytest

from tests.containers.containers_support import docker
from tests.containers.projects import NO_ROUTE_OUT, project_up

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine")]
AGENT = (
    "swimnomad agent --server --bootstrap-expect 1 --config /etc/swimnomad --profile lan"
    " --retry-interval 1s"
)
PROJECT = f"""
x-base: &base
  image: swimnomad
  healthcheck: {{disable: true}}
  stop_signal: SIGKILL
services:
  a:
    <<: *base
    entrypoint: {AGENT} --node a --region eu --retry-join b
  b:
    <<: *base
    entrypoint: {AGENT} --node b --region us --retry-join a
  once:  # `mkdir` fails at the second start.
    <<: *base
    entrypoint: sh -c "mkdir /tmp/once && exec {AGENT} --node once --region ap --retry-join a"
  app: {{<<: *base, entrypoint: sleep infinity, network_mode: "service:a"}}
  db: {{<<: *base, entrypoint: sleep infinity}}
{NO_ROUTE_OUT}"""


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    with project_up(tmp_path_factory.mktemp("damage"), text=PROJECT) as project:
        project.wait_until_healthy(3, has_leader=True)
        yield project


def test_drill_in_one_region_fails_and_names_a_container_that_stopped(project):
    database = f"{project.name}-db-1"
    with project.start("run", "drill", "--datacenter", "us") as run:
        # This note follows the record of the earlier state.
        assert any("also restarts" in line for line in run.stdout)
        docker("kill", database)
        output = " ".join(run.stdout.read().split())
    assert run.returncode == 1, output
    assert all(fault in output for fault in ("1. kill b", "2. pause b", "3. partition b")), output
    assert "FAIL restored:" in output
    assert f"{database} was running and is stopped (run `docker start {database}`)" in output


def test_heal_reconnects_a_sidecar_and_keeps_a_kill_that_it_cannot_undo(project):
    sidecar = f"{project.name}-app-1"
    assert f"also restarts {sidecar}" in project.run("cluster", "kill", "a", "once")
    for _ in range(2):
        output = project.run("cluster", "heal", status=1)
        assert f"container {project.name}-once-1 exited with status 1" in output
    assert project.status()["faults"] == ["kill once"]
    connect = "import socket; socket.create_connection(('b', 4648), 60)"
    docker("exec", sidecar, "python3", "-c", connect)

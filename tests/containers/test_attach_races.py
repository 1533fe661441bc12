"""Containers that stop, restart or disappear between two of a command's calls to Docker."""

import os
import shlex
import shutil
from contextlib import contextmanager

import pytest

from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import LifeLine
from tests.containers.containers_support import docker, wait_for
from tests.containers.projects import NO_ROUTE_OUT, project_up

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine"), pytest.mark.needs("serf")]
PROJECT = f"""
services:
  a: &agent
    image: ${{SERF_IMAGE}}
    command: agent -profile=local -retry-join=a -retry-interval=1s
  b: *agent
{NO_ROUTE_OUT}"""
WRAPPER = """#!/bin/sh
PATH=${{PATH#*:}}
case "$*" in {pattern})
  if mkdir "$0.called" 2>/dev/null; then {action}; fi
esac
exec docker "$@"
"""


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    with project_up(tmp_path_factory.mktemp("races"), text=PROJECT) as project:
        yield project


@pytest.fixture
def victim(project):
    """The short ID of b's container, which is running."""
    if paused := project.compose("ps", "--quiet", "--status=paused").split():
        docker("unpause", *paused)
    project.compose("up", "--detach")
    return project.containers()["b-1"]["Id"][:12]


@contextmanager
def before_call(project, pattern, action):
    """Run shell code just before the first `docker` call whose arguments match a glob."""
    directory = project.directory / "bin"
    directory.mkdir()
    (directory / "docker").write_text(WRAPPER.format(pattern=pattern, action=action))
    (directory / "docker").chmod(0o755)
    project.environment["PATH"] = f"{directory}:{os.environ['PATH']}"
    try:
        yield
        assert (directory / "docker.called").exists()
    finally:
        project.environment["PATH"] = os.environ["PATH"]
        shutil.rmtree(directory)


def after_connecting_to_victim(project, action):
    """Run shell code once b has a helper, and before any member list is read."""
    project.wait_until_healthy(2)
    peer = project.containers()["a-1"]["Id"]
    has_helper = f"docker ps --format {{{{.Labels}}}} | grep -q swimnomad.helper={project.name}"
    wait = f"timeout 60 sh -c 'until {has_helper}; do :; done'"
    return before_call(project, f"run*{peer}*", f"{wait}; {action} >/dev/null")


def conditions(project):
    return {node["name"]: node["state"] for node in project.status()["nodes"]}


@pytest.mark.parametrize(("call", "change"), [("top", "kill"), ("run", "kill"), ("run", "rm -f")])
def test_status_reports_a_container_that_stops_meanwhile(project, victim, call, change):
    with before_call(project, f"{call}*{victim}*", f"docker {change} {victim} >/dev/null"):
        assert conditions(project) == {"a": "running", "b": "stopped"}
    assert project.helpers() == []


def test_status_recognizes_a_program_that_is_exiting(project, victim):
    listing = "echo PID COMMAND; echo '4711 [serf] <defunct>'; exit"
    with before_call(project, f"top*{victim}*", f"docker kill {victim} >/dev/null; {listing}"):
        assert conditions(project) == {"a": "running", "b": "stopped"}


def test_status_omits_a_container_that_is_removed_after_the_listing(project, victim):
    with before_call(project, "container?inspect*", f"docker rm -f {victim} >/dev/null"):
        assert conditions(project) == {"a": "running"}


def test_status_finds_a_container_that_is_recreated_after_the_listing(project, victim):
    recreate = project.compose_command("up", "--detach", "--force-recreate", "--timeout=0", "b")
    with before_call(project, "container?inspect*", f"{shlex.join(recreate)} >/dev/null 2>&1"):
        assert conditions(project) == {"a": "running", "b": "running"}


def test_replacement_container_is_not_taken_for_a_replica(project, victim):
    config = project.containers()["b-1"]["Config"]
    labels = [f"--label={name}={value}" for name, value in config["Labels"].items()]
    name = f"{victim}_{project.name}-b-1"
    docker("create", f"--name={name}", *labels, config["Image"], *config["Cmd"])
    try:
        assert conditions(project) == {"a": "running", "b": "running"}
    finally:
        docker("rm", name)


def test_status_reads_the_new_process_of_a_restarted_container(project, victim):
    restart = f"""
        exec >/dev/null
        docker kill {victim}
        docker "$@"
        docker start {victim}
        timeout 60 sh -c 'until docker exec {victim} serf members; do :; done'
        exit 1"""
    with before_call(project, f"run*{victim}*", restart):
        _, node = project.status()["nodes"]
    assert node["state"] == "running"
    assert node["alive_seen"] >= 1


@pytest.mark.parametrize(("change", "condition"), [("kill", "stopped"), ("pause", "paused")])
def test_status_reads_the_state_of_an_unresponsive_member_again(project, victim, change, condition):
    with after_connecting_to_victim(project, f"docker {change} {victim}"):
        assert conditions(project) == {"a": "running", "b": condition}


def test_record_starts_if_a_member_exits_before_its_list_is_read(project, victim, tmp_path):
    path = tmp_path / "record.jsonl"
    with after_connecting_to_victim(project, f"docker kill {victim}"):
        project.run("record", "-o", path, "--for", "3s")
    lives = {line.node: line.life for line in read_record(path).lines if isinstance(line, LifeLine)}
    assert lives == {0: "running", 1: "killed"}


def test_run_refuses_a_member_that_is_paused_before_its_list_is_read(project, victim):
    with after_connecting_to_victim(project, f"docker pause {victim}"):
        assert "b is paused" in project.run("run", "drill", status=1)


def test_heal_skips_the_firewall_of_a_paused_container_that_stops_meanwhile(project, victim):
    docker("pause", victim)  # Only its firewall needs a helper now.
    with before_call(project, f"run*{victim}*", f"docker rm -f {victim} >/dev/null"):
        project.run("cluster", "heal")
    assert project.helpers() == []


@pytest.mark.parametrize("call", ["run", "container?inspect"])
def test_other_errors_of_the_engine_are_reported(project, victim, call):
    with before_call(project, f"{call}*{victim}*", "echo Error: disk full >&2; exit 1"):
        assert "Error: disk full" in project.run("cluster", "status", status=1)


def test_record_follows_a_recreated_container_until_the_project_is_removed(
    project, victim, tmp_path
):
    path = tmp_path / "record.jsonl"

    def last_life():
        assert record.poll() is None, record.stdout.read()
        lines = read_record(path).lines if path.exists() and path.stat().st_size else []
        lives = [line.life for line in lines if isinstance(line, LifeLine) and line.node == 1]
        return lives[-1] if lives else None

    project.wait_until_healthy(2)
    with project.start("record", "-o", path) as record:
        wait_for("the record", lambda: last_life() == "running")
        docker("rm", "--force", victim)
        wait_for("the removal", lambda: last_life() == "killed")
        project.compose("up", "--detach")
        wait_for("the new container", lambda: last_life() == "running")
        project.compose("down", "--timeout", "0")
        output = record.communicate(timeout=60)[0]
    assert record.returncode == 1, output
    assert "have been removed" in output

"""Error messages for missing container prerequisites, tested with a fake `docker` program."""

from __future__ import annotations

import os
import socket
from pathlib import Path

import httpx
import msgspec
import pytest

from swimnomad.errors import OperationError, UsageError
from swimnomad.scenario.backends.agents.api import AgentApi
from swimnomad.scenario.backends.compose.backend import ComposeFleet
from swimnomad.scenario.backends.compose.engine import ContainerEngine
from swimnomad.scenario.spec.cluster import ScenarioCluster
from tests.cli.cli_support import CommandLine

SCENARIO = Path(__file__).resolve().parents[3] / "scenarios" / "kill-one.yaml"
ANSWERS = {"version": "echo 28.0", "compose version": "true", "image inspect": "true"}
"""Shell commands that the fake `docker` runs for each subcommand when nothing is missing."""


def put_docker(monkeypatch: pytest.MonkeyPatch, directory: Path, **changes: str) -> None:
    """Make a fake `docker` the only program on PATH."""
    answers = {**ANSWERS, **{words.replace("_", " "): text for words, text in changes.items()}}
    cases = "\n".join(f'"{words}"*) {answer} ;;' for words, answer in answers.items())
    program = directory / "docker"
    program.write_text(f'#!{os.path.realpath("/bin/sh")}\ncase "$*" in\n{cases}\nesac\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(directory))


def test_engine_is_found_when_all_prerequisites_are_met(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    put_docker(monkeypatch, tmp_path)
    monkeypatch.setenv("SWIMNOMAD_IMAGE", "mine:2")
    assert ContainerEngine.find() == ContainerEngine(("docker", "compose"), "mine:2")


@pytest.mark.parametrize(
    ("changes", "sentence"),
    [
        (
            {"version": "echo 'Cannot connect to the Docker daemon at x' >&2; exit 1"},
            "cannot connect to the Docker engine: start it first "
            "(Cannot connect to the Docker daemon at x)",
        ),
        (
            {"version": "echo 'permission denied while trying to connect' >&2; exit 1"},
            "permission denied for the Docker engine: run as root, or join the docker group",
        ),
        ({"compose_version": "exit 1"}, "Docker Compose is missing"),
        ({"image_inspect": "exit 1"}, "image swimnomad not found: build it"),
    ],
)
def test_missing_prerequisite_is_reported_with_exit_status_2(
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    tmp_path: Path,
    changes: dict[str, str],
    sentence: str,
) -> None:
    swimnomad = CommandLine(capsys, monkeypatch)
    put_docker(monkeypatch, tmp_path, **changes)
    swimnomad("run", str(SCENARIO), "--on", "compose").assert_usage_error(sentence)


def test_missing_docker_is_reported(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(UsageError, match="`docker` command not found"):
        ContainerEngine.find()


async def test_agent_exit_during_startup_aborts_wait(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    async with httpx.AsyncClient() as client:
        with socket.socket() as silent:  # Bound, but not listening.
            silent.bind(("127.0.0.1", 0))
            network = {
                "Networks": {"pool": {"IPAddress": "172.20.0.2"}},
                "Ports": {
                    "4646/tcp": [{"HostIp": "127.0.0.1", "HostPort": silent.getsockname()[1]}]
                },
            }
            container = msgspec.json.encode([{"NetworkSettings": network}]).decode()
            answers = {"inspect --format": "echo exited", "inspect": f"echo '{container}'"}
            put_docker(monkeypatch, tmp_path, **answers, logs="echo no such key")
            fleet = ComposeFleet(ContainerEngine.find(), AgentApi(client), tmp_path)
            with pytest.raises(OperationError, match=r"^node-1 stopped: no such key$"):
                await fleet.up(ScenarioCluster(nodes=1))

"""Error messages for missing container prerequisites, tested with a fake `docker` program."""

import os
from pathlib import Path

import pytest

from swimnomad.clusters.docker.engine import ContainerEngine
from swimnomad.errors import UsageError
from tests.cli.cli_support import CommandLine

SCENARIO = Path(__file__).resolve().parents[2] / "scenarios" / "kill-one.yaml"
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


def put_standalone_compose(directory: Path, version: str) -> None:
    """Add a fake `docker-compose` that prints this version."""
    program = directory / "docker-compose"
    program.write_text(f"#!{os.path.realpath('/bin/sh')}\necho {version}\n")
    program.chmod(0o755)


@pytest.mark.parametrize("version", ["2.26.1-4", "v2.0.1", "5.5.1", "10.0.0"])
def test_standalone_compose_is_used_without_plugin(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, version: str
) -> None:
    put_docker(monkeypatch, tmp_path, compose_version="exit 1")
    put_standalone_compose(tmp_path, version)
    assert ContainerEngine.find().compose == ("docker-compose",)


def test_standalone_compose_1_is_rejected(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    put_docker(monkeypatch, tmp_path, compose_version="exit 1")
    put_standalone_compose(tmp_path, "1.29.2")
    with pytest.raises(UsageError) as raised:
        ContainerEngine.find()
    assert str(raised.value) == "docker-compose 1.29.2 is too old: install Compose 2 or later"


def test_plugin_is_preferred_to_standalone_compose_1(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    put_docker(monkeypatch, tmp_path)
    put_standalone_compose(tmp_path, "1.29.2")
    assert ContainerEngine.find().compose == ("docker", "compose")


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


@pytest.mark.parametrize("address", ["ssh://admin@prod.example", "tcp://192.0.2.1:2376"])
def test_engine_on_another_machine_is_refused_before_any_command(
    monkeypatch, capsys, tmp_path, address
):
    swimnomad = CommandLine(capsys, monkeypatch)
    put_docker(monkeypatch, tmp_path, version=f"echo >{tmp_path}/asked; exit 1")
    monkeypatch.setenv("DOCKER_HOST", address)
    swimnomad("run", "drill", "--attach", ".").assert_usage_error("is on another machine")
    assert not (tmp_path / "asked").exists()
    allowed = swimnomad("run", "drill", "--attach", ".", "--allow-remote-engine")
    allowed.assert_usage_error("cannot connect to the Docker engine")

"""The Nomad job file matches HashiCorp's types and is internally consistent."""

import json
import re
import subprocess
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import pytest

from swimnomad.nomad.config.load import load_config

pytestmark = pytest.mark.needs("go")

JOB = Path(__file__).resolve().parents[2] / "deploy" / "nomad" / "swimnomad.nomad.hcl"
Read = Callable[[Path], dict[str, Any]]


@pytest.fixture(scope="module")
def read(tmp_path_factory: pytest.TempPathFactory) -> Read:
    """Parse a file with the Go program in `jobfile`."""
    program = tmp_path_factory.mktemp("go") / "jobfile"
    source = Path(__file__).parent / "jobfile"
    built = subprocess.run(
        ["go", "build", "-o", str(program), "."], cwd=source, capture_output=True, text=True
    )
    assert built.returncode == 0, built.stderr

    def run(path: Path) -> dict[str, Any]:
        done = subprocess.run([str(program), str(path)], capture_output=True, check=True)
        found: dict[str, Any] = json.loads(done.stdout)
        return found

    return run


def test_job_file_parses_and_is_consistent(read: Read, tmp_path: Path) -> None:
    found = read(JOB)
    assert found["errors"] == []
    job = found["job"]
    services = {
        service["name"]: port_of(group, service["port"])
        for group in job["group"]
        for service in group["service"]
    }
    for group in job["group"]:
        (task,) = group["task"]
        (settings,) = task["config"]
        (template,) = task["template"]
        assert settings["args"] == ["agent", "--config", f"/{template['destination']}"]
        file = tmp_path / f"{group['labels'][0]}.hcl"
        file.write_text(rendered(template["data"], group))
        config = load_config([str(file)], {}).config
        assert config.ports.http == port_of(group, "http")
        if config.server.enabled:
            assert config.server.bootstrap_expect == group["count"]
            assert config.ports.rpc == services["swimnomad-rpc"]
            names = config.server.joining.retry_join
        else:
            names = config.client.servers
        for name in names:
            service, port = name.split(".service.consul:")
            assert services[service] == int(port)


@pytest.mark.parametrize(
    ("old", "new", "complaint"),
    [
        ("max_parallel     = 1", "max_paralel = 1", "there is no argument max_paralel here"),
        ("ephemeral_disk {", "disk {", "there is no block disk here"),
        ('"5m"', '"5 minutes"', "healthy_deadline: time: unknown unit"),
        ("count = 3", 'count = "three"', "count: a number is required"),
        ('task "agent"', "task", "1 labels are wanted, not 0"),
        ("var.image", "var.picture", "Unsupported attribute"),
    ],
)
def test_invalid_job_file_is_detected(
    read: Read, tmp_path: Path, old: str, new: str, complaint: str
) -> None:
    text = JOB.read_text()
    assert old in text
    copy = tmp_path / "job.hcl"
    copy.write_text(text.replace(old, new, 1))
    assert any(complaint in error for error in read(copy)["errors"])


def port_of(group: Mapping[str, Any], label: str) -> int:
    """Return a port from a task group's network block."""
    (port,) = [one for one in group["network"][0]["port"] if one["labels"] == [label]]
    return int(port["static"])


def rendered(template: str, group: Mapping[str, Any]) -> str:
    """Render a template as Nomad would for the task."""

    def value(match: re.Match[str]) -> str:
        kind, _, label = match[1].removeprefix("NOMAD_").partition("_")
        if kind == "PORT":
            return str(port_of(group, label))
        return "127.0.0.1" if kind == "IP" else "x"

    return re.sub(r'\{\{ env "(\w+)" \}\}', value, template)

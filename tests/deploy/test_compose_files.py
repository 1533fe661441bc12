"""Static checks of the Compose files; tests/containers runs them."""

import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml

from swimnomad.nomad.config.load import load_config

ROOT = Path(__file__).resolve().parents[2]


def services_of(file: str) -> list[dict[str, Any]]:
    return list(yaml.safe_load((ROOT / file).read_text())["services"].values())


@pytest.mark.parametrize("file", ["docker-compose.yml", "deploy/dask/compose.yaml"])
def test_single_service_builds_shared_image(file: str) -> None:
    services = services_of(file)
    (builder,) = [service for service in services if "build" in service]
    for service in services:
        assert service["image"] == builder["image"]
        assert (service.get("pull_policy") == "never") == (service is not builder)
        # The service `faults` joins a cluster that is already running.
        assert set(service.get("profiles", ())) - {"faults"} <= set(builder.get("profiles", ()))


def test_single_variable_sets_raft_protocol_on_all_servers() -> None:
    commands = [service["command"] for service in services_of("docker-compose.yml")]
    servers = [command for command in commands if " --server " in command]
    assert len(servers) == 9
    assert all("--raft-protocol ${SWIMNOMAD_RAFT_PROTOCOL:-3}" in command for command in servers)


def test_services_have_only_what_podman_compose_passes_on() -> None:
    for service in services_of("docker-compose.yml"):
        # Podman rejects `if_not_present`.
        assert service.get("pull_policy") in (None, "never")
        assert "healthcheck" in service  # Its --wait ignores the image's.


def test_replicas_are_set_with_scale() -> None:
    """With `deploy.replicas: 0`, `up --wait` fails on Compose 5.3."""
    services = services_of("docker-compose.yml")
    assert [key for one in services for key in one if key in ("scale", "deploy")] == ["scale"] * 2


def test_debugging_and_faults_are_open_only_behind_loopback_ports() -> None:
    image = load_config([str(ROOT / "containers" / "agent.hcl")], {"server.enabled": True}).config
    assert (image.enable_debug, image.gossip.allow_faults) == (False, False)
    assert "compose.hcl" not in (ROOT / "Dockerfile").read_text()
    for service in services_of("docker-compose.yml"):
        assert all(port.startswith("127.0.0.1:") for port in service.get("ports", ()))


@pytest.mark.parametrize(("defaults", "profile"), [("compose", "lan"), ("nomad", "nomad")])
def test_single_variable_gives_all_servers_the_defaults_of_nomad(defaults, profile, tmp_path):
    servers = [one for one in services_of("docker-compose.yml") if " --server " in one["command"]]
    (mounts,) = {tuple(server["volumes"][1:]) for server in servers}
    shutil.copy(ROOT / "containers" / "agent.hcl", tmp_path)
    for mount in mounts:
        source, target, _ = mount.replace("${SWIMNOMAD_DEFAULTS:-compose}", defaults).split(":")
        shutil.copy(ROOT / source, tmp_path / Path(target).name)
    config = load_config([str(tmp_path)], {"server.enabled": True}).config
    assert config.gossip.profile == profile
    assert config.foreign["autopilot.cleanup_dead_servers"] is (defaults == "nomad")

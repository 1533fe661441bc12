"""Real-world Nomad configuration files are interpreted as Nomad interprets them."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from swimnomad.nomad.config.load import load_config
from swimnomad.nomad.config.self_config import describe_config
from tests.nomad.config.sockaddr.hosts import SERVER

FOLDER = Path(__file__).parent / "configurations"
RECORDED = json.loads((Path(__file__).parents[2] / "vectors/nomad-configurations.json").read_text())
SHOWN_OTHERWISE = (
    "Client.TemplateConfig.FunctionDenylist",
    "Client.HostNetworks",
    "Client.HostVolumes",
    "Plugins",
    "Server.DefaultSchedulerConfig",
)
"""Keys that we ignore and `/v1/agent/self` returns unparsed, unlike Nomad."""


def flat(value: object, path: str = "") -> Iterator[tuple[str, object]]:
    if isinstance(value, dict) and value:
        for key, inner in value.items():
            yield from flat(inner, f"{path}.{key}" if path else key)
    else:
        yield path, value


def test_every_config_file_has_a_recording() -> None:
    assert sorted(RECORDED) == sorted(path.name for path in FOLDER.iterdir())
    assert len(RECORDED) >= 20


@pytest.mark.parametrize("name", RECORDED)
def test_parsed_file_matches_nomad(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("swimnomad.nomad.config.addresses.this_host", lambda: SERVER)
    config = load_config([str(FOLDER / name)], read_interfaces=lambda: SERVER).config
    config.validate()
    found = dict(flat(json.loads(json.dumps(describe_config(config)))))
    wanted = {
        path: value
        for path, value in RECORDED[name].items()
        if not path.startswith(SHOWN_OTHERWISE)
    }
    assert {path: found.get(path, "absent") for path in wanted} == wanted


@pytest.mark.parametrize("name", ["aws-server.hcl", "packer-client.json"])
def test_cloud_auto_join_is_reported(name: str) -> None:
    warnings = load_config([str(FOLDER / name)], read_interfaces=lambda: SERVER).warnings
    (warning,) = (
        text for text in warnings if text.startswith('retry_join contains "provider=aws …"')
    )
    assert "cloud auto-join is not supported" in warning


def test_empty_advertise_template_is_reported() -> None:
    path = str(FOLDER / "public-server.json")
    (warning,) = load_config([path], read_interfaces=lambda: SERVER).warnings
    assert warning.startswith("advertise.http is '{{ GetAllInterfaces | ")
    assert warning.endswith("No addresses found, please configure one. Using the bind address.")

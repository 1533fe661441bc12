"""Errors never quote a file outside the scenario's directory."""

import logging

import pytest

from swimnomad import Simulation
from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_scenario

TRACE = "network: {latency: {trace: %s}}"
NETWORK = "network: %s"
CONFIG = "cluster: {config: %s}"
INVALID = [
    (TRACE, "note.txt", "CANARY-first-line-of-my-own-file\n"),
    ("steps: [{latency: {target: node-1, delay: {shuffled: %s}}}]", "note.txt", "CANARY\n"),
    (NETWORK, "note.yaml", "CANARY: 1\n"),
    (NETWORK, "note.yaml", "loss: CANARY\n"),
    (NETWORK, "note.yaml", "links: [{between: [CANARY, node-1], loss: 1%}]\n"),
    ("cluster: {program: %s}", "note.yaml", "CANARY: 1\n"),
    ("cluster: {programs: {old: %s}}", "note.yaml", "CANARY: 1\n"),
    (CONFIG, "consul.hcl", 'gossip_lan { probe_interval = "CANARY" }\n'),
]


@pytest.fixture
def bundle(tmp_path):
    (tmp_path / "bundle").mkdir()
    return tmp_path / "bundle"


def scenario_in(directory, text):
    (directory / "s.yaml").write_text(f"{text}\nduration: 1s\n")
    return directory / "s.yaml"


def error_of(directory, text):
    with pytest.raises(ConfigError) as caught:
        load_scenario(scenario_in(directory, text))
    return str(caught.value)


@pytest.mark.parametrize(("template", "name", "content"), INVALID)
def test_only_files_in_the_scenario_directory_are_quoted(bundle, template, name, content):
    secret = bundle.parent / name
    secret.write_text(content)
    (bundle / f"link-{name}").symlink_to(secret)
    (bundle / "up").symlink_to(bundle.parent)
    for path in (f"../{name}", secret, f"link-{name}", f"up/{name}"):
        assert "CANARY" not in error_of(bundle, template % path)
    (bundle / name).write_text(content)
    assert "CANARY" in error_of(bundle, template % name)


def test_error_includes_line_and_remedy(bundle):
    (bundle.parent / "note.txt").write_text("0.1\nCANARY\n")
    error = error_of(bundle, TRACE % "../note.txt")
    assert f"note.txt:2: not a valid trace; to see why, copy note.txt into {bundle}" in error
    assert "No such file" in error_of(bundle, TRACE % "../missing.txt")


def test_indirectly_referenced_files_are_not_quoted(bundle):
    secret = bundle.parent / "note.hcl"
    secret.write_text('gossip_lan { probe_interval = "CANARY" }\n')
    (bundle / "net.yaml").write_text("latency: {trace: ../note.hcl}\n")
    (bundle / "consul.d").mkdir()
    (bundle / "consul.d" / "a.hcl").symlink_to(secret)
    for text in (NETWORK % "net.yaml", CONFIG % "consul.d", CONFIG % ".."):
        error = error_of(bundle, text)
        assert "not a valid" in error
        assert "CANARY" not in error


def test_valid_outside_files_still_load(bundle, caplog):
    (bundle.parent / "delays.txt").write_text("0.25\n")
    (bundle.parent / "consul.hcl").write_text('gossip_lan { probe_interval = "${CANARY:-3s}" }\n')
    text = f"{TRACE % '../delays.txt'}\n{CONFIG % '../consul.hcl'}"
    with caplog.at_level(logging.WARNING, "swimnomad"):
        scenario = load_scenario(scenario_in(bundle, text))
    assert scenario.network.latency.values == (0.25,)
    assert scenario.cluster.overrides["probe_interval"] == 3
    assert "assumed that a variable is unset" in caplog.text


def test_files_referenced_by_a_script_are_quoted(tmp_path):
    (tmp_path / "net.yaml").write_text("loss: CANARY\n")
    with pytest.raises(ConfigError, match="CANARY"):
        Simulation(2, network=str(tmp_path / "net.yaml"))

"""Scenario overrides apply equally to real agents and simulated nodes."""

import json
from pathlib import Path
from typing import Any

import msgspec
import pytest

from swimnomad.nomad.config.blocks import GossipConfig, ServerConfig
from swimnomad.nomad.config.load import load_config
from swimnomad.protocol.gossip_settings import SERF_TYPES, SWIM_TYPES
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.scenario.backends.compose.project import Project, compose_file, initial_nodes
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.spec.agent_config import agent_settings
from swimnomad.scenario.spec.settings import TunedAgent

TUNED = """
cluster:
  nodes: 2
  profile: lan
  overrides: {probe_interval: 200ms, probe_timeout: 100ms, suspicion_mult: 2, nack_fraction: 50%,
              buddy: false, reconnect_timeout: 1h, suspicion_min_fixed: ~}
steps:
  - after: {converged}
    timeout: 60s
    kill: node-2
expect:
  - detected:
    within: 3500ms
"""
"""Without overrides, the LAN profile takes more than 4 s to detect a crash."""


def different(value: object) -> object:
    """Return a valid value other than the default."""
    match value:
        case bool():
            return not value
        case int():
            return value + 1
        case float():
            return 0.5 if value == 1 else value + 1.25
        case _:
            return ("127.0.0.0/8",)


def test_agent_config_file_and_simulated_node_get_the_same_overrides(
    tmp_path: Path,
) -> None:
    usual = SerfConfig(swim=SwimConfig(name="x"))
    overrides = {name: different(getattr(usual.swim, name)) for name in SWIM_TYPES}
    overrides |= {name: different(getattr(usual, name)) for name in SERF_TYPES}
    overrides |= {
        "protocol_version": 5,
        "suspicion_confirmations": 2,
        "suspicion_min_fixed": 0.0,
        "push_pull_interval": 0.0,
    }
    cluster = load_text("expect:\n  - converged:\n    at: 1s\n").cluster
    cluster = msgspec.structs.replace(cluster, overrides=overrides)
    path = tmp_path / "agent.json"
    path.write_bytes(msgspec.json.encode(agent_settings(cluster)))
    flags = {"server.enabled": True, "gossip.profile": cluster.profile}
    agent = load_config([str(path)], flags).config
    gossip = GossipConfig(profile=cluster.profile)
    node = TunedAgent(server=agent.server, gossip=gossip, overrides=overrides)
    assert agent.serf_config() == node.serf_config()
    for name, value in overrides.items():
        layer = agent.serf_config()
        assert getattr(layer.swim if name in SWIM_TYPES else layer, name) == value


def test_containers_get_the_same_overrides(tmp_path: Path) -> None:
    cluster = load_text(TUNED, "compose").cluster
    project = Project(name="x", image="image", owner="me", cluster=cluster)
    services = msgspec.json.decode(compose_file(project, initial_nodes(project.cluster)))[
        "services"
    ]
    path = tmp_path / "agent.json"
    path.write_text(services["agent-0"]["environment"]["AGENT"])
    # A container has its own address, but the test machine may have only loopback.
    serf = load_config([str(path)], {"bind_addr": "127.0.0.1"}).config.serf_config()
    assert (serf.swim.probe_interval, serf.swim.buddy, serf.coordinates) == (0.2, False, False)


def settings_at_boot(journal: Path) -> dict[str, Any]:
    """Return the first node's boot settings, excluding node-specific ones."""
    for line in map(json.loads, journal.read_text().splitlines()):
        if line.get("fault") == "boot":
            serf: dict[str, Any] = line["recipe"]["serf"]
            swim = serf.pop("swim")
            return {name: value for name, value in {**swim, **serf}.items() if name in KNOWN}
    raise AssertionError("no node has booted")


KNOWN = {*SWIM_TYPES, *SERF_TYPES}


@pytest.mark.live
@pytest.mark.real_clock
def test_scenario_has_the_same_settings_on_sim_and_live(tmp_path: Path) -> None:
    scenario = load_text(TUNED, "live")
    simulated = run_scenario(scenario, options=RunOptions(journal_path=tmp_path / "journal"))
    real = run_scenario(scenario, options=RunOptions(on="live", keep_in=tmp_path / "agents"))
    assert simulated.passed
    assert real.passed, real
    assert real.journal_sha256 is None
    assert real.detection.count == simulated.detection.count > 0
    assert real.busy_seconds is not None
    [journal] = tmp_path.rglob("node-1.journal")
    at_boot = settings_at_boot(journal)
    assert at_boot == settings_at_boot(tmp_path / "journal")
    assert (at_boot["probe_interval"], at_boot["reconnect_timeout"]) == (0.2, 3600.0)
    assert not at_boot["coordinates"]


@pytest.mark.parametrize(("compat", "orders"), [("safe", 1), ("upstream", 3)])
def test_tag_order_differs_per_node_only_in_upstream_mode(compat, orders) -> None:
    node = TunedAgent(server=ServerConfig(enabled=True), gossip=GossipConfig(compat=compat))
    assert len({tuple(node.serf_config(node_id).tags) for node_id in "abcabc"}) == orders

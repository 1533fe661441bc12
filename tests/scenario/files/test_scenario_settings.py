"""Overrides of a scenario reach real agents as they reach simulated nodes."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import msgspec
import pytest

from swimnomad.nomad.config.blocks import GossipConfig, ServerConfig
from swimnomad.nomad.config.gossip_settings import SERF_TYPES, SWIM_TYPES
from swimnomad.nomad.config.load import load_config
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.scenario.backends.agents.fleet import agent_settings
from swimnomad.scenario.backends.compose.project import Project, compose_file
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.run import run_scenario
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
"""The LAN profile alone finds a death after more than 4 seconds."""


def different(value: object) -> object:
    """Another value than the default, and an allowed one."""
    match value:
        case bool():
            return not value
        case int():
            return value + 1
        case float():
            return 0.5 if value == 1 else value + 1.25
        case _:
            return ("127.0.0.0/8",)


def test_an_agent_reads_each_override_from_its_file_as_a_simulated_node_is_told_it(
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


def test_containers_are_told_the_same(tmp_path: Path) -> None:
    cluster = load_text(TUNED, "compose").cluster
    project = Project(name="x", image="image", owner="me", cluster=cluster)
    services = msgspec.json.decode(compose_file(project, ["", ""]))["services"]
    path = tmp_path / "agent.json"
    path.write_text(services["agent-0"]["environment"]["AGENT"])
    # A container has an address of its own; where tests run there may be none but loopback.
    serf = load_config([str(path)], {"bind_addr": "127.0.0.1"}).config.serf_config()
    assert (serf.swim.probe_interval, serf.swim.buddy, serf.coordinates) == (0.2, False, False)


def settings_at_boot(journal: Path) -> dict[str, Any]:
    """What the first node's core was told, but for what belongs to that node."""
    for line in map(json.loads, journal.read_text().splitlines()):
        if line.get("fault") == "boot":
            serf: dict[str, Any] = line["recipe"]["serf"]
            swim = serf.pop("swim")
            return {name: value for name, value in {**swim, **serf}.items() if name in KNOWN}
    raise AssertionError("no node has booted")


KNOWN = {*SWIM_TYPES, *SERF_TYPES}


@pytest.mark.live
def test_one_file_means_the_same_on_the_simulator_and_on_agents(tmp_path: Path) -> None:
    scenario = load_text(TUNED, "live")
    simulated = run_scenario(scenario, journal_path=tmp_path / "journal")
    real = run_scenario(scenario, on="live", keep_in=tmp_path / "agents")
    assert simulated.passed
    assert real.passed, real
    [journal] = tmp_path.rglob("node-1.journal")
    told = settings_at_boot(journal)
    assert told == settings_at_boot(tmp_path / "journal")
    assert (told["probe_interval"], told["reconnect_timeout"]) == (0.2, 3600.0)
    assert not told["coordinates"]


@pytest.mark.parametrize(("compat", "orders"), [("safe", 1), ("upstream", 3)])
def test_only_upstream_nodes_each_have_their_own_tag_order(compat, orders) -> None:
    node = TunedAgent(server=ServerConfig(enabled=True), gossip=GossipConfig(compat=compat))
    assert len({tuple(node.serf_config(node_id).tags) for node_id in "abcabc"}) == orders

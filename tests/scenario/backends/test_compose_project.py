"""Generated Compose projects and packet filter rules; `tests/containers` runs them."""

from __future__ import annotations

from typing import Any

import msgspec

from swimnomad.base.faults import LinkFault
from swimnomad.scenario.backends.compose.links import node_rules
from swimnomad.scenario.backends.compose.project import Project, compose_file
from swimnomad.scenario.spec.cluster import ScenarioCluster


def services_of(cluster: ScenarioCluster, *labels: str) -> dict[str, Any]:
    """Return the Compose services of a cluster with these node labels."""
    project = Project("p", "image", "owner", cluster)
    services: dict[str, Any] = msgspec.json.decode(compose_file(project, labels))["services"]
    return services


def settings_of(service: dict[str, Any]) -> dict[str, Any]:
    """Return the agent configuration from a Compose service."""
    text = service["environment"]["AGENT"].replace("$$", "$")
    settings: dict[str, Any] = msgspec.json.decode(text)
    return settings


def test_only_network_containers_get_net_admin() -> None:
    services = services_of(ScenarioCluster(nodes=2), "", "")
    privileged = {name for name, service in services.items() if "cap_add" in service}
    assert privileged == {"network-0", "network-1"}
    assert services["agent-1"]["network_mode"] == "service:network-1"


def test_agents_join_and_expect_only_peers_with_their_label() -> None:
    cluster = ScenarioCluster(nodes=("a", "b", "c"), raft=True)
    services = services_of(cluster, "red$1", "blue", "red$1")
    settings = settings_of(services["agent-0"])
    assert settings["name"] == "a"
    assert settings["gossip"]["label"] == "red$1"
    assert settings["server"]["retry_join"] == ["network-2"]
    assert settings["server"]["bootstrap_expect"] == 2


def test_packet_filter_applies_faults_except_to_the_http_api() -> None:
    fault = LinkFault(hosts=("10.0.0.2", "10.0.0.3"), direction="in", blocked=True)
    rules = node_rules("10.0.0.1", {"cut": fault}).decode()
    assert rules.index("tcp dport 4646 accept") < rules.index("jump host-10-0-0-1")
    assert rules.count("drop") == 1
    assert "ip saddr { 10.0.0.2, 10.0.0.3 } drop" in rules

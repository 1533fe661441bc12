"""Generated Compose projects and packet filter rules; `tests/containers` runs them."""

from typing import Any

import msgspec

from swimnomad.base.faults import LinkFault
from swimnomad.clusters.docker.firewall import node_rules
from swimnomad.scenario.backends.compose.project import Project, compose_file, initial_nodes
from swimnomad.scenario.spec.cluster import ScenarioCluster


def services_of(cluster: ScenarioCluster) -> dict[str, Any]:
    """Return the Compose services of a cluster."""
    project = Project("p", "image", "owner", cluster)
    services: dict[str, Any] = msgspec.json.decode(compose_file(project, initial_nodes(cluster)))[
        "services"
    ]
    return services


def settings_of(service: dict[str, Any]) -> dict[str, Any]:
    """Return the agent configuration from a Compose service."""
    text = service["environment"]["AGENT"].replace("$$", "$")
    settings: dict[str, Any] = msgspec.json.decode(text)
    return settings


def test_agents_join_a_network_container_and_none_is_privileged() -> None:
    services = services_of(ScenarioCluster(nodes=2))
    assert not [name for name, service in services.items() if "cap_add" in service]
    assert services["agent-1"]["network_mode"] == "service:network-1"


def test_agents_join_and_expect_only_peers_with_their_label() -> None:
    cluster = ScenarioCluster(nodes=("a", "b", "c"), raft=True, labels={"red$1": ("a", "c")})
    services = services_of(cluster)
    settings = settings_of(services["agent-0"])
    assert settings["name"] == "a"
    assert settings["gossip"]["label"] == "red$1"
    assert settings["server"]["retry_join"] == ["network-2"]
    assert settings["server"]["bootstrap_expect"] == 2


def test_packets_are_dropped_only_at_the_receiver_and_only_between_nodes() -> None:
    addresses = {"a": ["10.0.0.1", "10.1.0.1"], "b": ["10.0.0.2"], "c": ["10.0.0.3"]}

    def drops(node, fault):
        lines = node_rules(node, addresses, {"a": {"fault": fault}}).splitlines()
        return [line.strip() for line in lines if line.endswith("drop")]

    one_way = LinkFault(hosts=("10.0.0.2",), direction="out", blocked=True)
    assert drops("a", one_way) == drops("c", one_way) == []
    assert drops("b", one_way) == ["ip saddr { 10.0.0.1, 10.1.0.1 } drop"]
    assert drops("a", LinkFault(transport="udp", direction="in", blocked=True)) == [
        "ip saddr { 10.0.0.2 } ip protocol udp drop",
        "ip saddr { 10.0.0.3 } ip protocol udp drop",
    ]

"""Generates the Compose file for a scenario's cluster.

Each node has two containers: one owns the network namespace, and the agent's container joins it.
A killed agent therefore restarts with the same address and links. The network container also
publishes the HTTP API on a loopback port that Docker picks.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from swimnomad.base.names import Value
from swimnomad.scenario.backends.compose.leftovers import OWNER_LABEL
from swimnomad.scenario.spec.agent_config import agent_settings
from swimnomad.scenario.spec.cluster import ScenarioCluster

JOIN_TARGETS_MAX = 3
JOURNAL = "/var/lib/swimnomad/journal"
_START = "printenv AGENT >agent.json && exec swimnomad agent --config agent.json"


def network_of(number: int) -> str:
    """Return the name of the service that owns a node's network, which is also its host name."""
    return f"network-{number}"


def agent_of(number: int) -> str:
    """Return the name of the service that runs a node's agent."""
    return f"agent-{number}"


class Project(Value, frozen=True):
    """The settings of a Compose project that are fixed for the lifetime of the cluster.

    `name` prefixes container and volume names, and `owner` is the value of `OWNER_LABEL`. Nodes are
    numbered from 0 in boot order. With `has_journals`, each agent writes a journal to `JOURNAL`.
    """

    name: str
    image: str
    owner: str
    cluster: ScenarioCluster
    has_journals: bool = False


def compose_file(project: Project, labels: Sequence[str]) -> bytes:
    """Return the project's Compose file, encoded as JSON (a subset of YAML).

    Args:
        project: The project to describe.
        labels: The current memberlist label of each node.
    """
    owned = {"labels": {OWNER_LABEL: project.owner}}
    services: dict[str, Any] = {}
    volumes: dict[str, Any] = {}
    for number, name in enumerate(project.cluster.node_regions):
        volumes[agent_of(number)] = {"name": f"{project.name}-{agent_of(number)}", **owned}
        common = {"image": project.image, **owned, "healthcheck": {"disable": True}}
        services[network_of(number)] = {
            **common,
            "container_name": f"{project.name}-{network_of(number)}",
            "entrypoint": ["tini", "--", "sleep", "infinity"],
            "ports": ["127.0.0.1::4646"],
        }
        settings = _agent(project, name, number, labels)
        services[agent_of(number)] = {
            **common,
            "container_name": f"{project.name}-{agent_of(number)}",
            "network_mode": f"service:{network_of(number)}",
            "entrypoint": ["tini", "--", "sh", "-c", _START],
            # Compose treats a single $ as the start of a variable.
            "environment": {"AGENT": msgspec.json.encode(settings).decode().replace("$", "$$")},
            "volumes": [f"{agent_of(number)}:/var/lib/swimnomad"],
        }
    project_file = {"services": services, "volumes": volumes, "networks": {"default": owned}}
    return msgspec.json.encode(project_file)


def _agent(project: Project, name: str, number: int, labels: Sequence[str]) -> Mapping[str, object]:
    """Return the configuration of one agent."""
    cluster = project.cluster
    settings: dict[str, Any] = dict(agent_settings(cluster))
    others = [one for one, label in enumerate(labels) if label == labels[number] and one != number]
    server = {
        "enabled": True,
        "retry_join": [network_of(other) for other in others[:JOIN_TARGETS_MAX]],
        "retry_interval": "1s",
        **settings.get("server", {}),
    }
    if cluster.raft:
        server["bootstrap_expect"] = len(others) + 1
    return {
        **settings,
        "name": name,
        "bind_addr": "0.0.0.0",
        "data_dir": "/var/lib/swimnomad/data",
        "server": server,
        "gossip": {
            **settings["gossip"],
            "profile": cluster.profile,
            "label": labels[number],
            "allow_faults": True,
            "journal": JOURNAL if project.has_journals else "",
        },
    }

"""Generates the Compose file for a scenario's cluster.

Each node has two containers: one owns the network namespace, and the agent's container joins it.
A killed agent therefore restarts with the same address and links. The network container also
publishes the HTTP API on a loopback port that Docker picks.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

from swimnomad.base.values import Value
from swimnomad.scenario.backends.compose.leftovers import OWNER_LABEL
from swimnomad.scenario.spec.agent_config import agent_settings, policy_keys
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings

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


class ComposeNode(Value, frozen=True):
    """The settings of a node that can change. `network` and `seeds` are numbers of networks."""

    name: str
    network: int
    label: str = ""
    seeds: tuple[int, ...] = ()
    gossip: Mapping[str, object] = frozendict()
    """Its `policy_keys`."""


def new_node(name: str, network: int, settings: NodeSettings) -> ComposeNode:
    """Return a node that has no seeds yet."""
    return ComposeNode(name, network, settings.label, gossip=policy_keys(settings))


def initial_nodes(cluster: ScenarioCluster) -> list[ComposeNode]:
    """Return the nodes that a cluster starts with."""
    names = enumerate(cluster.node_regions)
    nodes = [new_node(name, number, cluster.node_settings(name)) for number, name in names]
    return [with_seeds(node, nodes) for node in nodes]


def with_seeds(node: ComposeNode, candidates: Iterable[ComposeNode]) -> ComposeNode:
    """Return a node that joins the first of the candidates with its label."""
    seeds = [one.network for one in candidates if one.label == node.label and one.name != node.name]
    return msgspec.structs.replace(node, seeds=tuple(seeds[:JOIN_TARGETS_MAX]))


def compose_file(project: Project, nodes: Sequence[ComposeNode]) -> bytes:
    """Return the project's Compose file, encoded as JSON (a subset of YAML)."""
    owned = {"labels": {OWNER_LABEL: project.owner}}
    services: dict[str, Any] = {}
    volumes: dict[str, Any] = {}
    common = {"image": project.image, **owned, "healthcheck": {"disable": True}}
    # The former network of a node that has moved stays, so that its address is not reused.
    for number in range(max(node.network for node in nodes) + 1):
        services[network_of(number)] = {
            **common,
            "container_name": f"{project.name}-{network_of(number)}",
            "entrypoint": ["tini", "--", "sleep", "infinity"],
            "ports": ["127.0.0.1::4646"],
        }
    for number, node in enumerate(nodes):
        volumes[agent_of(number)] = {"name": f"{project.name}-{agent_of(number)}", **owned}
        settings = _agent(project, node)
        services[agent_of(number)] = {
            **common,
            "container_name": f"{project.name}-{agent_of(number)}",
            "network_mode": f"service:{network_of(node.network)}",
            "entrypoint": ["tini", "--", "sh", "-c", _START],
            # Compose treats a single $ as the start of a variable.
            "environment": {"AGENT": msgspec.json.encode(settings).decode().replace("$", "$$")},
            "volumes": [f"{agent_of(number)}:/var/lib/swimnomad"],
        }
    project_file = {"services": services, "volumes": volumes, "networks": {"default": owned}}
    return msgspec.json.encode(project_file)


def _agent(project: Project, node: ComposeNode) -> Mapping[str, object]:
    """Return the configuration of one agent."""
    cluster = project.cluster
    settings: dict[str, Any] = dict(agent_settings(cluster))
    server = {
        "enabled": True,
        "retry_join": list(map(network_of, node.seeds)),
        "retry_interval": "1s",
        **settings.get("server", {}),
    }
    if cluster.raft:
        server["bootstrap_expect"] = cluster.expected_servers(node.name)
    return {
        **settings,
        "name": node.name,
        "bind_addr": "0.0.0.0",
        "data_dir": "/var/lib/swimnomad/data",
        "server": server,
        "gossip": {
            **settings["gossip"],
            **node.gossip,
            "profile": cluster.profile,
            "label": node.label,
            "allow_faults": True,
            "journal": JOURNAL if project.has_journals else "",
        },
    }

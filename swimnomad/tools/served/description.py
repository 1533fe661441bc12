"""What a local cluster consists of: the `cluster` and `network` of a scenario, without steps."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml
from msgspec.structs import replace

from swimnomad.base.yaml_nodes import compose
from swimnomad.errors import UsageError
from swimnomad.products.program import OWN_AGENT
from swimnomad.protocol.raft.config import SERVERS_MAX
from swimnomad.scenario.files.capacity import RESERVE_BYTES, estimate, free_bytes
from swimnomad.scenario.files.loader import load_tree, read_tree
from swimnomad.scenario.files.reading import Reader
from swimnomad.scenario.files.validate import problems
from swimnomad.scenario.spec.cluster import NetworkSpec, ScenarioCluster, size_of
from swimnomad.scenario.spec.quantities import Nodes
from swimnomad.scenario.steps.base.kinds import Scenario

CLIENT_BYTES = 60_000
"""The memory of a simulated client, with its records on five servers."""


def bare_scenario(cluster: ScenarioCluster, network: NetworkSpec | None = None) -> Scenario:
    """Return a scenario without steps, whose cluster is ready when it starts."""
    cluster = replace(cluster, start="ready")
    return Scenario("cluster", "", cluster, network or NetworkSpec(), steps=(), expect=())


def describe(path: Path | None, fields: Mapping[str, Any]) -> Scenario:
    """Return the cluster of a file or else the default one, with `fields` replacing its own.

    Nomad's servers elect a leader, unless there are too many or the file says otherwise.

    Raises:
        UsageError: If the file is invalid.
    """
    cluster, network, has_raft_key = ScenarioCluster(), NetworkSpec(), False
    if path is not None:
        root = read_tree(path)
        written = _load(root, path)
        cluster, network = written.cluster, written.network
        has_raft_key = any(key.value == "raft" for key, _ in _cluster_pairs(root))
    if "nodes" in fields and (cluster.regions or cluster.zones):
        raise UsageError(f"--nodes cannot be combined with the regions or zones of {path}")
    if fields.get("product", cluster.product) != cluster.product:
        cluster = cluster.with_product(fields["product"])
    overrides = {**cluster.overrides, **fields.get("overrides", {})}
    cluster = replace(cluster, **{**fields, "overrides": overrides})
    if (
        not has_raft_key
        and cluster.definition.has_nomad_core
        and max(cluster.sizes.values()) <= SERVERS_MAX
    ):
        cluster = replace(cluster, raft=True)
    return bare_scenario(cluster if cluster.raft else replace(cluster, raft_protocol=None), network)


def parse_description(text: str) -> Scenario:
    """Return the description that `to_yaml` has written."""
    return _load(compose(text.encode(), "cluster"), Path("cluster"))


def _load(root: yaml.MappingNode, path: Path) -> Scenario:
    """Load a file without its steps. Its `clients` are Nomad's, even if it names no product."""
    root.value = [pair for pair in root.value if pair[0].value not in ("steps", "expect")]
    pairs, clients = _cluster_pairs(root), 0
    for key, value in list(pairs):
        if key.value == "clients":
            pairs.remove((key, value))
            clients = Reader(str(path)).read(value, Nodes, "cluster.clients")
    scenario = load_tree(root, path, None)
    return replace(scenario, cluster=replace(scenario.cluster, clients=clients))


def _cluster_pairs(root: yaml.MappingNode) -> list[tuple[yaml.Node, yaml.Node]]:
    section = next((value for key, value in root.value if key.value == "cluster"), None)
    return section.value if isinstance(section, yaml.MappingNode) else []


def check_description(scenario: Scenario, on: str) -> None:
    """Raise `UsageError` if a backend or this machine cannot run a cluster."""
    cluster = scenario.cluster
    if cluster.app or cluster.kind or cluster.main_program != OWN_AGENT:
        raise UsageError("a local cluster runs only swimnomad's agents; use `swimnomad run`")
    if cluster.clients and len(cluster.regions) > 1:
        raise UsageError("clients: expected a single region")
    if cluster.has_clients:
        raise UsageError("servers: a local cluster cannot mix servers with nodes that only gossip")
    if on == "sim":
        _check_memory(scenario)
    elif not cluster.definition.has_nomad_core:
        raise UsageError(f"the product {cluster.product} requires --on sim")
    elif scenario.network != NetworkSpec():
        raise UsageError("network requires --on sim; on real agents, use `swimnomad faults set`")
    for problem in problems(scenario, on):
        # A scenario allows fewer real agents, because it has to watch them all.
        is_size = on == "live" and problem.key in ("cluster", "cluster.nodes", "cluster.regions")
        if problem.key.startswith(("cluster", "network")) and not is_size:
            raise UsageError(f"{problem.key.removeprefix('cluster.')}: {problem.text}")


def _check_memory(scenario: Scenario) -> None:
    members, clients = sum(scenario.cluster.sizes.values()), size_of(scenario.cluster.clients)
    needed = estimate(scenario).memory_bytes + clients * CLIENT_BYTES
    if needed > (free := free_bytes() - RESERVE_BYTES):
        raise UsageError(
            f"{members + clients:,} nodes need about {needed / 1e6:,.0f} MB of memory, "
            f"but only {max(free, 0) / 1e6:,.0f} MB are free; use fewer nodes"
        )


def with_short_names(cluster: ScenarioCluster) -> ScenarioCluster:
    """Return the cluster with the servers s1, s2, … and the clients c1, c2, …."""
    return replace(
        cluster,
        nodes=tuple(f"s{number + 1}" for number in range(size_of(cluster.nodes))),
        clients=tuple(f"c{number + 1}" for number in range(size_of(cluster.clients))) or 0,
    )

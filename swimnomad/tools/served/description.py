"""What a local cluster consists of: the `cluster` and `network` of a scenario, without steps.

The scenario loader reads it, as for `run`. This module only applies flags, and adds the rules of a
local cluster.
"""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from swimnomad.base.names import OUTSIDE
from swimnomad.base.yaml_nodes import compose
from swimnomad.errors import UsageError
from swimnomad.live.cluster.spec import OWN_FILES
from swimnomad.products.program import OWN_AGENT
from swimnomad.protocol.raft.config import SERVERS_MAX
from swimnomad.scenario.backends.sim.limits import estimate
from swimnomad.scenario.files.aliases import with_role_names
from swimnomad.scenario.files.capacity import RESERVE_BYTES, free_bytes
from swimnomad.scenario.files.loader import load_nodes, read_tree
from swimnomad.scenario.files.reading import Reader
from swimnomad.scenario.files.validate import problems
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.placement import size_of
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import NODES_MAX
from swimnomad.scenario.spec.validate_cluster import size_problems
from swimnomad.scenario.spec.validate_names import (
    FILE_NAME_BYTES_MAX,
    duplicate_problems,
    keyed_names,
)
from swimnomad.scenario.steps.base.scenario import Scenario

CLIENT_BYTES = 60_000
"""The memory of a simulated client, with its records on five servers."""


def bare_scenario(cluster: ScenarioCluster, network: NetworkSpec | None = None) -> Scenario:
    """Return a scenario without steps, whose cluster is ready when it starts."""
    cluster = replace(cluster, start="ready")
    return Scenario("cluster", "", cluster, network or NetworkSpec(), steps=(), expect=())


def describe(path: Path | None, fields: Mapping[str, Any], on: str) -> Scenario:
    """Return the cluster of a file or else the default one, with `fields` replacing its own.

    Raises:
        UsageError: If the file is invalid, or the backend cannot run its cluster.
    """
    if path is None:
        return bare_scenario(_with_fields(ScenarioCluster(), fields, may_add_raft=True))
    root = read_tree(path)
    root.value = [pair for pair in root.value if pair[0].value not in ("steps", "expect")]
    reader = Reader(str(path), path.parent, has_nomad_clients=True)
    written = load_nodes(root, reader, path.stem)
    if "nodes" in fields and (written.cluster.regions or written.cluster.zones):
        raise UsageError(f"--nodes cannot be combined with the regions or zones of {path}")
    cluster = _with_fields(written.cluster, fields, may_add_raft="cluster.raft" not in reader.lines)
    scenario = with_role_names(bare_scenario(cluster, written.network))
    reader.report(_problems(scenario, on))
    return scenario


def _with_fields(
    cluster: ScenarioCluster, fields: Mapping[str, Any], *, may_add_raft: bool
) -> ScenarioCluster:
    """Replace some fields. Nomad's servers then elect a leader, unless there are too many."""
    if fields.get("product", cluster.product) != cluster.product:
        cluster = cluster.with_product(fields["product"])
    overrides = {**cluster.overrides, **fields.get("overrides", {})}
    cluster = replace(cluster, **{**fields, "overrides": overrides})
    can_elect = cluster.definition.has_nomad_core and max(cluster.sizes.values()) <= SERVERS_MAX
    if may_add_raft and can_elect:
        return replace(cluster, raft=True)
    if cluster.raft_protocol == "3" and not cluster.raft:  # A cluster that only gossips ignores it.
        return replace(cluster, raft_protocol=None)
    return cluster


def parse_description(text: str) -> Scenario:
    """Return the description that `to_yaml` has written."""
    reader = Reader("cluster", has_nomad_clients=True)
    return load_nodes(compose(text.encode(), "cluster"), reader, "cluster")


def check_description(scenario: Scenario, on: str) -> None:
    """Raise `UsageError` if a backend or this machine cannot run a cluster that is in no file."""
    for problem in _problems(scenario, on):
        raise UsageError(f"{problem.key.removeprefix('cluster.')}: {problem.text}")


def _problems(scenario: Scenario, on: str) -> Problems:
    """Yield what only a local cluster cannot do, or else the errors that a run would have."""
    if wrong_size := list(size_problems(scenario.cluster, on)):
        hint = "; for more, add --on sim" if 0 < scenario.cluster.size <= NODES_MAX else ""
        yield from (replace(one, text=one.text + hint) for one in wrong_size)
    elif duplicates := list(duplicate_problems(scenario.cluster)):
        yield from duplicates
    elif refusal := _refusal(scenario, on):
        yield refusal
    else:
        yield from (
            one
            for one in problems(scenario, on)
            if capabilities(on).is_simulated or not one.is_about_runs
        )
        yield from _name_problems(scenario.cluster, on)


def _refusal(scenario: Scenario, on: str) -> Problem | None:
    cluster = scenario.cluster
    if cluster.runs_function or cluster.kind or cluster.main_program != OWN_AGENT:
        text = "a local cluster runs only swimnomad's agents; use `swimnomad run`"
        return Problem("cluster", text)
    if cluster.clients and not cluster.definition.has_nomad_core:
        text = f"a local cluster has only Nomad's clients; with {cluster.product}, use only nodes"
        return Problem("cluster.clients", text)
    if cluster.has_clients:
        text = "a local cluster cannot mix servers with nodes that only gossip"
        return Problem("cluster.servers", text)
    if capabilities(on).is_simulated:
        return _memory_refusal(scenario)
    if cluster.policies:
        return Problem("cluster.policy", "requires --on sim; or use `swimnomad run --on live`")
    if not cluster.definition.has_nomad_core:
        return Problem("cluster.product", f"{cluster.product} requires --on sim")
    if scenario.network != NetworkSpec():
        return Problem("network", "requires --on sim; on real agents, use `swimnomad faults set`")
    return None


def _memory_refusal(scenario: Scenario) -> Problem | None:
    needed = estimate(scenario).memory_bytes + size_of(scenario.cluster.clients) * CLIENT_BYTES
    if needed <= (free := free_bytes() - RESERVE_BYTES):
        return None
    return Problem(
        "cluster",
        f"{scenario.cluster.size:,} nodes need about {needed / 1e6:,.0f} MB of memory, "
        f"but only {max(free, 0) / 1e6:,.0f} MB are free; use fewer nodes",
    )


def _name_problems(cluster: ScenarioCluster, on: str) -> Problems:
    """Require names that suit the directory of a real agent, or the log of a simulated node."""
    most = FILE_NAME_BYTES_MAX - len(".log" if capabilities(on).is_simulated else "")
    reserved = (OUTSIDE,) if capabilities(on).is_simulated else ("", ".", "..", *OWN_FILES)
    for key, name in keyed_names(cluster):
        if name in reserved:
            yield Problem(key, f"the name {name!r} is reserved in a local cluster")
        elif re.search(r"[/\0\ud800-\udfff]", name):
            yield Problem(key, f"expected a name that a directory can have, got {name!r}")
        elif (size := len(name.encode())) > most:
            yield Problem(key, f"expected a name of at most {most} bytes, got {size}")


def with_short_names(cluster: ScenarioCluster) -> ScenarioCluster:
    """Return the cluster with the servers s1, s2, … and the clients c1, c2, …."""
    return replace(
        cluster,
        nodes=tuple(f"s{number + 1}" for number in range(size_of(cluster.nodes))),
        clients=tuple(f"c{number + 1}" for number in range(size_of(cluster.clients))) or 0,
    )

"""Lets `s3` stand for the third server and `c1` for the first client, as in the Compose cluster."""

from __future__ import annotations

import re

from swimnomad.scenario.files.attaching import renamed, targets_in
from swimnomad.scenario.runtime.kinds import NodeStep, Scenario
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.validate_cluster import size_problems
from swimnomad.scenario.steps.boots import StartStep
from swimnomad.scenario.steps.loops import all_steps

_NAME_OR_GLOB = re.compile(r"[sc][\d*?\[]")
_GENERATED = re.compile(r".+-\d+")


def role_names(scenario: Scenario) -> dict[str, str]:
    """Return the node that each name stands for, including its own name.

    Only numbered nodes, such as `node-3`, get a second name. If the scenario has an `s2` of its
    own, no node becomes `s3`: a step must not hit another node because the real `s3` is missing.
    """
    cluster = scenario.cluster
    started: list[str] = []
    acted_on: set[str] = set()
    for step in all_steps(scenario.steps):
        if isinstance(step.args, StartStep):  # After `kill: s3`, `start: s3` is not a new node.
            started += [name for name in step.args.target if name not in acted_on]
        elif isinstance(step.args, NodeStep):
            acted_on.update(step.args.target)
    names = {name: name for name in (*cluster.all_places, *started)}
    taken = [*names, *cluster.zones, *cluster.regions, *scenario.network.sites]
    for prefix, nodes in _by_role(cluster).items():
        is_taken = any(re.fullmatch(rf"{prefix}\d+", name) for name in taken)
        if not is_taken and all(map(_GENERATED.fullmatch, nodes)):
            names |= {f"{prefix}{number}": name for number, name in enumerate(nodes, 1)}
    return names


def uses_role_names(scenario: Scenario) -> bool:
    """Return whether a target looks like `s3` or `c*`."""
    targets = targets_in((scenario.steps, scenario.expect, scenario.network))
    return any(map(_NAME_OR_GLOB.match, targets))


def with_role_names(scenario: Scenario) -> Scenario:
    """Return the scenario with the real name for each such target."""
    # Listing the nodes takes seconds on the model, and must not be tried beyond its limit.
    if not uses_role_names(scenario) or any(size_problems(scenario.cluster, "model")):
        return scenario
    return renamed(scenario, role_names(scenario))


def _by_role(cluster: ScenarioCluster) -> dict[str, list[str]]:
    """Return the servers and the clients. Without Raft, all nodes count as servers."""
    servers = dict.fromkeys(cluster.server_names or cluster.node_places)
    return {"s": list(servers), "c": [name for name in cluster.all_places if name not in servers]}

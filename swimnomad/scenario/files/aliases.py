"""Replaces the targets that stand for others.

`s3` is the third server and `c1` the first client, as in the Compose cluster.
"""

import re
from collections.abc import Collection, Mapping
from typing import Any

from msgspec.structs import replace

from swimnomad.base.node_names import is_numbered, real_name, short_names
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.target_fields import targets_in, with_targets
from swimnomad.scenario.spec.targets import is_glob, is_late, matching
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import all_steps
from swimnomad.scenario.steps.boots import StartStep

_NAME_OR_GLOB = re.compile(r"[sc][\d*?\[]")


def with_real_names(scenario: Scenario) -> Scenario:
    """Return a scenario in which `node-1` and so on stand for nodes that it has not named."""
    names = list(scenario.cluster.node_places)
    aliases = {f"node-{number}": name for number, name in enumerate(names, 1)}
    aliases |= {name: name for name in (*names, *scenario.cluster.client_places)}
    return renamed(scenario, aliases)


def role_names(scenario: Scenario, used: Collection[str] = ()) -> dict[str, str]:
    """Return the node that each name stands for, including its own name; see `short_names`.

    A name keeps its node once a step or, with `used`, a script has used it. Until then, `start: s2`
    takes the name for a new node, and the other unused names of that form stand for no node.
    """
    cluster, known = scenario.cluster, set(used)
    names = {name: name for name in cluster.all_places}
    taken = [*names, *cluster.zones, *cluster.regions, *scenario.network.sites]
    short = {key: short_names(key, nodes, taken) for key, nodes in _by_role(cluster).items()}
    for step in all_steps(scenario.steps):
        if not isinstance(args := step.args, StartStep):
            known.update(() if args.RUNS_STEPS else targets_in(step))
            continue
        for name in args.target:
            if name in (aliases := short.get(name[:1], {})):
                if name in known:
                    continue
                names |= {alias: aliases[alias] for alias in aliases if alias in known}
                aliases.clear()
            prefix = "s" if args.server or not cluster.raft or cluster.is_server(name) else "c"
            if (aliases := short[prefix]) and is_numbered(name) and name not in names:
                aliases[f"{prefix}{len(aliases) + 1}"] = name
            names[name] = name
    return {alias: node for one in short.values() for alias, node in one.items()} | names


def uses_role_names(scenario: Scenario) -> bool:
    """Return whether a target looks like `s3` or `c*`."""
    targets = targets_in((scenario.steps, scenario.expect, scenario.network))
    return any(map(_NAME_OR_GLOB.match, targets))


def with_role_names(scenario: Scenario) -> Scenario:
    """Return the scenario with the real name for each such target."""
    # Listing the nodes takes seconds on the model, and must not be tried beyond its limit.
    if not uses_role_names(scenario) or not scenario.cluster.can_be_listed:
        return scenario
    return renamed(scenario, role_names(scenario))


def _by_role(cluster: ScenarioCluster) -> dict[str, list[str]]:
    """Return the servers and the clients. Without Raft, all nodes count as servers."""
    servers = dict.fromkeys(cluster.server_names or cluster.node_places)
    return {"s": list(servers), "c": [name for name in cluster.all_places if name not in servers]}


def renamed(scenario: Scenario, aliases: Mapping[str, str]) -> Scenario:
    """Return a scenario with the real name for each alias among its targets."""
    parts = ("steps", "expect", "network")
    return replace(
        scenario, **{name: with_aliases(getattr(scenario, name), aliases) for name in parts}
    )


def with_aliases(value: Any, aliases: Mapping[str, str]) -> Any:  # noqa: ANN401 - any part of a scenario
    """Return a part of a scenario with the real name for each alias among its targets."""
    return with_targets(
        value, lambda target: _real_names(target, aliases), lambda one: real_name(one, aliases)
    )


def _real_names(target: str, aliases: Mapping[str, str]) -> list[str]:
    if is_glob(target):
        aliases = {alias: name for alias, name in aliases.items() if not is_late(alias)}
        if matching(target, aliases.values()):
            return [target]
    return [aliases[alias] for alias in matching(target, aliases)] or [real_name(target, aliases)]

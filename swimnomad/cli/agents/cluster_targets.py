"""Resolves the NAME arguments of the `swimnomad cluster` commands."""

from __future__ import annotations

import random
from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

import click

from swimnomad.base.prose import abbreviated, natural_order
from swimnomad.base.suggestions import did_you_mean
from swimnomad.errors import ClusterRefusal

if TYPE_CHECKING:
    from swimnomad.clusters.cluster import RunningCluster


def select_nodes(cluster: RunningCluster, names: Sequence[str], **refusals: str) -> list[str]:
    """Return the named nodes, with the leader of each region for `leader`.

    Globs and random picks select among the nodes that are in none of the conditions in `refusals`.

    Raises:
        click.UsageError: The cluster has no such node.
        ClusterRefusal: There is no leader, or a node is in one of the conditions in `refusals`.
    """
    from swimnomad.scenario.spec.targets import is_glob, is_random

    async def find_leaders() -> list[str]:
        await cluster.survey.examine()
        if not cluster.selected and cluster.has_several_datacenters:
            cluster.selected = cluster.largest_pool
        leaders, members = await cluster.survey.leaders(), cluster.roster.members
        return [name for name in leaders if cluster.selected in ("", members[name].pool)]

    leaders = cluster.run(find_leaders) if "leader" in names else []
    if "leader" in names and not leaders:
        raise ClusterRefusal(
            cluster.survey.raft_problem
            or f"{cluster.selected or cluster.place.title} has no leader"
        )
    resolved: list[str] = []
    for name in names:
        if name not in cluster.roster.nodes and (is_glob(name) or is_random(name)):
            resolved += _expand(cluster, name, set(resolved), refusals)
        else:
            resolved += leaders if name == "leader" else [name]
    chosen = known_names(resolved, cluster.roster.nodes)
    nodes = [cluster.roster.nodes[name] for name in chosen]
    for node in nodes:
        if cluster.selected not in ("", node.pool):
            raise ClusterRefusal(f"{node.name} is not in {cluster.selected}")
    if refused := [node for node in nodes if node.condition in refusals]:
        problems = (f"{node.name} is {refusals[node.condition]}" for node in refused)
        raise ClusterRefusal(", ".join(problems))
    return chosen


def _expand(
    cluster: RunningCluster, target: str, taken: Collection[str], excluded: Collection[str]
) -> list[str]:
    """Resolve a glob or a random pick among the nodes whose condition is not `excluded`."""
    from swimnomad.scenario.spec.targets import NodePlaces, resolve

    nodes = cluster.roster.nodes
    servers = (name for name, node in nodes.items() if node.is_server)
    places = NodePlaces({name: node.pool for name, node in nodes.items()}, servers)
    eligible = [
        name
        for name, node in nodes.items()
        if name not in taken
        and node.condition not in excluded
        and cluster.selected in ("", node.pool)
    ]
    return sorted(
        resolve([target], list(nodes), eligible, random.Random(), places), key=natural_order
    )


def known_names(names: Sequence[str], known: Collection[str]) -> list[str]:
    """Return names without duplicates, or raise a usage error. `s3.global` means `s3`."""
    chosen = list(dict.fromkeys(name.removesuffix(".global") for name in names))
    for name in chosen:
        if name not in known:
            hint = did_you_mean(name, known) or f"; agents: {abbreviated(list(known), 20)}"
            raise click.UsageError(f"unknown agent {name!r}{hint}")
    return chosen


def partition_sides(cluster: RunningCluster, names: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the named nodes and all others. The outside members are together on one side."""
    from swimnomad.base.names import OUTSIDE

    outside = cluster.place.outside()
    members = outside.members if outside else ()
    aliases = {OUTSIDE, *(member.name for member in members)} if outside else set()
    named = aliases.intersection(names)
    live = {member.name for member in members if "alive" in member.seen}
    if named and OUTSIDE not in named and live - named:
        raise ClusterRefusal(
            f"outside members reach each other directly; use `{OUTSIDE}` to partition them all"
        )
    side = select_nodes(cluster, [name for name in names if name not in named])
    others = [name for name in cluster.roster.nodes if name not in side]
    if cluster.selected and cluster.has_several_datacenters:
        others = [name for name in others if cluster.roster.nodes[name].pool == cluster.selected]
    if named:
        side.append(OUTSIDE)
    elif outside:
        others.append(OUTSIDE)
    if not others:
        raise click.UsageError("there is no agent on the other side")
    return side, others

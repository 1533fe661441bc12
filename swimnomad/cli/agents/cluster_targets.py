"""Resolves the NAME arguments of the `swimnomad cluster` commands."""

import random
from collections.abc import Collection, Sequence
from functools import cache, partial

import click

from swimnomad.base.node_names import NodeResolver, RaftRoles, running_names
from swimnomad.base.prose import natural_order
from swimnomad.errors import ClusterRefusal
lazy from swimnomad.base.names import OUTSIDE
lazy from swimnomad.clusters.cluster import RunningCluster
lazy from swimnomad.scenario.spec.targets import NodePlaces, is_glob, is_random, resolve


def select_nodes(cluster: RunningCluster, names: Sequence[str], **refusals: str) -> list[str]:
    """Return the named nodes, with one of each region for `leader` and `follower`.

    Globs and random picks select among the nodes that are in none of the conditions in `refusals`.

    Raises:
        UsageError: The cluster has no such node.
        ClusterRefusal: There is no leader, or a node is in one of the conditions in `refusals`.
    """
    resolver = resolver_of(cluster)
    resolved: list[str] = []
    for name in names:
        if name not in cluster.roster.nodes and (is_glob(name) or is_random(name)):
            resolved += _expand(cluster, name, set(resolved), refusals)
        else:
            resolved += resolver.nodes(name, resolved)
    chosen = list(dict.fromkeys(resolved))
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


def resolver_of(cluster: RunningCluster) -> NodeResolver:
    """Return the resolver for the nodes of a cluster. It asks them only for a role."""
    nodes = cluster.roster.nodes
    clients = [name for name in nodes if nodes[name].is_client]
    servers = {name for name in nodes if nodes[name].is_server}
    names = running_names(list(cluster.roster.members), clients, servers)
    return NodeResolver(names, cache(lambda: cluster.run(partial(_read_roles, cluster))))


async def _read_roles(cluster: RunningCluster) -> dict[str, RaftRoles]:
    await cluster.survey.examine()
    if not cluster.selected and cluster.has_several_datacenters:
        cluster.selected = cluster.largest_pool
    members, roles = cluster.roster.members, {}
    servers = [node for node in members.values() if node.is_server and node.condition == "running"]
    for leader in await cluster.survey.leaders():
        if cluster.selected in ("", pool := members[leader].pool):
            others = [node.name for node in servers if node.pool == pool and node.name != leader]
            roles[pool] = RaftRoles(leader, others)
    if not roles:
        where = cluster.selected or cluster.place.title
        raise ClusterRefusal(cluster.survey.raft_problem or f"{where} has no leader")
    return roles


def partition_sides(cluster: RunningCluster, names: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the named nodes and all others. The outside members are together on one side."""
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

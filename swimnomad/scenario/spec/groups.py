"""Assigns the nodes of a cluster to its named groups, and validates those."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from itertools import chain, islice, zip_longest
from typing import NamedTuple

from swimnomad.base.suggestions import choices
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import NodeGroup, ScenarioCluster, places_by_node
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Nodes, Selection
from swimnomad.scenario.spec.targets import CLIENTS, NAME_ALLOWED, SERVERS, is_name, matching
from swimnomad.scenario.spec.validate_cluster import cpu_problems, node_setting_problems

_PERCENTAGE = re.compile(r"(\d{1,3}(?:\.\d{1,6})?)\s*%")


class Assignment(NamedTuple):
    """The group of each node that is in one, and the error of each group that lacks its nodes."""

    groups: dict[str, str]
    errors: dict[str, str]


def assignment_of(cluster: ScenarioCluster) -> Assignment:
    """Return the initial nodes of the groups. They do not depend on the random seed."""
    wanted = tuple((name, group.nodes, group.zones) for name, group in cluster.groups.items())
    return _assign(tuple((cluster.zones or cluster.by_region).items()), wanted)


@lru_cache(maxsize=2)
def _assign(
    sizes: tuple[tuple[str, Nodes], ...], wanted: tuple[tuple[str, Selection, tuple[str, ...]], ...]
) -> Assignment:
    found, all_places = Assignment({}, {}), places_by_node(sizes)
    for group, nodes, zones in wanted:
        places = {name: zone for name, zone in all_places.items() if not zones or zone in zones}
        count = _count(nodes, len(places))
        if count is None:
            assert not isinstance(nodes, int)
            names = [name for target in nodes for name in matching(target, places, places)]
        else:
            names = list(islice(_last_of_each_zone(places, found.groups), max(count, 0)))
        if taken := next((name for name in names if name in found.groups), ""):
            text = f"{taken} is already in the group {found.groups[taken]}; a node can be in one"
            found.errors[group] = text
        elif count is not None and not 0 < count == len(names):
            free = sum(name not in found.groups for name in places)
            found.errors[group] = (
                f"expected 1 to {free:,} nodes, got {count:,}; a group is a part of the "
                "cluster's nodes, and a node can be in one group"
            )
        elif not names:
            found.errors[group] = "matches no node; expected a number, a percentage or names"
        found.groups.update(dict.fromkeys(names, group))
    return found


def _count(nodes: Selection, available: int) -> int | None:
    """Return the size of a group that is given as a number or a percentage; None for targets."""
    if isinstance(nodes, int):
        return nodes
    if len(nodes) == 1 and (match := _PERCENTAGE.fullmatch(nodes[0])):
        percent = float(match[1])
        return max(int(available * percent / 100 + 0.5), 1) if percent else 0
    return None


def _last_of_each_zone(places: Mapping[str, str], taken: Mapping[str, str]) -> Iterator[str]:
    """Yield the free nodes of the zones in turn, from the end. Servers and seeds come first."""
    by_zone: dict[str, list[str]] = {}
    for name, zone in places.items():
        if name not in taken:
            by_zone.setdefault(zone, []).append(name)
    return filter(None, chain.from_iterable(zip_longest(*map(reversed, by_zone.values()))))


def group_problems(cluster: ScenarioCluster, on: str) -> Problems:
    """Yield the errors in `cluster.groups`."""
    places, zones = cluster.all_places, cluster.zones or cluster.regions
    for name, group in cluster.groups.items():
        key = f"cluster.groups.{name}"
        if not is_name(name):
            yield Problem(key, f"expected {NAME_ALLOWED}, got {name!r}")
        elif name in places or name in places.values() or name in (SERVERS, CLIENTS, "each"):
            yield Problem(key, f"{name!r} is already a target; give the group another name")
        if unknown := [zone for zone in group.zones if zone not in zones]:
            known = choices(unknown[0], zones, "(the cluster has no zones)")
            yield Problem(f"{key}.zones", f"unknown zone {unknown[0]!r}; expected one of {known}")
        elif error := assignment_of(cluster).errors.get(name):
            yield Problem(f"{key}.nodes", error)
        yield from _configuration_problems(cluster, group, key, on)


def _configuration_problems(
    cluster: ScenarioCluster, group: NodeGroup, key: str, on: str
) -> Problems:
    for name, is_set in (("tags", group.tags), ("cpu", group.cpu is not None)):
        if is_set and not capabilities(on).is_simulated:
            yield Problem(f"{key}.{name}", f"not supported on {on}; it works on sim and model")
        elif is_set and cluster.runs_own_code:
            yield Problem(f"{key}.{name}", "not supported with your own code")
    if group.tags and not cluster.definition.serf:
        yield Problem(f"{key}.tags", f"{cluster.definition.title} has no Serf, and so no tags")
    if group.cpu is not None:
        yield from cpu_problems(group.cpu, f"{key}.cpu")
    if "advertise_addr" in group.overrides:
        text = "belongs to a single node; set it in the `overrides` of a step"
        yield Problem(f"{key}.overrides.advertise_addr", text)
    yield from node_setting_problems(cluster, group.overrides, f"{key}.overrides", on)

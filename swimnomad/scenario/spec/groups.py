"""Assigns the nodes of a cluster to its named groups."""

import re
from collections.abc import Iterator, Mapping
from itertools import chain, islice, zip_longest
from typing import NamedTuple

from swimnomad.scenario.spec.quantities import Selection
from swimnomad.scenario.spec.targets import matching

Wanted = tuple[tuple[str, Selection, tuple[str, ...]], ...]
"""The name, the nodes and the zones of each group."""
_PERCENTAGE = re.compile(r"(\d{1,3}(?:\.\d{1,6})?)\s*%")


class Assignment(NamedTuple):
    """The group of each node that is in one, and the error of each group that lacks its nodes."""

    groups: dict[str, str]
    errors: dict[str, str]


def assign(all_places: Mapping[str, str], wanted: Wanted) -> Assignment:
    """Return the initial nodes of the groups. They do not depend on the random seed."""
    found = Assignment({}, {})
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

"""Names the initial nodes, and selects among them. Large clusters need the results cached."""

from collections import Counter
from functools import lru_cache

from swimnomad.scenario.spec.quantities import Nodes, Selection
from swimnomad.scenario.spec.targets import matching
from swimnomad.sim.cluster import node_names
lazy from swimnomad.scenario.spec.groups import Assignment, Wanted, assign


def size_of(nodes: Nodes) -> int:
    """Return the number of nodes, given as a count or as names."""
    return nodes if isinstance(nodes, int) else len(nodes)


@lru_cache(maxsize=2)  # a million names take half a second, and are asked for several times
def places_of(groups: tuple[tuple[str, Nodes], ...]) -> dict[str, str]:
    """Return the place of each node, given the nodes of each zone or region. Do not change it."""
    numbered = node_names({region: its if isinstance(its, int) else 0 for region, its in groups})
    if all(isinstance(nodes, int) for _, nodes in groups):
        return numbered
    found: dict[str, str] = {}
    for region, nodes in groups:
        names = [name for name, its in numbered.items() if its == region]
        found.update(dict.fromkeys(names if isinstance(nodes, int) else nodes, region))
    return found


@lru_cache(maxsize=2)
def selected_in_order(
    groups: tuple[tuple[str, Nodes], ...], selection: Selection, are_zones: bool
) -> tuple[str, ...]:
    """Return the nodes of a selection, in boot order.

    A number selects that many in each region, or that many in all, spread over the zones.
    """
    places = places_of(groups)
    if not isinstance(selection, int):
        chosen = {name for one in selection or ("*",) for name in matching(one, places, places)}
        return tuple(name for name in places if name in chosen)
    ranks: dict[str, int] = {}
    counts: Counter[str] = Counter()
    for name, place in places.items():
        ranks[name] = counts[place]
        counts[place] += 1
    if are_zones:  # The first node of each zone, then the second, and so on.
        chosen = set(sorted(places, key=ranks.__getitem__)[:selection])
        return tuple(name for name in places if name in chosen)
    return tuple(name for name in places if ranks[name] < selection)


@lru_cache(maxsize=4)
def selected(
    groups: tuple[tuple[str, Nodes], ...], selection: Selection, are_zones: bool
) -> frozenset[str]:
    """Return `selected_in_order` as a set."""
    return frozenset(selected_in_order(groups, selection, are_zones))


@lru_cache(maxsize=2)
def assignment_of(sizes: tuple[tuple[str, Nodes], ...], wanted: Wanted) -> Assignment:
    """Return the group of each node; see `groups.py`."""
    return assign(places_of(sizes), wanted)

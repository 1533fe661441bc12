"""Cluster nodes into sites by their pairwise round-trip times."""

from collections.abc import Mapping, Sequence
from itertools import pairwise

FAR_MIN = 0.002
"""Minimum round-trip time between separate sites, in seconds."""
FAR_FACTOR = 3.0
"""Minimum ratio of an edge between sites to the longest edge within a site."""
NEAR = 0.0001
"""Floor for round-trip times in seconds; smaller estimates are noise."""
SITES_MAX = 20

RoundTripTable = Mapping[tuple[str, str], float]
"""Round-trip times in seconds, keyed by sorted pairs of node names."""


def trip_between(trips: RoundTripTable, one: str, other: str) -> float | None:
    """Return the round-trip time between two nodes in seconds, or None if it is unknown."""
    return trips.get((min(one, other), max(one, other)))


def group_nodes(names: Sequence[str], trips: RoundTripTable) -> list[list[str]]:
    """Group nodes into sites, largest first; return a single group if there is no clear split.

    Edges of the minimum spanning tree are short within sites and long between them, so the tree is
    cut at the largest jump in edge length.
    """
    steps = _spanning_steps(names, trips)
    lengths = sorted(length for length, _, _ in steps)
    border, jump = float("inf"), FAR_FACTOR
    for less, more in pairwise(lengths):
        ratio = more / max(less, NEAR)
        if more >= FAR_MIN and ratio >= jump:
            border, jump = more, ratio
    groups = {name: [name] for name in names}
    for length, one, other in steps:
        if length < border and groups[one] is not groups[other]:
            groups[one] += groups[other]
            for name in groups[other]:
                groups[name] = groups[one]
    found = list({id(group): group for group in groups.values()}.values())
    if len(found) > SITES_MAX:  # scattered nodes, not sites
        return [list(names)]
    return sorted(found, key=lambda group: (-len(group), min(group)))


def _spanning_steps(names: Sequence[str], trips: RoundTripTable) -> list[tuple[float, str, str]]:
    """Return the edges of the minimum spanning tree, using Prim's algorithm."""
    nearest = {name: (float("inf"), name) for name in names[1:]}
    steps = []
    latest = names[0]
    while nearest:
        for name, (length, _) in nearest.items():
            trip = trip_between(trips, latest, name)
            if trip is not None and trip < length:
                nearest[name] = trip, latest
        latest = min(nearest, key=lambda name: nearest[name][0])
        length, other = nearest.pop(latest)
        steps.append((length, other, latest))
    return steps

"""Finds groups of nodes that are near each other, from the round trips between all of them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import pairwise

FAR_MIN = 0.002
"""Seconds of a round trip from which on two groups may be apart."""
FAR_FACTOR = 3.0
"""A step between groups is at least so many times as long as the longest one within them."""
NEAR = 0.0001
"""Shorter round trips count as this long: below it, estimates are noise."""
SITES_MAX = 20

RoundTripTable = Mapping[tuple[str, str], float]
"""Seconds between two nodes; each pair once, the lesser name first."""


def trip_between(trips: RoundTripTable, one: str, other: str) -> float | None:
    """Seconds between two nodes; None if nobody knows."""
    return trips.get((min(one, other), max(one, other)))


def group_nodes(names: Sequence[str], trips: RoundTripTable) -> list[list[str]]:
    """The sites that nodes clearly form, the largest first; one if they form none.

    The shortest steps that connect all nodes are short within sites and long between them. Where
    their lengths jump most, there is the border.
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
    """The minimum spanning tree (Prim)."""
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

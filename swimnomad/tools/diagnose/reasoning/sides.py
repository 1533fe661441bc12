"""Splits a cluster into the two sides between which probes fail."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

CROSSING_MIN = 0.9
"""The fraction of failed pairs that must cross the split; others may be unrelated."""
CHECKS_MIN = 3
"""Failed pairs that must agree with the sides beyond those needed to derive them."""
Pair = tuple[str, str]


class Split(NamedTuple):
    """Two groups of nodes that failed to reach each other."""

    small: list[str]
    large: list[str]
    is_proven: bool
    """Whether each side has several nodes, and too many pairs agree for this to be chance."""


def split_of(pairs: Sequence[Pair], hints: Sequence[Pair] = ()) -> Split | None:
    """Return the sides between which nearly all `pairs` lie. `hints` are less reliable pairs."""
    pairs = list(dict.fromkeys(pairs))
    sides, components = _two_sides(list(dict.fromkeys([*pairs, *hints])))
    crossing = [pair for pair in pairs if sides[pair[0]] != sides[pair[1]]]
    if not pairs or len(crossing) < CROSSING_MIN * len(pairs):
        return None
    groups = [sorted(node for node in sides if sides[node] is side) for side in (True, False)]
    small, large = sorted(groups, key=len)
    checks = len({*crossing, *hints}) - len(sides) + components
    return Split(small, large, len(small) > 1 and checks >= CHECKS_MIN)


def _two_sides(pairs: Sequence[Pair]) -> tuple[dict[str, bool], int]:
    """Assign sides so that most pairs are split; also return the number of connected groups."""
    peers: dict[str, list[str]] = defaultdict(list)
    for one, other in pairs:
        peers[one].append(other)
        peers[other].append(one)
    sides: dict[str, bool] = {}
    components = 0
    for root in sorted(peers, key=lambda node: -len(peers[node])):
        if root in sides:
            continue
        components += 1
        sides[root] = True
        queue = [root]
        for node in queue:
            for peer in peers[node]:
                if peer not in sides:
                    sides[peer] = not sides[node]
                    queue.append(peer)
    # An unrelated failure may have put a node on the wrong side.
    for node, own in peers.items():
        if 2 * sum(sides[peer] == sides[node] for peer in own) > len(own):
            sides[node] = not sides[node]
    return sides, components

"""Splits a cluster into the two sides between which probes fail."""

import math
from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import NamedTuple

CROSSING_MIN = 0.9
"""The fraction of failed pairs that must cross the split; others may be unrelated."""
CHECKS_MIN = 3
"""Minimum number of checks that prove a split.

A check is a failed pair that crosses the split, and that was not needed to derive the sides.
"""
CHECKS_CERTAIN = 7
"""Number of checks that make a split certain. Fewer than 1% of random failures pass this many."""
RUNNER_UP_MIN = 0.1
"""Minimum failed pairs of a side's second most involved node, as a fraction of the first's.

Below it, the side is a single faulty node and not a group.
"""
Pair = tuple[str, str]


class Split(NamedTuple):
    """Two groups of nodes that failed to reach each other."""

    small: list[str]
    large: list[str]
    is_proven: bool
    """Whether each side has several nodes, and too many pairs agree for this to be chance."""
    is_certain: bool
    """Whether enough pairs agree to need no other evidence."""

    def separates(self, node: str, other: str) -> bool:
        """Return whether exactly one of two nodes is on the small side."""
        return (node in self.small) != (other in self.small)


def split_of(pairs: Sequence[Pair], hints: Sequence[Pair] = ()) -> Split | None:
    """Return the two sides that nearly all failed `pairs` cross, or None if there are none.

    `hints` are less reliable pairs. They help to assign nodes to sides, but need not cross.
    """
    pairs = list(dict.fromkeys(pairs))
    sides, components = _two_sides(list(dict.fromkeys([*pairs, *hints])))
    crossing = [pair for pair in pairs if sides[pair[0]] != sides[pair[1]]]
    if not pairs or len(crossing) < CROSSING_MIN * len(pairs):
        return None
    groups = [sorted(node for node in sides if sides[node] is side) for side in (True, False)]
    small, large = sorted(groups, key=len)
    agreeing = {pair for pair in (*pairs, *hints) if sides[pair[0]] != sides[pair[1]]}
    # A pair agrees by chance half of the time, so each check is one bit of evidence. Choosing
    # which pairs to dismiss as unrelated costs bits, or random failures would pass for a split.
    dismissal = math.log2(math.comb(len(pairs), len(crossing)))
    checks = len(agreeing) - len(sides) + components - dismissal
    is_proven = checks >= CHECKS_MIN and _is_group(small, agreeing)
    return Split(small, large, is_proven, is_proven and checks >= CHECKS_CERTAIN)


def _is_group(side: Sequence[str], pairs: set[Pair]) -> bool:
    """Return whether several nodes of a side have a substantial number of failed pairs.

    Otherwise the side is one faulty node, together with nodes that had an unrelated failure.
    """
    involvement = Counter(node for pair in pairs for node in pair)
    counts = sorted((involvement[node] for node in side), reverse=True)
    return len(counts) > 1 and counts[1] >= max(2, RUNNER_UP_MIN * counts[0])


def _two_sides(pairs: Sequence[Pair]) -> tuple[dict[str, bool], int]:
    """Assign sides so that most pairs are split; also return the number of connected groups."""
    peers: dict[str, list[str]] = defaultdict(list)
    for node, other in pairs:
        peers[node].append(other)
        peers[other].append(node)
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
    for node, opposite in peers.items():
        if 2 * sum(sides[peer] == sides[node] for peer in opposite) > len(opposite):
            sides[node] = not sides[node]
    return sides, components

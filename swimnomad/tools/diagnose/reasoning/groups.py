"""Divides a cluster into groups, so that probes fail between the groups but not within them.

Evidence is measured in bits. A grouping is accepted only if its evidence exceeds the bits needed to
describe it, because one of many possible groupings would also fit random failures.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import combinations, product
from statistics import median
from typing import NamedTuple

from swimnomad.tools.diagnose.reasoning.sides import CHECKS_CERTAIN, CROSSING_MIN, Pair

BRIDGE_FAILURES_MAX = 0.1
"""Maximum failures of a bridge, as a fraction of the median node's. A bridge reaches all groups."""
STRAY_DENSITY = 0.2
"""Maximum fraction of failed pairs between two groups that are merged into one."""
COVERAGE_MIN = 0.6
"""The fraction of the pairs between any two groups that must have failed."""
INFERRED_NODES_MAX = 300
"""Limit on the nodes whose groups are inferred. More would not probe each other often enough."""
Peers = Mapping[str, set[str]]
"""The nodes that each node failed to reach, or that failed to reach it."""


class Grouping(NamedTuple):
    """Groups of nodes that cannot reach each other."""

    groups: list[list[str]]
    """Sorted, the smallest first."""
    bridges: list[str]
    """The other nodes, which reach every group."""

    @property
    def is_one_node(self) -> bool:
        """Whether all failures are between a single node and some of its peers."""
        return len(self.groups) == 2 and len(self.groups[0]) == 1


def grouping_of(
    pairs: Sequence[Pair], observers: Collection[str], regions: Mapping[str, str]
) -> Grouping | None:
    """Return groups that explain nearly all failures, or None if random loss fits as well.

    Args:
        pairs: The accuser and the target of each failure.
        observers: The nodes whose logs would show their failures.
        regions: The region of each node, if known. Regions are tried first, and need fewer pairs.
    """
    counts = Counter(node for pair in pairs for node in pair)
    limit = BRIDGE_FAILURES_MAX * median(counts.values())
    bridges = sorted(node for node in {*observers, *counts} if counts[node] <= limit)
    peers: dict[str, set[str]] = defaultdict(set)
    for node, other in pairs:
        if counts[node] > limit and counts[other] > limit:
            peers[node].add(other)
            peers[other].add(node)
    bridge_bits = math.log2(math.comb(len(peers) + len(bridges), len(bridges)))
    for groups, group_bits in _candidates(peers, regions):
        grouping = Grouping(sorted(map(sorted, groups), key=lambda one: (len(one), one)), bridges)
        # Loss on one node's link would single out the same node, so that grouping costs no bits.
        needed = CHECKS_CERTAIN + bridge_bits + (0 if grouping.is_one_node else group_bits)
        if len(groups) > 1 and _evidence(grouping, pairs) >= needed:
            return grouping
    return None


def _candidates(peers: Peers, regions: Mapping[str, str]) -> Iterator[tuple[list[set[str]], float]]:
    """Yield the groupings in which all groups seem cut off from each other.

    Each grouping comes with the number of bits that are needed to describe it.
    """
    if peers and peers.keys() <= regions.keys():
        by_region: dict[str, set[str]] = defaultdict(set)
        for node in peers:
            by_region[regions[node]].add(node)
        groups = list(by_region.values())
        links = [_density(peers, *both) > 0 for both in combinations(groups, 2)]
        if all(links):
            yield groups, len(groups)
    if 0 < len(peers) <= INFERRED_NODES_MAX:
        groups = _merged(peers, _independent_sets(peers))
        if all(_density(peers, *both) >= COVERAGE_MIN for both in combinations(groups, 2)):
            assignments = len(groups) ** len(peers) // math.factorial(len(groups))
            yield groups, math.log2(assignments)


def _independent_sets(peers: Peers) -> list[set[str]]:
    """Group the nodes that have no failure between them, those with similar peers first."""
    remaining = sorted(peers, key=lambda node: (-len(peers[node]), node))
    groups = []
    while remaining:
        group: set[str] = set()
        shared = {node: len(peers[node] & peers[remaining[0]]) for node in remaining}
        for node in sorted(remaining, key=shared.__getitem__, reverse=True):
            if peers[node].isdisjoint(group):
                group.add(node)
        groups.append(group)
        remaining = [node for node in remaining if node not in group]
    return groups


def _merged(peers: Peers, groups: Sequence[set[str]]) -> list[set[str]]:
    """Return the groups, with those combined that only a stray failure has kept apart."""
    merged: list[set[str]] = []
    for group in groups:
        for earlier in merged:
            if _density(peers, group, earlier) <= max(STRAY_DENSITY, _one_stray(group, earlier)):
                earlier |= group
                break
        else:
            merged.append(set(group))
    return merged


def _one_stray(group: set[str], other: set[str]) -> float:
    """Return the `_density` of two groups with one failed pair, or 0 if they have only one pair."""
    count = len(group) * len(other)
    return 1 / count if count > 1 else 0.0


def _density(peers: Peers, group: set[str], other: set[str]) -> float:
    """Return the fraction of the pairs between two groups that have failed."""
    failed = sum(peer in peers[node] for node, peer in product(group, other))
    return failed / (len(group) * len(other))


def _evidence(grouping: Grouping, pairs: Sequence[Pair]) -> float:
    """Return how much better the groups explain the failures than random loss does, in bits."""
    index = {node: number for number, group in enumerate(grouping.groups) for node in group}
    known = (pair for pair in pairs if pair[0] in index and pair[1] in index)
    crossing = sum(index[node] != index[other] for node, other in known)
    if crossing < CROSSING_MIN * len(pairs):
        return 0.0
    size = len(index) + len(grouping.bridges)
    # If one node is in all failures, the random loss may be on that node's own link.
    links = size - 1 if grouping.is_one_node else math.comb(size, 2)
    cut = math.comb(len(index), 2) - sum(math.comb(len(group), 2) for group in grouping.groups)
    # Choosing which failures to dismiss as unrelated costs bits, as in `sides.split_of`.
    return crossing * math.log2(links / cut) - math.log2(math.comb(len(pairs), crossing))

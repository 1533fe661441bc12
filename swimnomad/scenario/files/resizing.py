"""Changes the number of nodes in a scenario, and fits its targets to the new nodes."""

import math
from collections.abc import Container, Iterable, Sequence
from itertools import accumulate, count, islice, pairwise
from string import digits

from msgspec.structs import replace

from swimnomad.errors import UsageError
from swimnomad.scenario.files.aliases import role_names
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.placement import size_of
from swimnomad.scenario.spec.quantities import Nodes, Targets
from swimnomad.scenario.spec.targets import matching
from swimnomad.scenario.steps.base.scenario import Scenario


def resized_nodes(cluster: ScenarioCluster, size: int) -> tuple[str, object]:
    """Return the key of `cluster` that has its nodes, and its value for another size."""
    taken = set(cluster.all_places)
    places = cluster.zones or cluster.regions
    if not places:
        return "nodes", _resized(cluster.nodes, size, taken)
    sizes = _apportion(size, [size_of(nodes) for nodes in places.values()])
    resized = {
        place: _resized(places[place], place_size, taken)
        for place, place_size in zip(places, sizes, strict=True)
    }
    return "zones" if cluster.zones else "regions", resized


def _apportion(total: int, weights: Sequence[int]) -> list[int]:
    """Split a number into whole parts, in proportion to the weights."""
    ends = [math.ceil(total * weight / sum(weights)) for weight in accumulate(weights, initial=0)]
    return [end - start for start, end in pairwise(ends)]


def _prefix(name: str) -> str:
    """Return the prefix for more nodes like this one."""
    return name.rstrip(digits) if name[-1] in digits else "node-"


def _resized(nodes: Nodes, size: int, taken: set[str]) -> Nodes:
    """Return `size` nodes, and add new names to `taken`. Each prefix keeps its first names."""
    if isinstance(nodes, int):
        return size
    groups: dict[str, list[str]] = {}
    for name in nodes:
        groups.setdefault(_prefix(name), []).append(name)
    sizes = _apportion(size, [len(names) for names in groups.values()])
    resized: list[str] = []
    for (prefix, names), group_size in zip(groups.items(), sizes, strict=True):
        numbered = (f"{prefix}{number}" for number in count(len(names) + 1))
        unused = (name for name in numbered if name not in taken)
        resized += [*names[:group_size], *islice(unused, max(group_size - len(names), 0))]
    taken.update(resized)
    return tuple(resized)


class Retargeting:
    """Translates the targets of a scenario to a cluster of another size."""

    def __init__(self, written: Scenario, resized: ScenarioCluster) -> None:
        self._before, self._after = written.cluster.node_places, resized.node_places
        self._old_names = role_names(written)
        self._new_names = role_names(replace(written, cluster=resized))

    def selection(self, targets: Targets) -> frozenset[str]:
        """Return the nodes that names and globs select in the cluster as it is written.

        The result is empty if any target selects none, or is a zone, a role or a random pick.
        """
        selected: set[str] = set()
        for target in targets:
            names = matching(target, self._before) or matching(target, self._old_names)
            if not names:
                return frozenset()
            selected.update(self._old_names[name] for name in names)
        return frozenset(selected)

    def same_part(self, selection: Container[str]) -> Targets:
        """Return the corresponding part of the new cluster, such as its first half."""
        before = list(self._before)
        return tuple(
            name
            for index, name in enumerate(self._after)
            if before[index * len(before) // len(self._after)] in selection
        )

    def substitutes(self, targets: Iterable[str]) -> dict[str, str]:
        """Map each name of a node that is gone to a similar node that no target names.

        Raises:
            UsageError: If there are too few such nodes.
        """
        names = [target for target in targets if target in self._old_names]
        named = {self._new_names[name] for name in names if name in self._new_names}
        gone = {name: self._old_names[name] for name in names if name not in self._new_names}
        unnamed = [name for name in reversed(self._after) if name not in named]
        successors: dict[str, str] = {}
        for node in reversed(self._before):
            if node not in gone.values():
                continue
            if node in self._after:  # Only its second name, such as `s5`, is gone.
                successors[node] = node
            elif free := [name for name in unnamed if name not in gone.values()]:
                successors[node] = self._most_similar(node, free)
                unnamed.remove(successors[node])
            else:
                needed = len(named | set(gone.values()))
                raise UsageError(f"this scenario needs at least {needed} nodes, which it names")
        return {name: successors[node] for name, node in gone.items() if node in successors}

    def _most_similar(self, node: str, candidates: Sequence[str]) -> str:
        before, after = self._before, self._after

        def similarity(other: str) -> tuple[bool, ...]:
            has_same_role = (other in after.servers) == (node in before.servers)
            return has_same_role, after[other] == before[node], _prefix(other) == _prefix(node)

        return max(candidates, key=similarity)

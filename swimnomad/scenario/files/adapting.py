"""Fits a scenario file that has an `adapt` section to another size or product.

The file as it is written is the reference. Its YAML nodes are edited before the other values of
`--set` apply, so those are taken literally, and the result is validated like any file.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from itertools import accumulate, groupby, pairwise
from string import digits

import yaml
from msgspec.structs import replace

from swimnomad.base.prose import listed
from swimnomad.errors import UsageError
from swimnomad.products.catalog import product_named
from swimnomad.scenario.expect.servers import LeaderCheck
from swimnomad.scenario.runtime.kinds import word_of
from swimnomad.scenario.spec.cluster import JOINS_SKIPPED, Adaptation, ScenarioCluster, size_of
from swimnomad.scenario.spec.quantities import Nodes
from swimnomad.scenario.spec.targets import matching
from swimnomad.scenario.spec.units import duration_seconds, write_duration
from swimnomad.scenario.steps.loops import RollingStep
from swimnomad.scenario.steps.rollout import RolloutStep

JOINING_NODES_MAX = 32
"""Largest cluster whose joins are simulated. Above it, push/pulls become less frequent."""
ROLLOUT_NODES_MAX = 100
"""Largest cluster whose rollouts run as written. Their cost grows with the square of the size."""
INSTANT = 0.1
"""Longest time limit in seconds that means "at this moment", and so is never extended."""
UPSTREAM_ELECTION_FACTOR = 1.5
"""Allowance for hashicorp/raft, whose followers notice a silent leader only at periodic checks."""
_LIMITS = ("within", "timeout")
_WAITS = ("after", "at", "for", "every", "down", "duration")


class AdaptedFile:
    """A copy of a scenario file, and the edits that fit it to another cluster.

    Args:
        root: The file.
        written: Its cluster, as it is written.
        rules: Its `adapt` section.

    Attributes:
        notes: Sentences for the result, on what has been changed.
    """

    def __init__(self, root: yaml.MappingNode, written: ScenarioCluster, rules: Adaptation) -> None:
        self.root = deepcopy(root)
        self.notes: list[str] = []
        self._written = self._cluster = written
        self._rules = rules
        self._size = sum(written.sizes.values())

    def set_product(self, name: str) -> None:
        """Select the product whose defaults the times follow.

        Raises:
            UsageError: If the scenario does not apply to it.
        """
        allowed = [product_named(product).name for product in self._rules.products]
        if allowed and product_named(name).name not in allowed:
            raise self._refusal(f"the product {' or '.join(allowed)}")
        self._cluster = self._cluster.with_product(name)

    def resize(self, size: int) -> None:
        """Change the number of nodes. Zones, regions and named groups keep their proportions.

        Raises:
            UsageError: If the scenario does not apply to that size.
        """
        rules, cluster = self._rules, self._cluster
        if rules.min_nodes == rules.max_nodes != size:
            raise self._refusal(f"exactly {rules.min_nodes} nodes")
        if rules.max_nodes is not None and size > rules.max_nodes:
            raise self._refusal(f"at most {rules.max_nodes} nodes")
        if size < rules.min_nodes:
            raise self._refusal(f"at least {rules.min_nodes} nodes")
        if size == self._size:
            return
        if places := cluster.zones or cluster.regions:
            key = "zones" if cluster.zones else "regions"
            counts = _apportion(size, [size_of(nodes) for nodes in places.values()])
            value: object = dict(zip(places, map(_resized, places.values(), counts), strict=True))
        else:
            key, value = "nodes", _resized(cluster.nodes, size)
        self._cluster = replace(cluster, **{key: value})
        self._set_in_cluster(key, value)
        if size < self._size or rules.groups:
            self._retarget()

    def skip_joins(self, largest: int) -> None:
        """Start converged if `largest`, the greatest size among the compared runs, is large."""
        is_large = largest > max(JOINING_NODES_MAX, self._size)
        if is_large and self._written.start == "empty" and not self._written.runs_own_code:
            self._set_in_cluster("start", "converged")
            self.notes.append(JOINS_SKIPPED)

    def shorten_rollouts(self, largest: int) -> None:
        """Keep the file's number of batches if `largest`, as in `skip_joins`, is large."""
        names = list(self._cluster.node_places)
        if not self._rules.rollouts or largest <= ROLLOUT_NODES_MAX or len(names) <= self._size:
            return
        for rollout in self._rollouts_of_all_nodes():
            if self._rules.rollouts == "sample":
                _put(rollout, "target", names[: self._size])
                change = f"covered only the first {self._size:,} of {len(names):,} nodes"
            else:
                written = _entries(rollout).get("batch")
                batch = math.ceil((int(written.value) if written else 1) * len(names) / self._size)
                _put(rollout, "batch", batch)
                change = f"took {batch:,} nodes at a time"
            if (note := f"To save time, the rollout {change}.") not in self.notes:
                self.notes.append(note)

    def _rollouts_of_all_nodes(self) -> list[yaml.Node]:
        """Return the arguments of the `rolling` and `rollout` steps that have no `target`."""
        return [
            args
            for mapping in _walk(self.root)
            for word, args in _entries(mapping).items()
            if word in (word_of(RollingStep), word_of(RolloutStep))
            and isinstance(args, yaml.MappingNode)
            and "target" not in _entries(args)
        ]

    def extend_times(self) -> None:
        """Extend the time limits, and the waits if they depend on the cluster's speed."""
        factors = {"gossip": self._gossip_factor(), "raft": self._raft_factor()}
        used: dict[str, None] = {}
        for mapping in _walk(self.root):
            entry = _entries(mapping)
            for key, node in entry.items():
                if key in _LIMITS and word_of(LeaderCheck) in entry:
                    subject, factor = "election limits", factors["raft"]
                elif key in _LIMITS:
                    subject, factor = "time limits", factors["gossip"]
                elif key in _WAITS and self._rules.waits:
                    subject, factor = "waits", factors[self._rules.waits]
                else:
                    continue
                seconds = duration_seconds(node.value) if isinstance(node.value, str) else None
                if seconds and seconds > INSTANT and factor > 1:
                    _put(mapping, key, write_duration(round(seconds * factor, 3)))
                    used[f"{subject} by {factor:g}"] = None
        if self._rules.duration and factors["gossip"] > 1:
            seconds = round(self._rules.duration * factors["gossip"], 3)
            _put(self.root, "duration", write_duration(seconds))
        if used:
            product = f" of {self._cluster.definition.title}" if self._cluster.product else ""
            cluster = f"{sum(self._cluster.sizes.values()):,} nodes{product}"
            self.notes.append(f"For {cluster}, the run multiplied the file's {listed([*used])}.")

    def _gossip_factor(self) -> float:
        before = self._written.bound(self._size)
        after = self._cluster.bound(sum(self._cluster.sizes.values()))
        return round(max(after.detection / before.detection, after.total / before.total), 1)

    def _raft_factor(self) -> float:
        before, after = (
            cluster.agent_values["raft_multiplier"]
            * (UPSTREAM_ELECTION_FACTOR if cluster.product else 1.0)
            for cluster in (self._written, self._cluster)
        )
        return round(float(after / before), 1)

    def _retarget(self) -> None:
        """Resize the `groups`, and replace each named node that is gone with an unnamed one."""
        before, after = list(self._written.node_places), list(self._cluster.node_places)
        sections = _entries(self.root)
        parts = [sections[key] for key in ("steps", "expect") if key in sections]
        nodes = [node for part in parts for node in _walk(part)]
        for mapping in nodes:
            for key, value in _entries(mapping).items():
                if (targets := _texts(value)) in self._rules.groups:
                    _put(mapping, key, _same_part(targets, before, after))
        mentions = [node for part in parts for node in _walk(part) if node.value in before]
        named = {node.value for node in mentions}
        gone = [name for name in before if name in named and name not in after]
        unnamed = [name for name in after if name not in named]
        if len(gone) > len(unnamed):
            raise self._refusal(f"at least {len(named)} nodes")
        substitutes = dict(zip(reversed(gone), reversed(unnamed), strict=False))
        for node in mentions:
            node.value = substitutes.get(node.value, node.value)

    def _set_in_cluster(self, key: str, value: object) -> None:
        if not _entries(_entries(self.root).get("cluster")):
            _put(self.root, "cluster", {})
        _put(_entries(self.root)["cluster"], key, value)

    def _refusal(self, need: str) -> UsageError:
        reason = f", because {self._rules.because}" if self._rules.because else ""
        return UsageError(f"this scenario needs {need}{reason}")


def _apportion(total: int, weights: Sequence[int]) -> list[int]:
    """Split a number into whole parts, in proportion to the weights."""
    ends = [math.ceil(total * weight / sum(weights)) for weight in accumulate(weights, initial=0)]
    return [end - start for start, end in pairwise(ends)]


def _resized(nodes: Nodes, size: int) -> Nodes:
    """Return `size` nodes. Names such as `few-1` and `many-1` keep their prefixes."""
    if isinstance(nodes, int):
        return size
    groups = {key: len([*names]) for key, names in groupby(nodes, lambda name: name.rstrip(digits))}
    counts = zip(groups, _apportion(size, list(groups.values())), strict=True)
    return tuple(f"{prefix}{number + 1}" for prefix, count in counts for number in range(count))


def _same_part(targets: Sequence[str], before: Sequence[str], after: Sequence[str]) -> list[str]:
    """Return the part of the new cluster that targets select in the old, such as the first half."""
    selected = {name for target in targets for name in matching(target, before)}
    return [
        name
        for index, name in enumerate(after)
        if before[index * len(before) // len(after)] in selected
    ]


def _walk(node: yaml.Node) -> Iterator[yaml.Node]:
    """Yield a node and all values below it."""
    yield node
    children = node.value if isinstance(node, yaml.SequenceNode) else _entries(node).values()
    for child in children:
        yield from _walk(child)


def _entries(node: yaml.Node | None) -> Mapping[str, yaml.Node]:
    pairs = node.value if isinstance(node, yaml.MappingNode) else ()
    return {key.value: value for key, value in pairs}


def _texts(node: yaml.Node) -> tuple[str, ...]:
    items = node.value if isinstance(node, yaml.SequenceNode) else [node]
    return tuple(item.value for item in items if isinstance(item, yaml.ScalarNode))


def _put(mapping: yaml.Node, key: str, value: object) -> None:
    """Set a key of a mapping. Errors in the value are reported at the mapping's line."""
    added = yaml.representer.SafeRepresenter(sort_keys=False).represent_data({key: value})
    for node in _walk(added):
        node.start_mark = mapping.start_mark
    mapping.value = [pair for pair in mapping.value if pair[0].value != key] + added.value

"""Fits a scenario file that has an `adapt` section to another size or product.

The file as it is written is the reference. Its typed values decide what changes. The new values
are written to a copy of its YAML nodes before the other values of `--set` apply, so those are taken
literally, and the result is validated like any file.

The file is loaded again, because defaults depend on the size and the product. Formulas in the files
would be harder to read, and each would need its own test.
"""

import math
from collections.abc import Sequence

import yaml
from msgspec.structs import replace

from swimnomad.base.prose import listed, some_names
from swimnomad.errors import UsageError
from swimnomad.products.catalog import product_named
from swimnomad.scenario.files.resizing import Retargeting, resized_nodes
from swimnomad.scenario.files.validate_form import arguments_of
from swimnomad.scenario.files.written_fields import (
    WrittenField,
    copy_tree,
    node_of,
    set_key,
    written_fields,
)
from swimnomad.scenario.spec.initial_conditions import JOINS_SKIPPED, Adaptation
from swimnomad.scenario.spec.quantities import Targets
from swimnomad.scenario.spec.target_fields import target_fields
from swimnomad.scenario.spec.units import write_duration
from swimnomad.scenario.steps.base.check import Condition, Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind, TimedStep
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
_WAITS = ("after", "at", "lasting", "every", "down", "duration")


class AdaptedFile:
    """A copy of a scenario file, and the edits that fit it to another cluster.

    Args:
        root: The file.
        written: Its scenario, with the targets as the file spells them.
        rules: Its `adapt` section.

    Attributes:
        notes: Sentences for the result, on what has been changed.
    """

    def __init__(self, root: yaml.MappingNode, written: Scenario, rules: Adaptation) -> None:
        self.notes: list[str] = []
        self._root = copy_tree(root, {})
        self._scenario, self._rules = written, rules
        self._written = self._cluster = written.cluster
        self._size = sum(written.cluster.sizes.values())
        self._fields = list(written_fields(written, _without_cluster(self._root)))
        self._replacements: dict[yaml.Node, yaml.Node] = {}

    def edited(self) -> yaml.MappingNode:
        """Return the file with all changes so far."""
        return copy_tree(self._root, self._replacements)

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
        key, value = resized_nodes(cluster, size)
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
        for field in self._fields:
            rollout = field.value
            if not isinstance(rollout, RollingStep | RolloutStep):
                continue
            arguments = arguments_of(type(rollout), field.node)
            if "target" in arguments or not isinstance(field.node, yaml.MappingNode):
                continue
            if self._rules.rollouts == "sample":
                set_key(field.node, "target", names[: self._size])
                change = f"covered only the first {self._size:,} of {len(names):,} nodes"
            else:
                batch = math.ceil(rollout.batch * len(names) / self._size)
                set_key(field.node, "batch", batch)
                change = f"took {batch:,} nodes at a time"
            if (note := f"To save time, the rollout {change}.") not in self.notes:
                self.notes.append(note)

    def extend_times(self) -> None:
        """Extend the time limits, and the waits if they depend on the cluster's speed."""
        factors = {"gossip": self._gossip_factor(), "raft": self._raft_factor()}
        used: dict[str, None] = {}
        for field in self._fields:
            seconds = field.value
            if field.name in _LIMITS and _awaits_leader(field.owner):
                subject, factor = "election limits", factors["raft"]
            elif field.name in _LIMITS:
                subject, factor = "time limits", factors["gossip"]
            elif field.name in _WAITS and self._rules.waits:
                subject, factor = "waits", factors[self._rules.waits]
            else:
                continue
            if isinstance(seconds, float) and seconds > INSTANT and factor > 1:
                self._set(field, write_duration(round(seconds * factor, 3)))
                used[f"{subject} by {factor:g}"] = None
        if self._rules.duration and factors["gossip"] > 1:
            seconds = round(self._rules.duration * factors["gossip"], 3)
            set_key(self._root, "duration", write_duration(seconds))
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
        retargeting = Retargeting(self._scenario, self._cluster)
        fields = [field for field in self._fields if _targets_of(field)]
        groups = self._resize_groups(retargeting, fields)
        resized = [groups.get(field.node, _targets_of(field)) for field in fields]
        substitutes = retargeting.substitutes(target for targets in resized for target in targets)
        changes: dict[str, None] = {}
        for field, targets in zip(fields, resized, strict=True):
            old, new = _targets_of(field), tuple(substitutes.get(name, name) for name in targets)
            if new != old:
                self._set(field, new[0] if isinstance(field.value, str) else new)
                if field.node in groups:
                    changes[f"{', '.join(old)} with {some_names(new)}"] = None
        changes |= {f"{old} with {new}": None for old, new in substitutes.items()}
        if changes:
            self.notes.append(f"To fit the new size, the run replaced {'; '.join(changes)}.")

    def _resize_groups(
        self, retargeting: Retargeting, fields: Sequence[WrittenField]
    ) -> dict[yaml.Node, Targets]:
        """Return the new targets of the fields that select the same nodes as one of `groups`."""
        resized: dict[yaml.Node, Targets] = {}
        for group in self._rules.groups:
            selection = retargeting.selection(group)
            if not selection:
                got = ", ".join(map(repr, group)) or "nothing"
                raise UsageError(f"adapt.groups: expected names or globs of nodes, got {got}")
            uses = [
                field.node
                for field in fields
                if isinstance(field.value, tuple)
                and retargeting.selection(field.value) == selection
            ]
            resized |= dict.fromkeys(uses, retargeting.same_part(selection))
            if not uses:
                self.notes.append(f"No target selects the group {', '.join(group)} of `adapt`.")
        return resized

    def _set(self, field: WrittenField, value: object) -> None:
        self._replacements[field.node] = node_of(value, field.node)

    def _set_in_cluster(self, key: str, value: object) -> None:
        section = arguments_of(Scenario, self._root).get("cluster")
        if isinstance(section, yaml.MappingNode):
            set_key(section, key, value)
        else:
            set_key(self._root, "cluster", {key: value})

    def _refusal(self, need: str) -> UsageError:
        reason = f", because {self._rules.because}" if self._rules.because else ""
        return UsageError(f"this scenario needs {need}{reason}")


def _awaits_leader(owner: object) -> bool:
    """Return whether the time limit of an expectation, a step or a loop is for an election."""
    if isinstance(owner, TimedStep):
        owner = owner.after
    elif isinstance(owner, StepKind):
        owner = owner.inner_wait
    return isinstance(owner, Expectation | Condition) and owner.args.AWAITS_ELECTION


def _without_cluster(root: yaml.MappingNode) -> yaml.MappingNode:
    return yaml.MappingNode(root.tag, [pair for pair in root.value if pair[0].value != "cluster"])


def _targets_of(field: WrittenField) -> Targets:
    """Return the targets in a field; none if it has another type."""
    if field.name not in target_fields(type(field.owner)):
        return ()
    return field.value if isinstance(field.value, tuple) else (str(field.value),)

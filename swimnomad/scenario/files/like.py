"""Puts a running cluster in place of a scenario's own, for the simulator. This is `--like`.

It edits the YAML nodes of the file, so `--set` and validation work as on any other file.
"""

from collections.abc import Iterator

import yaml
from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.base.yaml_nodes import compose
from swimnomad.clusters.state.namespace import NamespaceFacts, WorkloadFacts
from swimnomad.errors import UsageError
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.aliases import with_real_names
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scenario.steps.rollout import RolloutStep, rollout_of

_SHAPES = ("zones", "regions", "labels", "app")
"""The keys of `cluster` that are kept, because they define what the scenario tests."""
_MAPPING, _SEQUENCE = "tag:yaml.org,2002:map", "tag:yaml.org,2002:seq"
_STRING = "tag:yaml.org,2002:str"


class RolledWorkload(Value, frozen=True):
    """The workload that a rollout follows."""

    namespace: NamespaceFacts
    workload: WorkloadFacts
    has_min_ready: bool
    """Whether its controller honours `minReadySeconds`."""
    stop_delay: float
    """Seconds that its `preStop` hook sleeps, which count towards the pause."""
    local_url: str = ""
    """The address of a pod's API from within that pod."""
    is_named_after_pod: bool = False
    """Whether a shell in its pods can find the member's name in `HOSTNAME`."""
    has_extra_config: bool = False
    """Whether the release adds settings of its own through the chart's values."""


class Likeness(Value, frozen=True):
    """What was read from a running cluster."""

    target: str
    cluster: ScenarioCluster
    rollout: RolloutStep
    notes: tuple[str, ...]
    """Sentences on what was read and assumed about the cluster."""
    rollout_notes: tuple[str, ...]
    rolled: RolledWorkload | None = None

    def edited(self, root: yaml.MappingNode) -> yaml.MappingNode:
        """Put this cluster and its rollout into a scenario's YAML nodes, before `--set` applies.

        Raises:
            UsageError: If the file's cluster has a structure that cannot be kept.
        """
        steps = (TimedStep(self.rollout),)
        text = to_yaml(Scenario("like", "", self.cluster, NetworkSpec(), steps, ()))
        own = _values(compose(text.encode(), self.target))
        for node in own.values():
            _move(node, root.start_mark)
        sections = _values(root)
        if shape := next((key for key in _SHAPES if key in _values(sections.get("cluster"))), ""):
            raise UsageError(f"--like cannot be used with a scenario that has cluster.{shape}")
        written = _values(sections.get("cluster"))
        groups = map(_values, _values(written.get("groups")).values())
        if any("policy" in keys for keys in (written, *groups)):
            raise UsageError(
                "--like would replace the file's policy; use --set cluster.policy=NAME"
            )
        sections["cluster"] = own["cluster"]
        rollout = _values(own["steps"].value[0]).get(_ROLLOUT) or _mapping({}, root)
        has_rollout = False
        if isinstance(given := sections.get("steps"), yaml.SequenceNode):
            has_rollout = any(_ROLLOUT in _words(step) for step in given.value)
            sections["steps"] = _sequence(
                [_with_rollout(one, rollout) for one in given.value], given
            )
        if isinstance(given := sections.get("expect"), yaml.SequenceNode):
            kept = [check for check in given.value if all(map(self._can_check, _words(check)))]
            if has_rollout and len(kept) < len(given.value):
                kept += self._guards(kept, given)
            sections["expect"] = _sequence(kept, given)
        return _mapping(sections, root)

    def _guards(self, checks: list[yaml.Node], at: yaml.Node) -> Iterator[yaml.Node]:
        """Yield the checks that take the place of Raft's, unless the file has them."""
        written = {word for check in checks for word in _words(check)}
        for word, kind in CHECKS.items():
            if word not in written and kind.guards_rollout(self.cluster):
                yield yaml.ScalarNode(_STRING, word, at.start_mark, at.end_mark)

    def _can_check(self, word: str) -> bool:
        """Return False for a check that needs Raft or a second node, if the cluster lacks that."""
        if (check := CHECKS.get(word)) is None:
            return True
        has_two = len(self.cluster.node_places) > 1
        return (self.cluster.raft or not check.NEEDS_RAFT) and (has_two or not check.NEEDS_TWO)

    def adapted(self, scenario: Scenario) -> Scenario:
        """Return a parsed scenario with the real names for `node-1` and so on, and with notes."""
        notes = (*self.notes, *(self.rollout_notes if rollout_of(scenario) else ()))
        return replace(with_real_names(scenario), notes=notes)


_ROLLOUT = word_of(RolloutStep)


def _with_rollout(step: yaml.Node, rollout: yaml.Node) -> yaml.Node:
    if _ROLLOUT not in _words(step):
        return step
    return _mapping({**_values(step), _ROLLOUT: rollout}, step)


def _words(entry: yaml.Node) -> Iterator[str]:
    """Yield the keys of a step or check, which may be a bare word."""
    yield from [entry.value] if isinstance(entry, yaml.ScalarNode) else _values(entry)


def _values(node: yaml.Node | None) -> dict[str, yaml.Node]:
    pairs = node.value if isinstance(node, yaml.MappingNode) else ()
    return {str(key.value): value for key, value in pairs}


def _mapping(values: dict[str, yaml.Node], at: yaml.Node) -> yaml.MappingNode:
    pairs = [
        (yaml.ScalarNode(_STRING, key, value.start_mark, value.end_mark), value)
        for key, value in values.items()
    ]
    return yaml.MappingNode(_MAPPING, pairs, at.start_mark, at.end_mark)


def _sequence(items: list[yaml.Node], at: yaml.Node) -> yaml.SequenceNode:
    return yaml.SequenceNode(_SEQUENCE, items, at.start_mark, at.end_mark)


def _move(node: yaml.Node, mark: yaml.Mark) -> None:
    """Give generated nodes a position in the file, for error messages."""
    node.start_mark = mark
    for child in () if isinstance(node, yaml.ScalarNode) else node.value:
        for part in child if isinstance(child, tuple) else (child,):
            _move(part, mark)

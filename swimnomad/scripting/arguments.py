"""Python arguments, and their conversion to a scenario.

Arguments become YAML nodes for the loader of scenario files, so scripts and files share one syntax
and one validation. Only the errors are reworded, to use the Python names.
"""

import json
import keyword
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, NamedTuple, TypedDict

import yaml

from swimnomad.base.node_names import common_prefix, unused_names
from swimnomad.base.suggestions import did_you_mean
from swimnomad.base.user_code.modules import Definition, definition_of, give, objects_given
from swimnomad.base.yaml_nodes import DEPTH_MAX
from swimnomad.errors import ConfigError
from swimnomad.protocol.swim.policy import Policy
from swimnomad.scenario.files.errors import InvalidFile
from swimnomad.scenario.files.loader import load_nodes
from swimnomad.scenario.files.reading import Reader
from swimnomad.scenario.files.validate import problems
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problems
from swimnomad.scenario.spec.python_values import Duration, scalar_text, timed
from swimnomad.scenario.spec.quantities import NODES_MAX
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.boots import StartStep
lazy from swimnomad.scenario.files.writing import written_policy

Rate = str | float
"""A probability, such as `"5%"` or `0.05`."""
Targets = str | Sequence[str]
"""Node names, globs, zones or regions, or `"random"`, `"random 3"`, `"leader"` or `"of ID"`."""
Delay = Duration | Mapping[str, object]
"""A duration, or a distribution such as `{"uniform": ["1ms", "3ms"]}`."""

_SOURCE = "python"
_MARK = yaml.Mark(_SOURCE, 0, 0, 0, None, 0)
_ENTRY = re.compile(r"(steps|expect)\[\d+\]\.?")


@dataclass(frozen=True)
class CheckSpec:
    """A check that `checks` has built, for `Cluster.expect` or as a condition."""

    name: str
    arguments: Mapping[str, object]
    _own: Definition | None = None

    @property
    def entry(self) -> dict[Any, object]:
        """The check as an entry of `expect` in a scenario file."""
        return {self._own or self.name: given(self.arguments)}

    def __bool__(self) -> bool:
        # Otherwise `assert checks.converged()` would pass without a cluster.
        check = f"checks.{python_name(self.name)}({'…' if given(self.arguments) else ''})"
        raise TypeError(
            f"{check} only describes a check, and has no truth value; to evaluate it, call"
            f" cluster.expect({check}), and to see whether it was given, compare it with None"
        )


class StepOptions(TypedDict, total=False):
    """The keyword arguments that every step accepts.

    Attributes:
        at: Simulated time at which the step runs; not allowed inside a loop.
        after: A duration or a condition to wait for first.
        timeout: Maximum wait for that condition; the default is 5 minutes.
        id: The name by which `heal`, `expect` and the target `"of ID"` refer to the step.
        background: Whether a step that takes time returns immediately, and continues during `run`.
    """

    at: Duration
    after: Duration | CheckSpec
    timeout: Duration
    id: str
    background: bool


@dataclass(frozen=True)
class StepSpec:
    """A step that `steps` has built, for `repeat` and `rolling`."""

    name: str
    arguments: Mapping[str, object]
    options: StepOptions
    _own: Definition | None = None

    def __post_init__(self) -> None:
        known = [*StepOptions.__annotations__, *map(python_name, self.arguments)]
        reject_unknown(python_name(self.name), self.options, known)

    @property
    def entry(self) -> dict[Any, object]:
        """The step as an entry of `steps` in a scenario file."""
        times = ("at", "after", "timeout")
        options = {key: timed(one) if key in times else one for key, one in self.options.items()}
        return {self._own or self.name: given(self.arguments), **given(options)}

    def with_options(self, options: StepOptions) -> StepSpec:
        """Return the step with further options."""
        return replace(self, options={**self.options, **options})


class StepResult(NamedTuple):
    """A step that was run.

    Attributes:
        id: The step's ID. `heal` and `expect` take it, or the whole result.
        time: The value of `now` when it started.
        nodes: The nodes that it acted on; empty for a background step.
    """

    id: str
    time: float
    nodes: tuple[str, ...]


def python_name(key: str) -> str:
    """Return the Python name of a key in scenario files."""
    name = "duration" if key == "for" else key.replace("-", "_")
    return f"{name}_" if keyword.iskeyword(name) else name


def python_text(text: str) -> str:
    """Replace the keys that a text quotes in backticks with their Python names."""
    return re.sub(r"(?<=`)[a-z]+(-[a-z]+)*(?=`)", lambda key: python_name(key[0]), text)


def reject_unknown(function: str, keywords: Iterable[str], known: Sequence[str]) -> None:
    """Raise `TypeError` for a keyword that is not a key of the function's `TypedDict`."""
    for name in keywords:
        if name not in known:
            hint = did_you_mean(name, known)
            raise TypeError(f"{function}() got an unexpected keyword argument {name!r}{hint}")


def yaml_node(value: object, depth: int = 0) -> yaml.Node:
    """Convert a Python value to YAML nodes.

    Raises:
        TypeError: If a scenario file cannot hold the value.
    """
    if depth > DEPTH_MAX:
        raise TypeError(f"the value is more than {DEPTH_MAX} levels deep")
    match value:
        case None:
            return yaml.ScalarNode("tag:yaml.org,2002:null", "null", _MARK, _MARK)
        case StepSpec() | CheckSpec():
            return yaml_node(value.entry, depth)
        case StepResult():
            return yaml_node(value.id)
        case Definition():
            give(value)
            return yaml_node(value.word)
        case Policy():
            yaml_node(type(value))
            return yaml_node(written_policy(value), depth)
        case _ if definition := definition_of(value):
            return yaml_node(definition)
        case Mapping():
            pairs = [(yaml_node(key), yaml_node(one, depth + 1)) for key, one in value.items()]
            return yaml.MappingNode("tag:yaml.org,2002:map", pairs, _MARK, _MARK)
        case Iterable() if not isinstance(value, str | bytes):
            # The order of a set depends on the hash seed, and a run must not.
            items = sorted(value) if isinstance(value, set | frozenset) else value
            nodes = [yaml_node(one, depth + 1) for one in items]
            return yaml.SequenceNode("tag:yaml.org,2002:seq", nodes, _MARK, _MARK)
        case _:
            return yaml.ScalarNode("tag:yaml.org,2002:str", scalar_text(value), _MARK, _MARK, '"')


def flow_text(value: object) -> str:
    """Return a value as one line of YAML in which every scalar is quoted."""
    plain = yaml.load(yaml.serialize(yaml_node(value)), yaml.BaseLoader)
    return json.dumps(plain, ensure_ascii=False)


def given(arguments: Mapping[str, object]) -> dict[str, object]:
    """Return the arguments that are not None."""
    return {key: value for key, value in arguments.items() if value is not None}


def parse(document: Mapping[str, object], *, has_nomad_clients: bool = False) -> Scenario:
    """Parse parts of a scenario without validating them together.

    File names are relative to the working directory.

    Raises:
        ConfigError: If a value is invalid.
    """
    # With a duration, a fault that has `every` but no `times` recurs until the end.
    document = {**document, "duration": "1s"}
    reader = Reader(_SOURCE, Path(), is_trusted=True, has_nomad_clients=has_nomad_clients)
    with objects_given():
        root = yaml_node(document)
        assert isinstance(root, yaml.MappingNode)
        try:
            return load_nodes(root, reader, _SOURCE)
        except InvalidFile as error:
            raise _error(error.errors[0].key, error.errors[0].text) from None


def parse_entry(cluster: ScenarioCluster, section: str, entry: object) -> Scenario:
    """Parse one entry of `steps` or `expect`. Some defaults depend on the cluster's product."""
    return parse({"cluster": {"product": cluster.product or None}, section: [entry]})


def with_new_names(spec: StepSpec, setup: Scenario, taken: Iterable[str]) -> StepSpec:
    """Name the nodes of `start(2)`. Where all nodes are named by numbers, 2 is a name."""
    number = spec.arguments.get("target")
    if type(number) is not int or spec.name != word_of(StartStep):
        return spec
    nodes = setup.cluster.node_regions
    if all(name.isdecimal() for name in nodes):
        return spec
    if not 1 <= number <= NODES_MAX:
        raise ConfigError(f"start: expected 1 to {NODES_MAX} nodes, got {number}")
    taken = {*taken, *(setup.attached.left_alone if setup.attached else ())}
    names = unused_names(common_prefix(nodes), taken, number)
    return replace(spec, arguments={**spec.arguments, "target": names})


def validate(scenario: Scenario, on: str) -> None:
    """Raise `ConfigError` for the first error in a scenario."""
    raise_first(problems(scenario, on))


def raise_first(found: Problems) -> None:
    """Raise `ConfigError` for the first of some validation errors."""
    for problem in found:
        raise _error(problem.key, problem.text)


def _error(key: str, text: str) -> ConfigError:
    if entry := _ENTRY.match(key):
        key = ".".join(map(python_name, key[entry.end() :].split(".")))
    elif key.startswith("cluster."):
        name, dot, rest = key.removeprefix("cluster.").partition(".")
        key = python_name(name) + dot + rest
    text = python_text(text.replace("set cluster.raft: true", "pass raft=True"))
    return ConfigError(f"{key}: {text}" if key else text)

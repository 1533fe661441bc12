"""Reads scenario files, and refuses what cannot be run before anything runs.

Two steps: what the text says becomes typed values here; whether these make sense together, and on
this backend, is asked of `validate.py`, which knows no text. Problems from there get their lines
here.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Literal, TypeVar

import msgspec
import yaml

from swimnomad.errors import ConfigError
from swimnomad.scenario.cluster import NetworkSpec, ScenarioCluster
from swimnomad.scenario.composing import TEXT_BYTES_MAX, compose
from swimnomad.scenario.expect import CHECKS, CONDITIONS
from swimnomad.scenario.model import (
    STEP_TIMEOUT,
    CheckKind,
    Condition,
    Expectation,
    Scenario,
    StepKind,
    TimedStep,
)
from swimnomad.scenario.network_file import read_named
from swimnomad.scenario.quantities import Duration, Settings
from swimnomad.scenario.reading import Reader, is_empty, parse_or
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.requests import RepeatStep
from swimnomad.scenario.units import parse_duration
from swimnomad.scenario.validate import problems
from swimnomad.scenario.validate_form import (
    EXPECT_KEYS,
    STEP_KEYS,
    TOP_KEYS,
    why_misplaced,
    why_not_on_top,
    why_not_one,
    why_unknown,
)
from swimnomad.suggestions import choices

BACKENDS = ("sim", "live", "hosts", "compose")
"""Where a scenario runs on the real protocol."""
ALL_BACKENDS = (*BACKENDS, "model")
Word = TypeVar("Word", StepKind, CheckKind)


def load_scenario(path: Path, on: str = "sim") -> Scenario:
    """Read and check a scenario file for a backend.

    Raises:
        ConfigError: Naming file, line and key, what was found and what is allowed.
    """
    check_backend(on)
    return load_tree(read_tree(path), path, on)


def read_tree(path: Path) -> yaml.MappingNode:
    """The YAML of a scenario file, for `load_tree`.

    Raises:
        ConfigError: If the file cannot be read, is no YAML, or passes a limit.
    """
    try:
        with path.open("rb") as file:
            data = file.read(TEXT_BYTES_MAX + 1)
    except OSError as error:
        raise ConfigError(f"{path}: {error.strerror or error}") from None
    if len(data) > TEXT_BYTES_MAX:
        raise ConfigError(f"{path}: larger than {TEXT_BYTES_MAX} bytes")
    return compose(data, str(path))


def load_tree(root: yaml.MappingNode, path: Path, on: str | None = "sim") -> Scenario:
    """Read and check a scenario whose YAML may differ from that of its file.

    Without a backend it is only read.

    Raises:
        ConfigError: As `load_scenario` does.
    """
    return _load(root, str(path), path.stem, on, path.parent)


def load_text(text: str, on: str = "sim", *, source: str = "scenario") -> Scenario:
    """Read and check a scenario from a text; `source` stands for the file in errors.

    Such a scenario can name no trace files: there is no place from which to look for them.

    Raises:
        ConfigError: As `load_scenario` does.
    """
    check_backend(on)
    root = compose(text.encode(errors="surrogatepass"), source)
    return _load(root, source, source, on, None)


def read_step(text: str, before: Scenario, on: str) -> TimedStep:
    """Read and check a step that somebody does now, after those of a scenario.

    Raises:
        ConfigError: Naming the argument, what was found and what is allowed.
    """
    with _in_one_line():
        node = compose(text.encode(errors="surrogatepass"), _HERE)
        step = _Parser(Reader(_HERE)).step(node, "")
    if step.at is not None or step.after is not None:
        raise ConfigError("found a time beside the step; it is done now")
    story = msgspec.structs.replace(before, steps=(*before.steps, step))
    place = f"steps[{len(before.steps)}]."
    for problem in problems(story, on):
        if problem.key.startswith(place):
            raise ConfigError(f"{problem.key.removeprefix(place)}: {problem.text}")
    return step


def read_overrides(text: str) -> dict[str, object]:
    """Read settings that differ from a profile, as in `cluster.overrides`.

    Raises:
        ConfigError: Naming the setting, what was found and what is allowed.
    """
    with _in_one_line():
        node = compose(text.encode(errors="surrogatepass"), _HERE)
        found: dict[str, object] = Reader(_HERE).read(node, Settings, "")
    return found


_HERE = "here"


@contextmanager
def _in_one_line() -> Iterator[None]:
    """Leave out of errors where in a file something stands: there is none."""
    try:
        yield
    except ConfigError as error:
        _, _, text = str(error).partition(": ")
        raise ConfigError(text.lstrip(".: ")) from None


def check_scenario(scenario: Scenario, on: str = "sim") -> None:
    """Check a scenario that was made in memory, as a loaded one is.

    Raises:
        ConfigError: Naming the key, what was found and what is allowed.
    """
    check_backend(on)
    for problem in problems(scenario, on):
        raise ConfigError(f"{scenario.name}: {problem.key}: {problem.text}")


def check_backend(on: str) -> None:
    """Check that scenarios can be run there.

    Raises:
        ConfigError: If not; says where they can.
    """
    if on not in ALL_BACKENDS:
        raise ConfigError(f"unknown backend {on!r}; allowed are {choices(on, ALL_BACKENDS)}")


def _load(
    root: yaml.MappingNode, source: str, name: str, on: str | None, folder: Path | None
) -> Scenario:
    reader = Reader(source, folder)
    scenario = _Parser(reader, folder).scenario(root, name)
    if scenario.cluster.regions and "cluster.nodes" in reader.lines:
        reader.fail_at("cluster.nodes", "found beside regions; allowed is one of them")
    for problem in problems(scenario, on) if on else ():
        reader.fail_at(problem.key, problem.text)
    return scenario


class _Parser:
    """Makes the values of the model from nodes."""

    def __init__(self, reader: Reader, folder: Path | None = None) -> None:
        self._reader = reader
        self._folder = folder

    def scenario(self, root: yaml.MappingNode, name: str) -> Scenario:
        reader = self._reader
        found = reader.pairs(root, "")
        for key, node in found.items():
            if key not in TOP_KEYS:
                reader.fail(node, key, f"unknown key; allowed are {why_not_on_top(key, node)}")
        expected = reader.items(found["expect"], "expect") if "expect" in found else []
        return Scenario(
            name=self._read(found, "", "name", str, name),
            description=self._read(found, "", "description", str, ""),
            cluster=self._read(found, "", "cluster", ScenarioCluster, ScenarioCluster()),
            network=self._network(found),
            duration=self._read(found, "", "duration", Duration, 0.0),
            steps=self._steps(found["steps"], "steps") if "steps" in found else (),
            expect=tuple(
                self._expectation(node, f"expect[{place}]") for place, node in enumerate(expected)
            ),
        )

    def _network(self, found: Mapping[str, yaml.Node]) -> NetworkSpec:
        """What stands there, or in the file that is named there."""
        node = found.get("network")
        if not isinstance(node, yaml.ScalarNode) or is_empty(node):
            network: NetworkSpec = self._read(found, "", "network", NetworkSpec, NetworkSpec())
            if network.loss == 0 and "network.loss" in self._reader.lines:
                # Where nothing gets lost, how much in a row does not matter: `sweep` sets only one.
                network = msgspec.structs.replace(network, burst=0.0)
            return network

        def read(name: str) -> NetworkSpec:
            return read_named(name, self._folder, self._reader)

        named: NetworkSpec = self._reader.quantity(node, "network", read)
        return named

    def _read(
        self, found: Mapping[str, yaml.Node], above: str, key: str, kind: object, default: object
    ) -> Any:  # noqa: ANN401 - a `kind`, or the default
        if key not in found:
            return default
        return self._reader.read(found[key], kind, f"{above}.{key}" if above else key)

    def _entry(self, node: yaml.Node, key: str) -> dict[str, yaml.Node]:
        """The keys of a step or a check; a bare word is one without arguments."""
        if isinstance(node, yaml.ScalarNode) and not is_empty(node):
            nothing = yaml.ScalarNode("", "", node.start_mark, node.end_mark)
            return {node.value: nothing}
        return self._reader.pairs(node, key)

    def step(self, node: yaml.Node, key: str) -> TimedStep:
        """One step; `key` is its dotted name."""
        found = self._entry(node, key)
        return TimedStep(
            args=self._word("step", found, STEPS, STEP_KEYS, node, key),
            at=self._read(found, key, "at", Duration, None),
            after=self._after(found["after"], f"{key}.after") if "after" in found else None,
            timeout=self._read(found, key, "timeout", Duration, STEP_TIMEOUT),
            id=self._read(found, key, "id", str, ""),
            background=self._read(found, key, "background", bool, False),
        )

    def _after(self, node: yaml.Node, key: str) -> float | Condition:
        """A duration, the name of a condition, or a mapping with one condition."""
        is_word = isinstance(node, yaml.ScalarNode) and not is_empty(node)
        if is_word and node.value not in CHECKS:
            read = parse_or(parse_duration, f"or one of {choices(node.value, CONDITIONS)}")
            return float(self._reader.quantity(node, key, read))
        found = self._entry(node, key)
        condition = Condition(self._word("condition", found, CHECKS, (), node, key))
        if condition.word not in CONDITIONS:
            text = f"found {condition.word}; allowed are {', '.join(CONDITIONS)}"
            self._reader.fail(node, key, text)
        return condition

    def _word(
        self,
        kind: str,
        found: Mapping[str, yaml.Node],
        known: Mapping[str, type[Word]],
        others: tuple[str, ...],
        node: yaml.Node,
        key: str,
    ) -> Word:
        """The step or check that a mapping has among its keys."""
        reader = self._reader
        words = [name for name in found if name not in others]
        if len(words) != 1:
            reader.fail(node, key, why_not_one(kind, found, known, others))
        word = words[0]
        where, key = found[word], f"{key}.{word}"
        if reason := why_unknown(kind, word, known):
            reader.fail(where, key, reason)
        if reason := why_misplaced(kind, word, found, known[word], others):
            reader.fail(where, key, reason)
        read = self._steps if known[word] is RepeatStep else None
        args: Word = reader.struct(where, known[word], key, steps=read)
        return args

    def _steps(self, node: yaml.Node, key: str) -> tuple[TimedStep, ...]:
        """A list of steps, or one without its brackets."""
        nodes = enumerate(self._reader.items(node, key))
        return tuple(self.step(one, f"{key}[{place}]") for place, one in nodes)

    def _expectation(self, node: yaml.Node, key: str) -> Expectation:
        found = self._entry(node, key)
        return Expectation(
            args=self._word("check", found, CHECKS, EXPECT_KEYS, node, key),
            at=self._at(found["at"], f"{key}.at") if "at" in found else None,
            within=self._within(found["within"], key) if "within" in found else None,
            of=self._read(found, key, "of", str, ""),
            always=self._read(found, key, "always", bool, False),
        )

    def _at(self, node: yaml.Node, key: str) -> float | None:
        """A time, or `end`."""
        if isinstance(node, yaml.ScalarNode) and node.value == "end":
            return None
        return float(self._reader.quantity(node, key, parse_duration))

    def _within(self, node: yaml.Node, key: str) -> float | Literal["bound"]:
        if isinstance(node, yaml.ScalarNode) and node.value == "bound":
            return "bound"
        return float(self._reader.quantity(node, f"{key}.within", parse_duration))

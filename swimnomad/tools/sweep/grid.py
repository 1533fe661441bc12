"""The combinations of settings that a sweep runs: one scenario file with other values in it.

Values are put into the file's YAML, which is then read as usual. So they are written as in the
file, and all checks hold for them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import pairwise, product
from math import prod
from pathlib import Path

import yaml

from swimnomad.base.names import Value
from swimnomad.base.suggestions import choices
from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.loader import load_tree, read_tree
from swimnomad.scenario.files.network_file import network_tree
from swimnomad.scenario.files.reading import TRACES, is_empty, show
from swimnomad.scenario.files.validate_form import TOP_KEYS
from swimnomad.scenario.files.yaml_nodes import compose
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.spec.cluster import NetworkSpec, ScenarioCluster
from swimnomad.scenario.spec.problem import STANDARD_KEYS, fields_of
from swimnomad.scenario.spec.settings import SETTING_KINDS
from swimnomad.scenario.spec.units import comma_advice
from swimnomad.scenario.steps import STEPS

COMBINATIONS_MAX = 10_000
_KEY = re.compile(r"[^\s.\[\]]+(\[\d{1,6}\])*(\.[^\s.\[\]]+(\[\d{1,6}\])*)*")
_PART = re.compile(r"\[(\d+)\]|([^.\[\]]+)")
_OPENING, _CLOSING = "[{", "]}"
_MARK = yaml.Mark("", 0, -1, 0, None, 0)
"""Where values of settings stand: line 0, which no file has."""


class Setting(Value, frozen=True):
    """A key of the scenario file, such as `cluster.overrides.probe_interval`, and its values."""

    key: str
    values: tuple[str, ...]


class Grid:
    """Every combination of some settings in a scenario file, in order; the last changes fastest.

    Args:
        path: The scenario file.
        settings: One at least.
        on: The simulator that combinations are checked for; None: they are only read.

    Raises:
        UsageError: If a setting stands twice or there are too many combinations.
        ConfigError: If the file cannot be read.
    """

    def __init__(self, path: Path, settings: Sequence[Setting], on: str | None = "sim") -> None:
        self.on = on or "sim"
        self._checked_for = on
        self.path = path
        self.settings = tuple(settings)
        keys = [setting.key for setting in settings]
        for key in keys:
            if keys.count(key) > 1:
                raise UsageError(f"--set {key}: found twice; give all its values in one")
            _check_top(key)
        if len(self) > COMBINATIONS_MAX:
            raise UsageError(
                f"--set: found {len(self):,} combinations; allowed are {COMBINATIONS_MAX:,}"
            )
        self._root = read_tree(path)
        # What is wrong with the file is not the settings' fault. But settings may replace what the
        # model does not know.
        load_tree(self._root, path, on if on == "sim" else None)

    def __len__(self) -> int:
        """How many combinations there are."""
        return prod(len(setting.values) for setting in self.settings)

    def __iter__(self) -> Iterator[tuple[str, ...]]:
        """The values of each combination, in the order of the settings."""
        return product(*(setting.values for setting in self.settings))

    def scenario(self, values: Sequence[str]) -> Scenario:
        """The scenario with one combination of values.

        Raises:
            UsageError: If the values, or their combination, are refused; says why.
        """
        root: yaml.Node = self._root
        for setting, value in zip(self.settings, values, strict=True):
            parts = _parts(setting.key)
            if parts[0] == "network" and len(parts) > 1:
                root = _with_network(root, self.path.parent)
            root = _replaced(root, parts, _value_node(setting.key, value), "")
        assert isinstance(root, yaml.MappingNode)
        try:
            return load_tree(root, self.path, self._checked_for)
        except ConfigError as error:
            own = f"{self.path}:{_MARK.line + 1}: "
            # Errors are sorted by line, and the others usually follow from an invalid value.
            first = str(error).partition("\n")[0]
            if first.startswith(own):
                raise UsageError(f"--set {first.removeprefix(own)}") from None
            raise UsageError(f"with {self.describe(values)}: {first}") from None

    def describe(self, values: Sequence[str]) -> str:
        """A combination as people may type it."""
        pairs = zip(self.settings, values, strict=True)
        return ", ".join(f"{setting.key}={value}" for setting, value in pairs)

    @property
    def headings(self) -> tuple[str, ...]:
        """The keys, each as short as it can be without being that of another."""
        keys = [setting.key for setting in self.settings]
        shortest = [key.rpartition(".")[2] for key in keys]
        return tuple(
            short if shortest.count(short) == 1 else key
            for key, short in zip(keys, shortest, strict=True)
        )


def _check_top(key: str) -> None:
    """Refuse a key that no file can begin with; for `probe_interval` alone, say where it stands."""
    top = str(_parts(key)[0])
    if top in TOP_KEYS:
        return
    below = {name: f"cluster.overrides.{name}" for name in SETTING_KINDS}
    below |= {name: f"network.{name}" for name in fields_of(NetworkSpec)}
    below |= {name: f"cluster.{name}" for name in fields_of(ScenarioCluster)}
    if top in below:
        raise UsageError(f"--set {key}: unknown key; did you mean {below[top]!r}?")
    raise UsageError(f"--set {key}: unknown key; allowed are {choices(top, TOP_KEYS)}")


def parse_setting(text: str) -> Setting:
    """Read `KEY=VALUE,VALUE,…`; commas in brackets or quotes separate nothing.

    Raises:
        UsageError: Naming what was found and what is allowed.
    """
    key, equals, rest = text.partition("=")
    key = key.strip()
    if not equals or _KEY.fullmatch(key) is None:
        raise UsageError(
            f"found {text[:80]!r}; allowed is KEY=VALUE,VALUE,…, as cluster.nodes=5,50 or"
            " steps[0].loss.rate=1%,5%"
        )
    parts = list(_split(key, rest))
    _check_decimal_comma(key, parts)
    values = [value.strip() for value in parts]
    if not all(values):
        raise UsageError(f"{key}: found an empty value in {rest[:80]!r}")
    if again := next((value for value in values if values.count(value) > 1), None):
        raise UsageError(f"{key}: found {again[:80]!r} twice")
    return Setting(key, tuple(values))


def _check_decimal_comma(key: str, values: Sequence[str]) -> None:
    """Reject `1,5%`, which would mean 100% and 5%, and `0,05`. `0,5%` is 0% and 5%."""
    for first, second in pairwise(values):
        # Keep leading spaces in `digits`: `1, 5s` is clearly two values.
        whole, digits = first.strip(), second.rstrip()
        unit = digits.lstrip("0123456789").strip()
        has_leading_zero = re.match(r"0\d", digits) is not None
        advice = comma_advice(f"{whole},{digits}")
        if advice and (has_leading_zero or (unit and int(whole))):
            two = f"`{whole}{unit},{digits}`" if unit else f"`{whole}, {digits}`"
            raise UsageError(
                f"{key}: '{whole},{digits}' is ambiguous; {advice} for one value, {two} for two"
            )
    stripped = [value.strip() for value in values]
    if "1" in stripped and any(value.endswith("%") for value in stripped):
        raise UsageError(f"{key}: 1 is ambiguous in a list of percentages; write `1%` or `100%`")


def _split(key: str, text: str) -> Iterator[str]:
    """The parts between the commas that stand outside of brackets and quotes."""
    depth, quote, start = 0, "", 0
    for place, letter in enumerate(text):
        if quote:
            quote = "" if letter == quote else quote
        elif letter in "\"'":
            quote = letter
        elif letter in _OPENING:
            depth += 1
        elif letter in _CLOSING:
            depth -= 1
        elif letter == "," and depth == 0:
            yield text[start:place]
            start = place + 1
    if depth or quote:
        raise UsageError(f"{key}: a bracket or quote is not closed in {text[:80]!r}")
    yield text[start:]


def _parts(key: str) -> list[str | int]:
    return [int(found[1]) if found[1] else found[2] for found in _PART.finditer(key)]


def _value_node(key: str, text: str) -> yaml.Node:
    """The value as YAML; what has neither brackets nor quotes is text, whatever it begins with."""
    if text[0] not in "\"'" + _OPENING:
        return yaml.ScalarNode("tag:yaml.org,2002:str", text, _MARK, _MARK)
    try:
        node = compose(f"value: {text}".encode(errors="surrogatepass"), key).value[0][1]
    except ConfigError as error:
        raise UsageError(f"--set {error}") from None
    _mark(node)
    return node  # type: ignore[no-any-return]  # types-PyYAML does not know a mapping's values


def _mark(node: yaml.Node, folder: Path = Path()) -> None:
    """Say that a value and all in it stand in no file; traces are looked for in a folder."""
    node.start_mark = _MARK
    if isinstance(node, yaml.MappingNode):
        for name, value in node.value:
            if name.value in TRACES and isinstance(value, yaml.ScalarNode):
                value.value = str(folder / value.value)
            _mark(name, folder)
            _mark(value, folder)
    elif isinstance(node, yaml.SequenceNode):
        for one in node.value:
            _mark(one, folder)


def _replaced(
    node: yaml.Node | None, parts: Sequence[str | int], value: yaml.Node, at: str
) -> yaml.Node:
    """A copy of a node with another value at a place below it; the node itself stays as it is.

    Args:
        node: None if the file has nothing there.
        parts: The way down to the value.
        value: What shall stand there.
        at: The dotted name of the node.
    """
    if not parts:
        return value
    part, *rest = parts
    if isinstance(part, int):
        items = _items(node)
        if part >= len(items):
            raise UsageError(f"--set {at}[{part}]: the file has {len(items)} there, from 0 on")
        items[part] = _replaced(items[part], rest, value, f"{at}[{part}]")
        return yaml.SequenceNode("tag:yaml.org,2002:seq", items, _mark_of(node), None)
    below = f"{at}.{part}" if at else part
    pairs = _pairs(node, part, at)
    for place, (name, old) in enumerate(pairs):
        if isinstance(name, yaml.ScalarNode) and _standard(name.value) == _standard(part):
            key = name if name.value == part else _key_node(part)
            pairs[place] = key, _replaced(old, rest, value, below)
            break
    else:
        pairs.append((_key_node(part), _replaced(None, rest, value, below)))
    return yaml.MappingNode("tag:yaml.org,2002:map", pairs, _mark_of(node), None)


def _standard(key: str) -> str:
    return STANDARD_KEYS.get(key, key)


def _with_network(root: yaml.Node, folder: Path) -> yaml.Node:
    """The same scenario with the network in it, if it only names a description."""
    for name, named in _pairs(root, "network", ""):
        is_network = isinstance(name, yaml.ScalarNode) and name.value == "network"
        if is_network and isinstance(named, yaml.ScalarNode) and not is_empty(named):
            path, network = network_tree(folder / named.value)
            _mark(network, path.parent.absolute())
            return _replaced(root, ["network"], network, "")
    return root


def _items(node: yaml.Node | None) -> list[yaml.Node]:
    """The elements of a list; one may stand without its brackets."""
    if isinstance(node, yaml.SequenceNode):
        return list(node.value)
    return [] if node is None or is_empty(node) else [node]


def _pairs(node: yaml.Node | None, part: str, at: str) -> list[tuple[yaml.Node, yaml.Node]]:
    """The keys and values at a node; short forms are spelt out."""
    if isinstance(node, yaml.MappingNode):
        return list(node.value)
    if node is None or is_empty(node):
        return []
    if isinstance(node, yaml.ScalarNode) and node.value == part:  # a bare word, as `- heal`
        return [(node, yaml.ScalarNode("", "", _MARK, _MARK))]
    word = at.rpartition(".")[2]
    kind = STEPS.get(word) or CHECKS.get(word)
    if kind is None or not kind.SHORT:
        raise UsageError(f"--set {at}.{part}: the file has {show(node)} at {at}; set that instead")
    return [(_key_node(kind.SHORT), node)]


def _key_node(name: str) -> yaml.ScalarNode:
    return yaml.ScalarNode("tag:yaml.org,2002:str", name, _MARK, _MARK)


def _mark_of(node: yaml.Node | None) -> yaml.Mark:
    return _MARK if node is None else node.start_mark

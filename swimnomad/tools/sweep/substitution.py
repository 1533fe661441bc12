"""Substitutes values into the YAML nodes of a scenario file, without changing the original."""

import re
from collections.abc import Sequence
from pathlib import Path

import yaml

from swimnomad.base.yaml_nodes import compose, is_empty, plain_bool
from swimnomad.errors import MalformedDocument
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.document import show
from swimnomad.scenario.files.link_values import TRACES
from swimnomad.scenario.files.network_file import network_tree
from swimnomad.scenario.files.validate_form import accepts_true
from swimnomad.scenario.steps import STEPS
from swimnomad.tools.sweep.settings import SettingError, key_parts

SUBSTITUTED_LINE = 0
"""The line that errors give for a substituted value. It cannot occur in a file."""
_ENTRY = re.compile(r"(?:\]|\bafter|\bwait|\bsteps|\bexpect)\.[^.]+$")
"""The end of the dotted name of a step or a check."""
_MARK = yaml.Mark("", 0, SUBSTITUTED_LINE - 1, 0, None, 0)


def with_value(root: yaml.Node, key: str, text: str, directory: Path) -> yaml.Node:
    """Return a copy of a file with another value for a key. `directory` is that of the file.

    Raises:
        SettingError: If the value is malformed, or the key leads nowhere.
    """
    parts = key_parts(key)
    if parts[0] == "network" and len(parts) > 1:
        root = _with_network(root, directory)
    return _replaced(root, parts, _value_node(key, text), "")


def value_at(root: yaml.Node, key: str, directory: Path) -> str | None:
    """Return the single value that a file has for a key, if any; see `with_value`."""
    parts, at = key_parts(key), ""
    node: yaml.Node | None = _with_network(root, directory) if parts[0] == "network" else root
    for part in parts:
        if isinstance(part, int):
            node = next(iter(_items(node)[part:]), None)
        else:
            pairs = _pairs(node, part, at)
            node = next((value for name, value in pairs if name.value == part), None)
            at = f"{at}.{part}"
    return str(node.value) if isinstance(node, yaml.ScalarNode) else None


def without_timings(root: yaml.MappingNode) -> yaml.MappingNode:
    """Remove the file's profile and scale, so that those of a product apply."""
    cluster = next((value for name, value in root.value if name.value == "cluster"), None)
    kept = [pair for pair in _pairs(cluster, "", "") if pair[0].value not in ("profile", "scale")]
    section = yaml.MappingNode("tag:yaml.org,2002:map", kept, _mark_of(cluster), None)
    changed = _replaced(root, ["cluster"], section, "")
    assert isinstance(changed, yaml.MappingNode)
    return changed


def _value_node(key: str, text: str) -> yaml.Node:
    """Parse a value as YAML if it has brackets or quotes, and as a plain scalar otherwise."""
    if text[0] not in "\"'[{":
        if key == "cluster.config":  # Relative to the working directory, not to the scenario.
            text = str(Path(text).absolute())
        return yaml.ScalarNode("tag:yaml.org,2002:str", text, _MARK, _MARK)
    try:
        node = compose(f"value: {text}".encode(errors="surrogatepass"), key).value[0][1]
    except MalformedDocument as error:
        raise SettingError(error.location, error.problem) from None
    _mark(node)
    return node  # type: ignore[no-any-return]  # types-PyYAML leaves mapping values untyped


def _mark(node: yaml.Node, directory: Path = Path()) -> None:
    """Mark a node tree as substituted, and set the directory in which to find trace files."""
    node.start_mark = _MARK
    if isinstance(node, yaml.MappingNode):
        for name, value in node.value:
            if name.value in TRACES and isinstance(value, yaml.ScalarNode):
                value.value = str(directory / value.value)
            _mark(name, directory)
            _mark(value, directory)
    elif isinstance(node, yaml.SequenceNode):
        for one in node.value:
            _mark(one, directory)


def _replaced(
    node: yaml.Node | None, parts: Sequence[str | int], value: yaml.Node, at: str
) -> yaml.Node:
    """Return a copy of a YAML node with one nested value replaced.

    Args:
        node: The original node, or None if the file omits it.
        parts: Path from the node to the value.
        value: The replacement.
        at: Dotted name of the node, for error messages.
    """
    if not parts:
        return value
    part, *rest = parts
    if isinstance(part, int):
        items = _items(node)
        if part >= len(items):
            raise SettingError(
                f"{at}[{part}]", f"index out of range for a list of length {len(items)}"
            )
        items[part] = _replaced(items[part], rest, value, f"{at}[{part}]")
        return yaml.SequenceNode("tag:yaml.org,2002:seq", items, _mark_of(node), None)
    below = f"{at}.{part}" if at else part
    pairs = _pairs(node, part, at)
    for place, (name, old) in enumerate(pairs):
        if isinstance(name, yaml.ScalarNode) and name.value == part:
            pairs[place] = name, _replaced(old, rest, value, below)
            break
    else:
        pairs.append((_key_node(part), _replaced(None, rest, value, below)))
    return yaml.MappingNode("tag:yaml.org,2002:map", pairs, _mark_of(node), None)


def _with_network(root: yaml.Node, directory: Path) -> yaml.Node:
    """Inline the network description if the scenario refers to one by name."""
    for name, named in _pairs(root, "network", ""):
        is_network = isinstance(name, yaml.ScalarNode) and name.value == "network"
        if is_network and isinstance(named, yaml.ScalarNode) and not is_empty(named):
            path, network = network_tree(directory / named.value)
            _mark(network, path.parent.absolute())
            return _replaced(root, ["network"], network, "")
    return root


def _items(node: yaml.Node | None) -> list[yaml.Node]:
    """Return the items of a list node, treating any other node as a single item."""
    if isinstance(node, yaml.SequenceNode):
        return list(node.value)
    return [] if node is None or is_empty(node) else [node]


def _pairs(node: yaml.Node | None, part: str, at: str) -> list[tuple[yaml.Node, yaml.Node]]:
    """Return the key-value pairs of a node, expanding shorthand forms."""
    if isinstance(node, yaml.MappingNode):
        return list(node.value)
    if node is None or is_empty(node):
        return []
    if isinstance(node, yaml.ScalarNode) and node.value == part:  # a bare word, as `- heal`
        return [(node, yaml.ScalarNode("", "", _MARK, _MARK))]
    word = at.rpartition(".")[2]
    if word == "policy":
        return [(_key_node("name"), node)]
    kind = STEPS.get(word) or CHECKS.get(word)
    if (kind is None or accepts_true(kind)) and plain_bool(node) and _ENTRY.search(at):
        return []
    if kind is None or not kind.SHORT:
        raise SettingError(f"{at}.{part}", f"{at} is {show(node)}, not a mapping; set {at} instead")
    return [(_key_node(kind.SHORT), node)]


def _key_node(name: str) -> yaml.ScalarNode:
    return yaml.ScalarNode("tag:yaml.org,2002:str", name, _MARK, _MARK)


def _mark_of(node: yaml.Node | None) -> yaml.Mark:
    return _MARK if node is None else node.start_mark

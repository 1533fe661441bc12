"""Pairs the typed values of a loaded scenario with the YAML nodes that they were read from.

Code that edits a file can then select values by their meaning. The name of a key is not enough: a
tag may be called `timeout`, and an event `node-3`.
"""

from collections.abc import Iterator, Mapping
from copy import copy
from typing import NamedTuple

import msgspec
import yaml

from swimnomad.scenario.files.validate_form import arguments_of
from swimnomad.scenario.spec.problem import fields_of
from swimnomad.scenario.steps.base.check import Condition, Expectation
from swimnomad.scenario.steps.base.step import TimedStep


class WrittenField(NamedTuple):
    """A field that the file sets, or one element of a list of structs or of lists."""

    owner: msgspec.Struct
    name: str
    value: object
    node: yaml.Node


def written_fields(owner: msgspec.Struct, node: yaml.Node) -> Iterator[WrittenField]:
    """Yield the fields that `node` sets in the struct that was read from it, at any depth."""
    names = {key: field.name for key, field in fields_of(type(owner)).items()}
    if isinstance(owner, TimedStep | Expectation | Condition):
        names[owner.word] = "args"
    for key, child in arguments_of(type(owner), node).items():
        if name := names.get(key):
            yield from _with_parts(WrittenField(owner, name, getattr(owner, name), child))


def _with_parts(field: WrittenField) -> Iterator[WrittenField]:
    value, node = field.value, field.node
    if isinstance(value, tuple) and value and isinstance(value[0], msgspec.Struct | tuple):
        nodes = node.value if isinstance(node, yaml.SequenceNode) else [node]
        for element, element_node in zip(value, nodes, strict=True):
            yield from _with_parts(field._replace(value=element, node=element_node))
    else:
        yield field
        if isinstance(value, msgspec.Struct):
            yield from written_fields(value, node)


def copy_tree[Node: yaml.Node](node: Node, replacements: Mapping[yaml.Node, yaml.Node]) -> Node:
    """Copy a tree, and replace some nodes below its root. Each alias gets its own copy."""

    def copy_child(child: yaml.Node) -> yaml.Node:
        return replacements.get(child) or copy_tree(child, replacements)

    copied = copy(node)
    if isinstance(node, yaml.SequenceNode):
        copied.value = [copy_child(child) for child in node.value]
    elif isinstance(node, yaml.MappingNode):
        copied.value = [(key, copy_child(child)) for key, child in node.value]
    return copied


def node_of(value: object, position: yaml.Node) -> yaml.Node:
    """Convert a value to YAML nodes, whose errors are reported at the line of `position`."""
    root = yaml.representer.SafeRepresenter(sort_keys=False).represent_data(value)
    unmarked = [root]
    while unmarked:
        node = unmarked.pop()
        node.start_mark = position.start_mark
        if isinstance(node, yaml.SequenceNode):
            unmarked += node.value
        elif isinstance(node, yaml.MappingNode):
            unmarked += [part for pair in node.value for part in pair]
    return root


def set_key(mapping: yaml.Node, key: str, value: object) -> None:
    """Add or replace a key of a mapping, in place."""
    others = [pair for pair in mapping.value if pair[0].value != key]
    mapping.value = others + node_of({key: value}, mapping).value

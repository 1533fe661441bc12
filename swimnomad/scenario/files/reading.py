"""Converts YAML nodes to typed values.

The type annotations of the scenario classes drive the conversion:

- A struct is a mapping of its fields. If its class names a `SHORT` field, a scalar or list is
  short for that field, so `kill: node-3` means `kill: {target: node-3}`.
- A tuple is a list, or a single element.
- A latency is a duration or a distribution; see `link_values.py`.
- `Duration` and `Share` are floats, in the syntax of `units.py`.

YAML's own booleans and dates are ignored: a scalar stays text until a type asks for something else.
"""

import types
import typing
from collections.abc import Callable, Collection, Mapping
from functools import cache
from pathlib import Path
from typing import Annotated, Any, Literal

import msgspec
import yaml

from swimnomad.base.faults import Bandwidth
from swimnomad.base.latency import Latency
from swimnomad.base.suggestions import choices
from swimnomad.base.values import Value
from swimnomad.base.yaml_nodes import is_empty
from swimnomad.errors import UsageError
from swimnomad.products.product import Product
from swimnomad.protocol.gossip_settings import SET_ELSEWHERE
from swimnomad.scenario.files.document import Document, show
from swimnomad.scenario.files.errors import Errors, read_each
from swimnomad.scenario.spec.problem import fields_of
from swimnomad.scenario.spec.quantities import Share
from swimnomad.scenario.spec.scalars import (
    QUANTITIES,
    SCALARS,
    parse_count,
    parse_int,
    parse_key,
    parse_product,
)
from swimnomad.scenario.spec.settings import SETTING_KINDS
lazy from swimnomad.scenario.files.link_values import read_bandwidth, read_latency

_Node = yaml.Node


class Reader(Document):
    """Converts the nodes of one document. `Document` describes the other arguments.

    Args:
        has_nomad_clients: Whether `cluster.clients` are Nomad's, whatever the product.

    Attributes:
        product: The cluster's product, whose own names of settings are accepted.
        has_own_names: Whether the nodes have got their names from the cluster's `config`.
        read_policy: Reads the name of a policy, which depends on the modules of the file.
    """

    def __init__(
        self,
        source: str,
        folder: Path | None = None,
        *,
        is_trusted: bool = False,
        has_nomad_clients: bool = False,
    ) -> None:
        super().__init__(source, folder, is_trusted=is_trusted)
        self.has_nomad_clients = has_nomad_clients
        self.product: Product | None = None
        self.has_own_names = False
        self.read_policy: Callable[[_Node, str], object]

    def read(self, node: _Node, kind: Any, key: str) -> Any:  # noqa: ANN401 - any type of the model
        """Convert a node to the type `kind`; `key` is its dotted name for errors."""
        self._note(node, key)
        origin = typing.get_origin(kind)
        if origin is Annotated:
            return self._annotated(node, key, typing.get_args(kind)[1])
        if origin in (typing.Union, types.UnionType):
            options = [one for one in typing.get_args(kind) if one is not type(None)]
            assert len(options) == 1, f"{kind} is not a supported field type"
            return None if is_empty(node) else self.read(node, options[0], key)
        if origin is Literal:
            return self._choice(node, key, typing.get_args(kind))
        if origin is tuple:
            return self._tuple(node, key, typing.get_args(kind)[0])
        if origin is dict:
            of = typing.get_args(kind)[1]
            return self._mapping(node, key, lambda value, _, full: self.read(value, of, full))
        if kind is Latency:
            return read_latency(self, node, key)
        if kind is Bandwidth:
            return read_bandwidth(self, node, key)
        if isinstance(kind, type) and issubclass(kind, Value):
            return self.struct(node, kind, key)
        return self.quantity(node, key, SCALARS[kind])

    def _annotated(self, node: _Node, key: str, marker: str) -> object:
        if marker == "nodes":
            if isinstance(node, yaml.ScalarNode):
                return self.quantity(node, key, parse_count)
            return self.read(node, tuple[str, ...], key)
        if marker == "selection":
            if isinstance(node, yaml.ScalarNode) and node.value.lstrip("-").isdecimal():
                return self.quantity(node, key, parse_int)
            return self.read(node, tuple[str, ...], key)
        if marker == "target":
            return self.read(node, str, key)
        if marker == "key":
            return self.quantity(node, key, parse_key)
        if marker == "settings":
            return self._settings(node, key)
        if marker == "policy":
            return "" if is_empty(node) else self.read_policy(node, key)
        if marker == "product":
            return "" if is_empty(node) else self.quantity(node, key, parse_product)
        return self.quantity(node, key, QUANTITIES[marker])

    def _mapping(
        self, node: _Node, key: str, read: Callable[[_Node, str, str], object]
    ) -> dict[str, object]:
        """Read every value of a mapping with `read(node, name, dotted name)`."""
        found = self.pairs(node, key)
        values = read_each(found, lambda name: read(found[name], name, f"{key}.{name}"))
        return dict(zip(found, values, strict=True))

    def _settings(self, node: _Node, key: str) -> dict[str, object]:
        """Read settings, and return them under swimnomad's names."""
        settings: dict[str, object] = {}

        def read(value: _Node, written: str, full: str) -> None:
            name = self._setting_name(value, written, full)
            if name in settings:
                self.fail(value, full, f"{name} is already set under its other name")
            settings[name] = self.read(value, SETTING_KINDS[name], full)
            self.alias(f"{key}.{name}", full)

        self._mapping(node, key, read)
        return settings

    def _setting_name(self, node: _Node, name: str, key: str) -> str:
        if name in SET_ELSEWHERE and not (self.product and name in self.product.not_simulated):
            self.fail(node, key, f"cannot be set here; use {SET_ELSEWHERE[name]}")
        if self.product is not None:
            try:
                return self.product.setting(name)
            except UsageError as error:
                self.fail(node, key, str(error))
        if name not in SETTING_KINDS:
            self.fail(node, key, f"unknown setting; expected one of {choices(name, SETTING_KINDS)}")
        return name

    def struct(
        self,
        node: _Node,
        kind: type[msgspec.Struct],
        key: str,
        special: Mapping[str, Callable[[_Node, str], object]] | None = None,
    ) -> Any:  # noqa: ANN401 - a `kind`
        """Convert a mapping, or its short form, to a struct; see `values`."""
        return kind(**self.values(node, kind, key, special))

    def values(
        self,
        node: _Node,
        kind: type[msgspec.Struct],
        key: str,
        special: Mapping[str, Callable[[_Node, str], object]] | None = None,
        others: Collection[str] = (),
    ) -> dict[str, Any]:
        """Return the fields of a struct that a mapping, or its short form, sets.

        `special` has the readers of fields whose types this class does not know, and `others`
        are keys that the caller reads.
        """
        short = getattr(kind, "SHORT", None)
        fields, hints = fields_of(kind), _types_of(kind)
        if isinstance(node, yaml.MappingNode) or is_empty(node):
            found = {name: one for name, one in self.pairs(node, key).items() if name not in others}
        elif short:
            found = {short: node}
        else:
            allowed = f"a mapping with the keys {', '.join(fields)}" if fields else "no value"
            self.fail(node, key, f"expected {allowed}, got {show(node)}")
        if hints.get("rate") == Share:  # Saved files may call it `share`. The last key counts.
            found = {"rate" if name == "share" else name: one for name, one in found.items()}
        errors = Errors()
        values: dict[str, Any] = {}
        for name, value in found.items():
            full = f"{key}.{name}"
            with errors.collect():
                if name not in fields:
                    known = f"one of {choices(name, [*fields, *others])}" if fields else "none"
                    self.fail(value, full, f"unknown key; expected {known}")
                field = fields[name]
                if special is not None and name in special:
                    values[name] = special[name](value, full)
                else:
                    values[field.name] = self.read(value, hints[field.name], full)
        # An unknown key is often the missing one, misspelled.
        for name, field in fields.items() if fields.keys() >= found.keys() else ():
            if field.required and name not in found:
                with errors.collect():
                    self.fail(node, key, f"{name} is missing; the keys are {', '.join(fields)}")
        errors.raise_any()
        return values

    def _tuple(self, node: _Node, key: str, of: Any) -> tuple[Any, ...]:  # noqa: ANN401 - a type
        if isinstance(node, yaml.SequenceNode):
            items = {f"{key}[{place}]": item for place, item in enumerate(node.value)}
            if of is str and all(isinstance(item, yaml.ScalarNode) for item in node.value):
                for full, item in items.items():  # `read` is too slow for thousands of names.
                    self._note(item, full)
                return tuple(item.value for item in node.value)
            return tuple(read_each(items, lambda full: self.read(items[full], of, full)))
        return () if is_empty(node) else (self.read(node, of, key),)

    def _choice(self, node: _Node, key: str, allowed: tuple[str, ...]) -> str:
        text = node.value if isinstance(node, yaml.ScalarNode) else None
        if text not in allowed:
            known = choices(text or "", allowed)
            self.fail(node, key, f"invalid value {show(node)}; expected one of {known}")
        return str(text)


@cache
def _types_of(kind: type[msgspec.Struct]) -> dict[str, Any]:
    return typing.get_type_hints(kind, include_extras=True)

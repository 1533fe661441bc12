"""Converts YAML nodes to typed values, with the file, line and key in every error.

The type annotations of the scenario classes drive the conversion:

- A struct is a mapping of its fields. If its class names a `SHORT` field, a scalar or list is
  short for that field, so `kill: node-3` means `kill: {target: node-3}`.
- A tuple is a list, or a single element.
- A latency is one of `LATENCIES`, `TRACES` or `quantiles` (`docs/reference/scenarios.md`).
- `Duration` and `Share` are floats, in the syntax of `units.py`.

YAML's own booleans and dates are ignored: a scalar stays text until a type asks for something else.
"""

import types
import typing
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import cache, cached_property, partial
from itertools import pairwise
from pathlib import Path
from typing import Annotated, Any, Final, Literal, NoReturn

import msgspec
import yaml

from swimnomad.base.faults import Bandwidth
from swimnomad.base.latency import QUANTILES_MAX, Latency
from swimnomad.base.suggestions import choices
from swimnomad.base.texts import printable
from swimnomad.base.values import Value
from swimnomad.base.yaml_nodes import MERGE_TAG, is_empty
from swimnomad.errors import KeyringError, OutOfRange, UsageError
from swimnomad.products.product import Product
from swimnomad.protocol.gossip_settings import SET_ELSEWHERE
from swimnomad.scenario.files.errors import Errors, FileError, InvalidFile, read_each
from swimnomad.scenario.files.shipped import library_folder
from swimnomad.scenario.spec.problem import Problem, fields_of
from swimnomad.scenario.spec.quantities import NODES_MAX, Share
from swimnomad.scenario.spec.settings import SETTING_KINDS
from swimnomad.scenario.spec.units import (
    comma_advice,
    invalid,
    parse_bytes,
    parse_duration,
    parse_period,
    parse_share,
    parse_signed,
    parse_size,
)
lazy from swimnomad.base.redaction import redact
lazy from swimnomad.products.catalog import product_named
lazy from swimnomad.protocol.gossip_keys import decode_key
lazy from swimnomad.scenario.files.traces import Traces

_Node = yaml.Node
LATENCIES: dict[str, tuple[str, str]] = {
    "constant": ("duration", ""),
    "uniform": ("duration", "duration"),
    "normal": ("duration", "duration"),
    "lognormal": ("duration", "number"),
    "pareto": ("duration", "number"),
}
"""The parameter types of each distribution."""
TRACES = ("trace", "shuffled")
"""The latencies given as a list of delays, replayed in order or sampled at random."""
QUANTILES: Final = "quantiles"
"""The latency given as a mapping from quantiles to delays."""
DISTRIBUTIONS = (*LATENCIES, *TRACES, QUANTILES)


class Reader:
    """Converts the nodes of one document.

    Args:
        source: The document's name in error messages.
        folder: The directory for relative file names; None if the document cannot refer to files.
        is_trusted: Whether errors may quote files outside that directory.
        has_nomad_clients: Whether `cluster.clients` are Nomad's, whatever the product.

    Attributes:
        quotable: The directory whose files errors may quote; None if they may quote any.
        lines: The line of each value by its dotted name, for errors that are found later.
        traces: The delay traces read so far.
        product: The cluster's product, whose own names of settings are accepted.
    """

    def __init__(
        self,
        source: str,
        folder: Path | None = None,
        *,
        is_trusted: bool = False,
        has_nomad_clients: bool = False,
    ) -> None:
        self.folder, self.has_nomad_clients = folder, has_nomad_clients
        self.lines: dict[str, int] = {}
        self._aliases: dict[str, str] = {}
        """Maps each field's dotted name, including aliases, to the name used in the file."""
        self.source = source
        # With a built-in scenario, only the user can have named another file.
        is_built_in = folder is not None and folder.resolve().is_relative_to(library_folder())
        self.quotable = None if is_trusted or is_built_in else folder
        self.product: Product | None = None

    @cached_property
    def traces(self) -> Traces:
        """The traces of latencies that the file has named so far."""
        return Traces(self.folder)

    def fail(self, node: _Node, key: str, text: str) -> NoReturn:
        """Raise an error at the line of a node."""
        raise self._error(node.start_mark.line + 1, key, text)

    def fail_at(self, key: str, text: str) -> NoReturn:
        """Raise an error at the line of a dotted name, falling back to its nearest parent."""
        place = key = self._aliases.get(key, key)
        while place not in self.lines and place:
            place = place[: max(place.rfind("."), place.rfind("["), 0)]
        raise self._error(self.lines.get(place, 1), key, text)

    def alias(self, key: str, written: str) -> None:
        """Report the errors of a value under the dotted name that it has in the file."""
        self._aliases[key] = written

    def report(self, problems: Iterable[Problem]) -> None:
        """Raise `InvalidFile` with the first problem of each value, if there are any."""
        errors, seen = Errors(), set()
        for problem in problems:
            key = self._aliases.get(problem.key, problem.key)
            if key not in seen:
                seen.add(key)
                with errors.collect():
                    self.fail_at(problem.key, problem.text)
        errors.raise_any()

    def _error(self, line: int, key: str, text: str) -> InvalidFile:
        problem = printable(redact(f"{key}: {text}"))
        return InvalidFile([FileError(self.source, line, problem)])

    def pairs(self, node: _Node, key: str) -> dict[str, _Node]:
        """Return the values of a mapping by key. An empty value is an empty mapping."""
        self._note(node, key)
        if is_empty(node):
            return {}
        if not isinstance(node, yaml.MappingNode):
            self.fail(node, key, f"expected a mapping, got {show(node)}")
        self._check_commas(node, key)
        pairs: dict[str, _Node] = {}
        for name, value in node.value:
            if not isinstance(name, yaml.ScalarNode):
                where = key or "the top level"
                self.fail(name, where, f"a key must be text, got {show(name)}")
            full = f"{key}.{name.value}" if key else name.value
            if name.tag == MERGE_TAG:
                self.fail(
                    name, full, "merge keys are not supported; use an alias for the whole value"
                )
            if name.value in pairs:
                self.fail(name, full, "duplicate key")
            pairs[name.value] = value
            self._note(name, full)
        return pairs

    def _check_commas(self, node: yaml.MappingNode, key: str) -> None:
        """Reject `{after: 1,5s}`, which YAML reads as `after: 1` and a key `5s` with no value."""
        for (name, value), (rest, nothing) in pairwise(node.value):
            are_scalars = all(isinstance(one, yaml.ScalarNode) for one in (name, value, rest))
            if node.flow_style and are_scalars and is_empty(nothing):
                text = f"{value.value},{rest.value}"
                if comma_advice(text):
                    full = f"{key}.{name.value}" if key else name.value
                    self.fail(value, full, str(invalid(text, "a number")))

    def items(self, node: _Node, key: str) -> list[_Node]:
        """Return the elements of a list. A single element needs no brackets."""
        self._note(node, key)
        if isinstance(node, yaml.SequenceNode):
            return list(node.value)
        return [] if is_empty(node) else [node]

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
            return self._latency(node, key)
        if kind is Bandwidth:
            return self._bandwidth(node, key)
        if isinstance(kind, type) and issubclass(kind, Value):
            return self.struct(node, kind, key)
        return self.quantity(node, key, _SCALARS[kind])

    def _annotated(self, node: _Node, key: str, marker: str) -> object:
        if marker == "nodes":
            if isinstance(node, yaml.ScalarNode):
                return self.quantity(node, key, _parse_count)
            return self.read(node, tuple[str, ...], key)
        if marker == "selection":
            if isinstance(node, yaml.ScalarNode) and node.value.lstrip("-").isdecimal():
                return self.quantity(node, key, _parse_int)
            return self.read(node, tuple[str, ...], key)
        if marker == "target":
            return self.read(node, str, key)
        if marker == "key":
            return self.quantity(node, key, _parse_key)
        if marker == "settings":
            return self._settings(node, key)
        if marker == "product":
            return "" if is_empty(node) else self.quantity(node, key, _parse_product)
        return self.quantity(node, key, _QUANTITIES[marker])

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
            self._aliases[f"{key}.{name}"] = full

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

    def _note(self, node: _Node, key: str) -> None:
        # The empty node that is synthesized for a bare step name has no position.
        if node.start_mark is not None:
            self.lines.setdefault(key, node.start_mark.line + 1)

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

    def quantity(self, node: _Node, key: str, parse: Callable[[str], Any]) -> Any:  # noqa: ANN401 - what `parse` returns
        """Parse a scalar with `parse`, adding the file, line and key to its errors."""
        if not isinstance(node, yaml.ScalarNode):
            self.fail(node, key, f"expected a single value, got {show(node)}{_quote_advice(node)}")
        try:
            return parse(node.value)
        except InvalidFile as error:  # from a file that this value names
            line = node.start_mark.line + 1
            nested = (self._error(line, key, str(one)).errors[0] for one in error.errors)
            raise InvalidFile(nested) from None
        except UsageError as error:
            self.fail(node, key, str(error))

    def _latency(self, node: _Node, key: str) -> Latency:
        """Parse `5ms`, or a distribution with its parameters, such as `{uniform: [1ms, 3ms]}`."""
        if isinstance(node, yaml.ScalarNode) and not is_empty(node):
            read = parse_or(parse_duration, f"or one of {', '.join(DISTRIBUTIONS)}")
            latency = Latency("constant", self.quantity(node, key, read))
            self._check_range(latency, node, key)
            return latency
        found = self.pairs(node, key)
        for trace in TRACES:
            if list(found) == [trace]:
                return self._trace(found[trace], f"{key}.{trace}", trace)
        if list(found) == [QUANTILES]:
            return self._quantiles(found[QUANTILES], f"{key}.{QUANTILES}")
        if len(found) != 1 or next(iter(found)) not in LATENCIES:
            names = ", ".join(found) or "nothing"
            allowed = choices(names, DISTRIBUTIONS)
            self.fail(node, key, f"invalid latency ({names}); expected 5ms or one of {allowed}")
        ((name, value),) = found.items()
        key = f"{key}.{name}"
        parameters = value.value if isinstance(value, yaml.SequenceNode) else [value]
        wanted = [one for one in LATENCIES[name] if one]
        if len(parameters) != len(wanted):
            what = ", ".join(wanted)
            self.fail(value, key, f"expected a list of the form [{what}], got {show(value)}")
        numbers = [
            self.quantity(item, key, _QUANTITIES[quantity])
            for item, quantity in zip(parameters, wanted, strict=True)
        ]
        latency = msgspec.convert({"kind": name, "a": numbers[0]}, Latency)
        if len(numbers) == 2:
            latency = msgspec.structs.replace(latency, b=numbers[1])
        self._check_range(latency, value, key)
        return latency

    def _quantiles(self, node: _Node, key: str) -> Latency:
        """Parse quantiles such as `{50%: 1ms, 99%: 4ms}`."""
        delays: dict[float, float] = {}
        for name, value in self.pairs(node, key).items():
            try:
                share = parse_share(name)
            except UsageError as error:
                self.fail(value, key, str(error))
            if share in delays:
                self.fail(value, f"{key}.{name}", "duplicate quantile")
            delays[share] = self.quantity(value, f"{key}.{name}", parse_duration)
        if not 2 <= len(delays) <= QUANTILES_MAX:
            allowed = f"2 to {QUANTILES_MAX} quantiles, such as {{50%: 1ms, 99%: 4ms}}"
            self.fail(node, key, f"expected {allowed}, got {len(delays)}")
        shares = tuple(sorted(delays))
        latency = Latency(QUANTILES, values=tuple(map(delays.__getitem__, shares)), shares=shares)
        for (low, less), (high, more) in pairwise(zip(shares, latency.values, strict=True)):
            if more < less:
                found = f"{more:g} s for {high:.6g} after {less:g} s for {low:.6g}"
                self.fail(node, key, f"delays must not decrease, got {found}")
        self._check_range(latency, node, key)
        return latency

    def _trace(self, node: _Node, key: str, kind: str) -> Latency:
        """Parse a list such as `[1ms, 4ms]`, or the name of a trace file."""
        shuffled = kind == "shuffled"
        if isinstance(node, yaml.SequenceNode) and node.value:
            delays = tuple(
                self.quantity(item, f"{key}[{place}]", parse_duration)
                for place, item in enumerate(node.value)
            )
            latency = Latency("trace", values=delays, shuffled=shuffled)
        elif isinstance(node, yaml.ScalarNode) and not is_empty(node):
            read = partial(self.traces.from_file, quotable=self.quotable, shuffled=shuffled)
            latency = self.quantity(node, key, read)
        else:
            found = "nothing" if is_empty(node) or not node.value else show(node)
            allowed = "a list of durations or the name of a trace file"
            self.fail(node, key, f"expected {allowed}, got {found}")
        self._check_range(latency, node, key)
        try:
            self.traces.add(latency)
        except UsageError as error:
            self.fail(node, key, str(error))
        return latency

    def _bandwidth(self, node: _Node, key: str) -> Bandwidth:
        """Parse `10Mbit`, or `{rate: 10Mbit, queue: 64kB}`."""
        if isinstance(node, yaml.ScalarNode) and not is_empty(node):
            found: dict[str, _Node] = {"rate": node}
        else:
            found = self.pairs(node, key)
        for name, value in found.items():
            if name not in ("rate", "queue"):
                self.fail(value, f"{key}.{name}", "unknown key; expected one of rate, queue")
        if "rate" not in found:
            self.fail(node, key, "rate is missing")
        bandwidth = Bandwidth(self.quantity(found["rate"], f"{key}.rate", parse_bytes))
        if "queue" in found:
            queue = self.quantity(found["queue"], f"{key}.queue", parse_bytes)
            bandwidth = msgspec.structs.replace(bandwidth, queue_bytes=int(queue))
        self._check_range(bandwidth, node, key)
        return bandwidth

    def _check_range(self, value: Latency | Bandwidth, node: _Node, key: str) -> None:
        """Raise an error if a distribution or bandwidth parameter is out of range."""
        try:
            value.validate("")
        except OutOfRange as error:
            field = error.field.removeprefix(".")
            place, unit = _PLACES.get(field, field.removeprefix("values")), ""
            if isinstance(value, Latency):
                place = "" if value.kind == "constant" else place
                unit = "" if (field, value.kind) in _BARE else " s"
            allowed = f"{error.low:g} to {error.high:g}{unit}"
            self.fail(node, f"{key}{place}", f"expected {allowed}, got {error.value:g}{unit}")
        except UsageError as error:
            self.fail(node, key, str(error))


_PLACES = {"a": "[0]", "b": "[1]", "rate": ".rate", "queue_bytes": ".queue"}
"""The key suffix in scenario files for each field of a latency or bandwidth."""
_BARE = (("b", "lognormal"), ("b", "pareto"))
"""The latency parameters that are plain numbers rather than durations."""


@cache
def _types_of(kind: type[msgspec.Struct]) -> dict[str, Any]:
    return typing.get_type_hints(kind, include_extras=True)


def show(node: _Node) -> str:
    """Return a short, one-line description of a node for an error message."""
    if isinstance(node, yaml.ScalarNode):
        return repr(redact(node.value)[:80])
    return "a list" if isinstance(node, yaml.SequenceNode) else "a mapping"


def _quote_advice(node: _Node) -> str:
    """Return advice for a placeholder such as `{name}`, which YAML reads as a mapping."""
    if isinstance(node, yaml.MappingNode) and node.flow_style and len(node.value) == 1:
        name, value = node.value[0]
        if isinstance(name, yaml.ScalarNode) and is_empty(value):
            return f'; if it is text, write "{{{name.value[:80]}}}" in quotes'
    return ""


def parse_or(parse: Callable[[str], float], others: str) -> Callable[[str], float]:
    """Wrap a parser so that its errors also mention the alternatives in `others`."""

    def read(text: str) -> float:
        try:
            return parse(text)
        except UsageError as error:
            if comma_advice(text):
                raise
            raise UsageError(f"{error}; {others}") from None

    return read


def _parse_product(text: str) -> str:
    product_named(text)
    return text


def _parse_bool(text: str) -> bool:
    # Accept only YAML 1.2's booleans, so that editors using the schema agree with us.
    if text in ("true", "True", "TRUE"):
        return True
    if text in ("false", "False", "FALSE"):
        return False
    raise UsageError(f"expected true or false, got {text!r}")


def _parse_key(text: str) -> bool | str:
    if text.lower() in ("true", "false", ""):
        return text.lower() == "true"
    try:
        decode_key(text)
    except KeyringError:
        raise UsageError("expected true, false, or a key of 16, 24 or 32 bytes in Base64") from None
    return text


def _parse_int(text: str, allowed: str = "a whole number of up to 9 digits") -> int:
    # `validate.py` checks the range of each field; this limit applies to all of them.
    if not (text.isascii() and text.isdigit() and len(text) <= 9):
        raise UsageError(f"expected {allowed}, got {text[:80]!r}")
    return int(text)


_parse_count = partial(_parse_int, allowed=f"a number from 1 to {NODES_MAX} or a list of names")


def _parse_number(text: str) -> float:
    try:
        number = float(text)
    except ValueError:
        number = -1.0
    if not 0 <= number <= 1e12:
        raise invalid(text, "a number, 0 to 1e12")
    return number


_SCALARS: dict[Any, Callable[[str], Any]] = {
    str: str,
    int: _parse_int,
    float: _parse_number,
    bool: _parse_bool,
}
_QUANTITIES: dict[str, Callable[[str], float]] = {
    "duration": parse_duration,
    "period": parse_period,
    "signed": parse_signed,
    "share": parse_share,
    "bytes": parse_size,
    "number": _parse_number,
}

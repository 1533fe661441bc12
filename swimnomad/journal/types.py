"""Deserialization and JSON Schemas for journal values, driven by type annotations.

Only inputs and configurations are deserialized. Effects are compared as text.
"""

import enum
import types
import typing
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any

import msgspec

from swimnomad.base.names import Address, Stream
from swimnomad.errors import UsageError
from swimnomad.journal import hex_text
from swimnomad.journal.rendering import UNRECORDED_FIELDS
from swimnomad.nomad.gossip import peers as _nomad_events
from swimnomad.protocol.raft import events as _raft_events
from swimnomad.protocol.raft import timers as _raft_timers
from swimnomad.protocol.raft.effects import Effect as RaftEffect
from swimnomad.protocol.raft.effects import Event as RaftEvent
from swimnomad.protocol.raft.inputs import RaftInput
from swimnomad.protocol.serf.events import MemberEvent
from swimnomad.protocol.serf.inputs import SerfInput
from swimnomad.protocol.serf.timers import SerfTimer
from swimnomad.protocol.swim import events as _events
from swimnomad.protocol.swim import timers as _timers
from swimnomad.protocol.swim.effects import Effect, Event
from swimnomad.protocol.swim.inputs import Converge, DeferrableTimer, SwimInput, Timer

Json = dict[str, Any]

KNOWN_MODULES = (_nomad_events, _events, _timers, _raft_events, _raft_timers)
"""Modules imported so that their classes are visible through `__subclasses__`."""

INPUTS: Mapping[str, type[msgspec.Struct]] = {
    kind.__name__: kind for kind in (*typing.get_args(SwimInput), *typing.get_args(SerfInput))
}
EFFECTS: Mapping[str, type[msgspec.Struct]] = {
    kind.__name__: kind for kind in typing.get_args(Effect)
}
RAFT_INPUTS: Mapping[str, type[msgspec.Struct]] = {
    kind.__name__: kind for kind in typing.get_args(RaftInput)
}
RAFT_EFFECTS: Mapping[str, type[msgspec.Struct]] = {
    kind.__name__: kind for kind in typing.get_args(RaftEffect)
}
_BASES = (Event, Timer, DeferrableTimer, SerfTimer, MemberEvent, RaftEvent, _raft_timers.RaftTimer)
_ABSENT = (type(None), msgspec.UnsetType)
_RAFT = "swimnomad.protocol.raft."
_CORE = (
    "swimnomad.protocol.swim.",
    "swimnomad.protocol.serf.",
    "swimnomad.nomad.gossip.peers",
    "swimnomad.nomad.config.tags",
    "swimnomad.protocol.wire.serf_bodies",
    _RAFT,
)


@cache
def hints(kind: type) -> Mapping[str, Any]:
    """Return the annotations of a struct's fields in order, with type arguments filled in."""
    return {field.name: field.type for field in msgspec.structs.fields(kind)}


def subclasses(kind: type) -> Iterator[type]:
    """Yield the concrete classes that a core can use as a `kind`, sorted by name."""
    found: dict[str, type] = {}
    todo: list[type] = [kind]
    while todo:
        below = todo.pop()
        todo += below.__subclasses__()
        if below not in _BASES and below.__module__.startswith(_CORE):
            found[below.__name__] = below
    yield from (found[name] for name in sorted(found))


def read_struct(kind: type, fields: Mapping[str, Any]) -> Any:  # noqa: ANN401 - of class `kind`
    """Build a struct from its JSON fields.

    A field with a default may be absent: the journal may be older than the field.

    Raises:
        UsageError: If a required field is missing, or a value does not match its annotation.
    """
    for field in _required_fields(kind):
        if field not in fields:
            raise UsageError(f"{kind.__name__} is missing the field {field}")
    given = (item for item in hints(kind).items() if item[0] in fields)
    return kind(**{field: read(fields[field], hint) for field, hint in given})


@cache
def _required_fields(kind: type) -> tuple[str, ...]:
    return tuple(field.name for field in msgspec.structs.fields(kind) if field.required)


def _is_optional(kind: type, field: str) -> bool:
    """Return whether a field is left out of a line while it is unset."""
    return msgspec.UnsetType in typing.get_args(hints(kind)[field])


def read(value: Any, hint: Any) -> Any:  # noqa: ANN401 - whatever the annotation says
    """Convert a JSON value to the type given by an annotation.

    Raises:
        UsageError: The value does not match the annotation.
    """
    try:
        return _read(value, hint)
    except (ValueError, TypeError, KeyError, AttributeError) as error:
        raise UsageError(f"{str(value)[:100]!r} is not a {hint}: {error}") from None


def _read(value: Any, hint: Any) -> Any:  # noqa: ANN401 - see `read`
    origin, arguments = typing.get_origin(hint), typing.get_args(hint)
    if origin in (typing.Union, types.UnionType):
        if value is None:
            return None
        named = {kind.__name__: kind for kind in arguments if kind not in _ABSENT}
        return read(value, named[value["type"]] if len(named) > 1 else next(iter(named.values())))
    if origin is typing.Literal:
        return value
    if origin is tuple:
        kinds = arguments if arguments[-1] is not ... else arguments[:1] * len(value)
        return tuple(read(one, kind) for one, kind in zip(value, kinds, strict=True))
    if origin is not None and issubclass(origin, Mapping):
        return {key: read(one, arguments[1]) for key, one in value.items()}
    if hint is bytes:
        return hex_text.from_text(value)
    if hint is Address:
        host, _, port = value.rpartition(":")
        return Address(host.strip("[]"), int(port))
    if hint is Stream:
        side, _, number = value.partition("-")
        return Stream(side == "in", int(number))
    if hint is float:
        return float(value)
    if origin is frozenset:
        return frozenset(read(one, arguments[0]) for one in value)
    if issubclass(hint, enum.Enum):
        return hint(value)
    if issubclass(hint, msgspec.Struct):
        named = {one.__name__: one for one in subclasses(hint)}
        return read_struct(named.get(value["type"], hint), value)
    if type(value) is not hint:
        raise TypeError(type(value).__name__)
    return value


# --- schema ---------------------------------------------------------------------------------------


def schema_of(hint: Any) -> Json:  # noqa: ANN401 - any annotation
    """Return the JSON Schema for a type annotation."""
    origin, arguments = typing.get_origin(hint), typing.get_args(hint)
    if origin in (typing.Union, types.UnionType):
        return {"anyOf": [schema_of(one) for one in arguments if one is not msgspec.UnsetType]}
    if origin is typing.Literal:
        return {"enum": list(arguments)}
    if origin is tuple:
        if arguments[-1] is ...:
            return {"type": "array", "items": schema_of(arguments[0])}
        return {"type": "array", "prefixItems": [schema_of(one) for one in arguments]}
    if origin is frozenset:
        return {"type": "array", "items": schema_of(arguments[0])}
    if origin is not None and issubclass(origin, Mapping):
        return {"type": "object", "additionalProperties": schema_of(arguments[1])}
    if hint in _PLAIN:
        return _PLAIN[hint]
    if issubclass(hint, enum.Enum):
        return {"enum": [one.value for one in hint]}
    named = [{"$ref": f"#/$defs/{definition_name(one)}"} for one in subclasses(hint)]
    return named[0] if len(named) == 1 else {"anyOf": named}


_PLAIN: Mapping[Any, Json] = {
    bytes: {"type": "string", "pattern": hex_text.PATTERN},
    Address: {"type": "string", "description": "host:port, IPv6 in brackets"},
    Stream: {"type": "string", "pattern": "^(in|out)-[0-9]+$"},
    float: {"anyOf": [{"type": "number"}, {"enum": ["inf", "-inf", "nan"]}]},
    int: {"type": "integer"},
    bool: {"type": "boolean"},
    str: {"type": "string"},
    type(None): {"type": "null"},
    object: {},
}


def fields_schema(kind: type) -> Json:
    """Return the schemas of a struct's fields; a roster is stored as its number."""
    if kind is Converge:
        return {"roster": {"type": "integer", "minimum": 1}, "randomizes_phases": _PLAIN[bool]}
    return {
        field: schema_of(hint)
        for field, hint in hints(kind).items()
        if (kind, field) not in UNRECORDED_FIELDS
    }


def summary_of(kind: type) -> str:
    """Return the first line of the docstring of a class, which may have type arguments."""
    return ((typing.get_origin(kind) or kind).__doc__ or "").split("\n")[0]


def definition_name(kind: type) -> str:
    """Return a class's name in `$defs`, with a prefix for Raft classes to avoid clashes."""
    return f"raft.{kind.__name__}" if kind.__module__.startswith(_RAFT) else kind.__name__


def definitions() -> Json:
    """Return the schema of every struct that can be nested in a line, by name."""
    found: dict[str, type] = {}
    lines = [*INPUTS.values(), *EFFECTS.values(), *RAFT_INPUTS.values(), *RAFT_EFFECTS.values()]
    todo: list[Any] = list(lines)
    while todo:
        hint = todo.pop()
        arguments = typing.get_args(hint)
        if arguments:
            todo += [one for one in arguments if one is not ...]
        elif isinstance(hint, type) and issubclass(hint, msgspec.Struct) and hint is not Stream:
            fresh = [one for one in subclasses(hint) if definition_name(one) not in found]
            for one in fresh:
                found[definition_name(one)] = one
                todo += hints(one).values()
    return {
        name: {
            "type": "object",
            "description": summary_of(kind),
            "properties": {"type": {"const": kind.__name__}, **fields_schema(kind)},
            "required": [
                "type",
                *(name for name in fields_schema(kind) if not _is_optional(kind, name)),
            ],
        }
        for name, kind in sorted(found.items())
        if issubclass(kind, Timer) or kind not in lines
    }

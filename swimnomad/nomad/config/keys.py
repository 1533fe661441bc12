"""Descriptions of configuration keys: type, default and merge rule."""

import enum
from collections.abc import Mapping
from typing import Union

import msgspec

from swimnomad.base.values import Value


class KeyKind(enum.Enum):
    """The type of a value, which also determines how multiple sources are merged."""

    TEXT = enum.auto()
    SECRET = enum.auto()
    """A secret string that is never displayed."""
    SWITCH = enum.auto()
    """A boolean that a later source can enable but not disable."""
    FLAG = enum.auto()
    """A boolean that a later source can enable or disable."""
    INT = enum.auto()
    FLOAT = enum.auto()
    DURATION = enum.auto()
    """A duration, written with a unit and stored in seconds."""
    DURATION_TEXT = enum.auto()
    """A duration that `/v1/agent/self` shows as a string."""
    APPENDED = enum.auto()
    """A list of strings; later sources append to it."""
    REPLACED = enum.auto()
    """A list of strings; a later source replaces it."""
    MAP = enum.auto()
    """A map of strings, merged key by key."""
    OPAQUE = enum.auto()
    """A free-form block, merged key by key; only `Key.fields` are type-checked."""
    NAMED = enum.auto()
    """Labelled blocks, such as plugins; a later block replaces one with the same label."""

    @property
    def words(self) -> str:
        """A description of the expected value, for error messages."""
        return _WORDS[self]


_WORDS = {
    KeyKind.TEXT: "a string",
    KeyKind.SECRET: "a string",
    KeyKind.SWITCH: "true or false",
    KeyKind.FLAG: "true or false",
    KeyKind.INT: "a whole number",
    KeyKind.FLOAT: "a number",
    KeyKind.DURATION: 'a duration such as "30s"',
    KeyKind.DURATION_TEXT: 'a duration such as "30s"',
    KeyKind.APPENDED: "a list of strings",
    KeyKind.REPLACED: "a list of strings",
    KeyKind.MAP: "a block of strings",
    KeyKind.OPAQUE: "a block",
    KeyKind.NAMED: "labelled blocks",
}


class Key(Value, frozen=True):
    """The description of a configuration key.

    `shown` is its name in `/v1/agent/self`, or empty if it is hidden. `allowed` restricts it to the
    listed values. If `has_zero` is set, 0 is a real value rather than "unset". `fields` describes
    the known keys of a free-form block.
    """

    kind: KeyKind
    shown: str = ""
    default: object = None
    ours: bool = False
    allowed: tuple[str, ...] = ()
    has_zero: bool = False
    fields: Mapping[str, Key] = msgspec.field(default_factory=dict)


class Block(Value, frozen=True):
    """A block of keys."""

    shown: str
    keys: Mapping[str, Union[Key, Block]]  # noqa: UP007 - msgspec reads it at run time


_CAPITALS = (
    *("acl", "api", "ca", "cni", "cpu", "csi", "gc", "http", "https", "id", "ip", "rpc", "tls"),
    *("ttl", "url", "uuid"),
)
_DEFAULTS: Mapping[KeyKind, object] = {
    **dict.fromkeys((KeyKind.TEXT, KeyKind.SECRET, KeyKind.DURATION_TEXT), ""),
    KeyKind.SWITCH: False,
    KeyKind.INT: 0,
    **dict.fromkeys((KeyKind.FLOAT, KeyKind.DURATION), 0.0),
    KeyKind.MAP: {},
}


def nomad_name(key: str) -> str:
    """Convert a key to Nomad's API naming style: `rpc_addr` becomes `RPCAddr`."""
    return "".join(
        word.upper() if word in _CAPITALS else word.capitalize() for word in key.split("_")
    )


def fields(
    *,
    defaults: Mapping[str, object] = frozendict(),
    shown: Mapping[str, str] = frozendict(),
    within: Mapping[str, Mapping[str, Key]] = frozendict(),
    **kinds: str,
) -> dict[str, Key]:
    """Build the key table of an unimplemented block from key names grouped by kind.

    Args:
        defaults: Default values other than empty, 0 or false.
        shown: Names in `/v1/agent/self` that differ from `nomad_name`.
        within: The known keys of nested free-form blocks.
        kinds: Space-separated key names. A boolean that defaults to true must be a flag, because a
            switch cannot be turned off.
    """
    return {
        name: Key(
            kind := KeyKind[kind_name.upper()],
            shown.get(name, nomad_name(name)),
            defaults.get(name, _DEFAULTS.get(kind)),
            fields=within.get(name, {}),
        )
        for kind_name, names in kinds.items()
        for name in names.split()
    }

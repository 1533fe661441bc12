"""What a key of a configuration file is: its type, its default, how sources are merged."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from types import MappingProxyType
from typing import Union

import msgspec

from swimnomad.base.names import Value


class KeyKind(enum.Enum):
    """Type of a value, and how a later source changes what an earlier one said."""

    TEXT = enum.auto()
    SECRET = enum.auto()
    """Text that is never shown."""
    SWITCH = enum.auto()
    """A boolean that a later source can only switch on."""
    FLAG = enum.auto()
    """A boolean that a later source sets either way."""
    INT = enum.auto()
    FLOAT = enum.auto()
    DURATION = enum.auto()
    """Seconds; written with a unit."""
    DURATION_TEXT = enum.auto()
    """Written and shown as text, used as seconds."""
    APPENDED = enum.auto()
    """A list of strings; later sources add to it."""
    REPLACED = enum.auto()
    """A list of strings; a later source replaces it."""
    MAP = enum.auto()
    """Strings by name; merged key by key."""
    OPAQUE = enum.auto()
    """A block of which only `Key.fields` are known; merged key by key."""
    NAMED = enum.auto()
    """Such blocks by name, as those of plugins and volumes; later ones replace those of a name."""

    @property
    def words(self) -> str:
        """What is allowed, for messages."""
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
    KeyKind.NAMED: "blocks with a name each",
}


class Key(Value, frozen=True):
    """One key.

    `shown` is its name in `/v1/agent/self`, empty if it is not shown there. `allowed` lists the
    only values there are. With `has_zero` 0 is a value like any other, and not a way of saying
    nothing. `fields` are keys within a block that is kept as it was written; others may stand
    there, too.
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
    """What Nomad calls a key in its answers, but for exceptions: `rpc_addr` is `RPCAddr`."""
    return "".join(
        word.upper() if word in _CAPITALS else word.capitalize() for word in key.split("_")
    )


def fields(
    *,
    defaults: Mapping[str, object] = MappingProxyType({}),
    shown: Mapping[str, str] = MappingProxyType({}),
    within: Mapping[str, Mapping[str, Key]] = MappingProxyType({}),
    **kinds: str,
) -> dict[str, Key]:
    """Keys of a block that mean nothing here: for each kind the names.

    Args:
        defaults: Those that are not empty, 0 or false.
        shown: Names in `/v1/agent/self` that are not what `nomad_name` says.
        within: What is known of blocks that are kept as they were written.
        kinds: Names with spaces between them. A switch that is on by default is a flag, or nobody
            could turn it off.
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

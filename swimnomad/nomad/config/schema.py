"""The schema of an agent configuration file: every key with its type and default.

This table drives validation, merging, and the output of `/v1/agent/self`.

Two kinds of keys:

*   Implemented (`Key.ours`): the fields of `AgentConfig` and its blocks. Declare new keys there
    only, using `typing.Annotated` if the type does not determine the `KeyKind`.
*   Foreign: most belong to parts of Nomad that swimnomad does not implement (scheduling, Consul,
    Vault, …). They are accepted and displayed so that existing files load. A few are used
    (`READ_HERE`); the rest are logged as ignored.
"""

import typing
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Literal

import msgspec

from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.foreign_keys import FOREIGN, UNSHOWN
from swimnomad.nomad.config.keys import Block, Key, KeyKind, nomad_name
from swimnomad.protocol.gossip_settings import AGENT_SETTINGS, SHARES

_SHOWN_AS = {
    "server.fake_jobs": "",
    "server.graceful_timeout": "",
    "server.migrate_raft_ids": "",
    "server.remove_unknown_peers": "",
    "name": "NodeName",
    "leave_on_interrupt": "LeaveOnInt",
    "leave_on_terminate": "LeaveOnTerm",
    "advertise": "AdvertiseAddrs",
    "server.retry_max": "RetryMaxAttempts",
    "server.server_join.retry_max": "RetryMaxAttempts",
    "client.server_join.retry_max": "RetryMaxAttempts",
    "client.template": "TemplateConfig",
    "tls": "TLSConfig",
    "tls.http": "EnableHTTP",
    "tls.rpc": "EnableRPC",
    # Nomad does not show its gossip key; the others are swimnomad extensions.
    **dict.fromkeys(("server.encrypt", "acl.enforced", "limits.monitors_max"), ""),
    **dict.fromkeys(("gossip", "http", "rpc"), ""),
    # Added after Nomad 1.0.4.
    **dict.fromkeys(("acl.token_min_expiration_ttl", "acl.token_max_expiration_ttl"), ""),
}
"""Names in `/v1/agent/self` that differ from `nomad_name`; empty hides the key."""
_NO_KEYS = ("dev_mode", "foreign", "files", "checksum")
"""Fields that the loader sets."""
_KINDS = {str: KeyKind.TEXT, int: KeyKind.INT, float: KeyKind.DURATION, Mapping: KeyKind.MAP}


def _keys_of(path: str, config: type[msgspec.Struct] | None) -> dict[str, Key | Block]:
    """Collect a block's implemented keys, foreign keys and nested blocks."""
    prefix = f"{path}." if path else ""
    found: dict[str, Key | Block] = {}
    types = typing.get_type_hints(config, include_extras=True) if config else {}
    for field in msgspec.structs.fields(config) if config else ():
        name, type_ = field.name, types[field.name]
        shown = _SHOWN_AS.get(prefix + name, nomad_name(name))
        block = next((t for t in (type_, *typing.get_args(type_)) if _is_block(t)), None)
        if block:
            found[name] = Block(shown, _keys_of(prefix + name, block))
        elif name not in _NO_KEYS:
            is_own_block = path in _SHOWN_AS and not _SHOWN_AS[path]
            found[name] = _own_key(path, name, type_, field.default, "" if is_own_block else shown)
    found |= {name: key for name, key in FOREIGN.get(path, {}).items() if name not in found}
    for other in FOREIGN:
        parent, _, name = other.rpartition(".")
        if other and parent == path and name not in found:
            found[name] = Block(_SHOWN_AS.get(other, nomad_name(name)), _keys_of(other, None))
    for name, key in UNSHOWN.get(path, {}).items():
        found.setdefault(name, msgspec.structs.replace(key, shown=""))
    return found


def _is_block(type_: object) -> bool:
    return isinstance(type_, type) and issubclass(type_, msgspec.Struct)


def _own_key(path: str, name: str, type_: Any, default: object, shown: str) -> Key:  # noqa: ANN401
    """Build the `Key` for a field of `AgentConfig` or one of its blocks."""
    parts = typing.get_args(type_)
    declared = next((part for part in parts if isinstance(part, KeyKind)), None)
    if type(None) in parts:
        type_ = parts[0]
    origin = typing.get_origin(type_) or type_
    allowed = typing.get_args(type_) if origin is Literal else ()
    is_setting = path == "gossip" and name in AGENT_SETTINGS
    if declared or allowed:
        kind = declared or KeyKind.TEXT
    elif origin is bool:
        # A switch cannot be turned off, so a boolean that defaults to true must be a flag.
        kind = KeyKind.FLAG if default is True or path == "gossip" else KeyKind.SWITCH
    elif origin is tuple:
        kind = KeyKind.REPLACED if is_setting else KeyKind.APPENDED
    else:
        kind = KeyKind.FLOAT if name in SHARES else _KINDS[origin]
    has_zero = is_setting and kind in (KeyKind.INT, KeyKind.FLOAT, KeyKind.DURATION)
    return Key(kind, shown, ours=True, allowed=allowed, has_zero=has_zero)


SCHEMA: Mapping[str, Key | Block] = _keys_of("", AgentConfig)
"""The top-level keys of a configuration file."""

OPEN_BLOCKS = ("client.template", "consul", "sentinel", "vault")
"""Blocks in which unknown keys are accepted and reported as having no effect.

Nomad 1.11 ignores unknown keys in them, so existing files may contain some. It does the same in
`limits` and `rpc`, but swimnomad uses those blocks, so a typo would silently drop a setting.
"""

READ_HERE = (
    "autopilot.",
    *("client.meta", "client.node_class"),
    *("server.heartbeat_grace", "server.min_heartbeat_ttl", "server.failover_heartbeat_ttl"),
    *("server.max_heartbeats_per_second", "server.node_gc_threshold", "server.raft_multiplier"),
    "server.rejoin_after_leave",
    *("telemetry.collection_interval", "telemetry.disable_hostname", "telemetry.filter_default"),
    *("telemetry.prefix_filter", "telemetry.publish_node_metrics", "telemetry.use_node_name"),
)
"""Foreign keys, or key prefixes, that swimnomad does use."""


def idle_keys(foreign: Iterable[str]) -> Iterator[str]:
    """Yield the foreign keys that have no effect in swimnomad."""
    return (path for path in foreign if not path.startswith(READ_HERE))


def walk(keys: Mapping[str, Key | Block] = SCHEMA, prefix: str = "") -> Iterator[tuple[str, Key]]:
    """Yield every key with its dotted path, in schema order."""
    for name, item in keys.items():
        if isinstance(item, Block):
            yield from walk(item.keys, f"{prefix}{name}.")
        else:
            yield f"{prefix}{name}", item

"""The agent configuration as shown by `/v1/agent/self`, with Nomad's names and types.

Durations are integer nanoseconds, secrets are redacted, and the gossip key is omitted.
"""

from collections.abc import Mapping

from swimnomad.base.durations import duration_text
from swimnomad.base.values import REDACTED
from swimnomad.nomad.config.agent import AgentConfig, Service
from swimnomad.nomad.config.blocks import ServerJoin
from swimnomad.nomad.config.keys import Block, Key, KeyKind
from swimnomad.nomad.config.schema import SCHEMA
from swimnomad.nomad.config.tags import NOMAD_VERSION

Json = dict[str, object]


_SERVICES: dict[str, Service] = {"HTTP": "http", "RPC": "rpc", "Serf": "serf"}

_CONNECT_META = {
    "connect.log_level": "info",
    "connect.proxy_concurrency": "1",
    "connect.sidecar_image": "envoyproxy/envoy:v${NOMAD_envoy_version}",
    "connect.gateway_image": "envoyproxy/envoy:v${NOMAD_envoy_version}",
}
"""A client agent's default metadata."""

_DEV_FOREIGN: Mapping[str, object] = {
    "client.options": {"driver.raw_exec.enable": "true", "driver.docker.volumes": "true"},
    "client.network_interface": "lo",
    "client.gc_interval": 600.0,
    "client.gc_disk_usage_threshold": 99.0,
    "client.gc_inode_usage_threshold": 99.0,
    "telemetry.prometheus_metrics": True,
    "telemetry.publish_allocation_metrics": True,
    "telemetry.publish_node_metrics": True,
    "disable_anonymous_signature": True,
}
"""Defaults of foreign keys that differ in dev mode."""


def describe_config(config: AgentConfig) -> Json:
    """Return the merged configuration as a JSON object."""
    shown = _describe_block(config, SCHEMA, "")
    tls = shown["TLSConfig"]
    assert isinstance(tls, dict)
    tls["Checksum"] = config.tls.checksum
    if not (config.server.enabled or config.tls.http or config.tls.rpc):
        tls["KeyLoader"] = None  # Nomad creates it only for servers or when TLS is on
    shown["Addresses"] = {name: config.bind(key).host for name, key in _SERVICES.items()}
    shown["AdvertiseAddrs"] = {
        # Only servers gossip: a client's setting for it is shown as it was written.
        name: config.advertise.serf
        if key == "serf" and not config.server.enabled
        else str(config.advertised(key))
        for name, key in _SERVICES.items()
    }
    if config.data_dir and not shown["PluginDir"]:
        shown["PluginDir"] = f"{config.data_dir}/plugins"
    return shown | {
        "DevMode": config.dev_mode,
        "Files": list(config.files) or None,
        "Version": {
            "Revision": "",
            "Version": NOMAD_VERSION,
            "VersionMetadata": "",
            "VersionPrerelease": "",
        },
    }


def _describe_block(config: AgentConfig, keys: Mapping[str, Key | Block], prefix: str) -> Json:
    shown: Json = {}
    for name, item in keys.items():
        path = prefix + name
        if isinstance(item, Block):
            if item.shown:
                shown[item.shown] = _describe_block(config, item.keys, f"{path}.")
        elif item.shown:
            shown[item.shown] = _describe(path, item, _value_of(config, path, item))
    shown.update(_CONSTANTS.get(prefix, {}))
    return shown


_CONSTANTS: Mapping[str, Json] = {
    "tls.": {"KeyLoader": {}},
    "vault.": {"ConnectionRetryIntv": 30_000_000_000},
}
"""Constant fields that have no corresponding configuration key."""


def _value_of(config: AgentConfig, path: str, key: Key) -> object:
    if key.ours:
        value: object = config
        for part in path.split("."):
            value = getattr(value, part)
            if value is None:  # server_join was not given: its defaults are shown
                value = ServerJoin()
        return value
    if path == "server.rejoin_after_leave" and config.server.enabled:
        return config.rejoins_after_leave
    default = _DEV_FOREIGN.get(path, key.default) if config.dev_mode else key.default
    if path == "client.meta" and config.client.enabled:
        default = _CONNECT_META
    value = config.foreign.get(path, default)
    if key.kind is KeyKind.MAP and isinstance(value, Mapping) and isinstance(default, Mapping):
        return {**default, **value}
    return value


_NULL_IF_EMPTY = (
    "server.server_join.start_join",
    "client.server_join.start_join",
    "client.servers",
)
"""Lists that Nomad shows as null rather than [] when they are empty."""


def _describe(path: str, key: Key, value: object) -> object:
    match key.kind:
        case KeyKind.SECRET:
            return REDACTED if value else ""
        case KeyKind.DURATION if isinstance(value, int | float):
            return round(value * 1e9)
        case KeyKind.DURATION_TEXT if isinstance(value, int | float):
            return duration_text(value)
        case KeyKind.APPENDED | KeyKind.REPLACED if isinstance(value, tuple):
            return None if not value and path in _NULL_IF_EMPTY else list(value)
        case _:
            return value

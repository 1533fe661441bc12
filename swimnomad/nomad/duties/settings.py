"""The settings of a leader's duties that a configuration file gives."""

from __future__ import annotations

from swimnomad.base.durations import parse_duration
from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.duties.copied import NOWHERE, CopySource
from swimnomad.nomad.duties.garbage import NODE_THRESHOLD
from swimnomad.nomad.duties.heartbeats import HeartbeatSettings


def heartbeat_settings(config: AgentConfig) -> HeartbeatSettings:
    """How heartbeats are asked for; keys of the `server` block, 0 means the default."""
    given = {
        name: value
        for name, key in (
            ("grace", "server.heartbeat_grace"),
            ("ttl_min", "server.min_heartbeat_ttl"),
            ("failover_ttl", "server.failover_heartbeat_ttl"),
            ("per_second_max", "server.max_heartbeats_per_second"),
        )
        if (value := _number(config, key)) > 0
    }
    return HeartbeatSettings(**given)


def node_threshold(config: AgentConfig) -> float:
    """Seconds that a client node has been down for before it is forgotten.

    Raises:
        UsageError: The configuration gives no duration.
    """
    text = config.foreign.get("server.node_gc_threshold")
    return parse_duration(text) if isinstance(text, str) and text else NODE_THRESHOLD


def autopilot_config(config: AgentConfig) -> AutopilotConfig:
    """The autopilot settings that a region's first leader stores: the `autopilot` block."""
    default = AutopilotConfig()
    foreign = config.foreign

    def flag(key: str, otherwise: bool) -> bool:
        value = foreign.get(f"autopilot.{key}")
        return value if isinstance(value, bool) else otherwise

    def signed(key: str, otherwise: float) -> float:
        path = f"autopilot.{key}"
        return _number(config, path) if path in foreign else otherwise

    def number(key: str, otherwise: float) -> float:
        return max(0.0, signed(key, otherwise))

    return AutopilotConfig(
        cleanup_dead_servers=flag("cleanup_dead_servers", default.cleanup_dead_servers),
        # Below 0 it means, as with Nomad, that nobody is ever healthy.
        last_contact_threshold=signed("last_contact_threshold", default.last_contact_threshold),
        max_trailing_logs=int(number("max_trailing_logs", default.max_trailing_logs)),
        min_quorum=int(number("min_quorum", default.min_quorum)),
        server_stabilization_time=number(
            "server_stabilization_time", default.server_stabilization_time
        ),
        enable_redundancy_zones=flag("enable_redundancy_zones", False),
        disable_upgrade_migration=flag("disable_upgrade_migration", False),
        enable_custom_upgrades=flag("enable_custom_upgrades", False),
    )


def replication_source(config: AgentConfig) -> CopySource:
    """Where policies and global tokens are copied from, if this region does not have its own."""
    region = config.authoritative_region
    if not config.acl.enabled or region == config.region:
        return NOWHERE
    return CopySource(region, config.acl.replication_token)


def _number(config: AgentConfig, key: str) -> float:
    value = config.foreign.get(key, 0.0)
    return float(value) if isinstance(value, int | float) else 0.0

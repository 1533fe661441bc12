"""Settings for the leader's duties, read from the agent configuration."""

from swimnomad.base.durations import parse_duration
from swimnomad.nomad.api.operators import AutopilotConfig
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.duties.copied import NOWHERE, CopySource
from swimnomad.nomad.duties.garbage import NODE_THRESHOLD
from swimnomad.nomad.timings import HeartbeatSettings


def heartbeat_settings(config: AgentConfig) -> HeartbeatSettings:
    """Return the heartbeat settings from the `server` block, where 0 selects the default."""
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
    """Return the seconds that a client node must be down before it is garbage collected.

    Raises:
        UsageError: The configured value is not a duration.
    """
    text = config.foreign.get("server.node_gc_threshold")
    return parse_duration(text) if isinstance(text, str) and text else NODE_THRESHOLD


def autopilot_config(config: AgentConfig) -> AutopilotConfig:
    """Return the settings in the `autopilot` block, which a region's first leader stores."""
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
        # As in Nomad, a negative threshold makes every server unhealthy.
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
    """Return the ACL replication source, or `NOWHERE` if this region does not replicate."""
    region = config.authoritative_region
    if not config.acl.enabled or region == config.region:
        return NOWHERE
    return CopySource(region, config.acl.replication_token)


def _number(config: AgentConfig, key: str) -> float:
    value = config.foreign.get(key, 0.0)
    return float(value) if isinstance(value, int | float) else 0.0

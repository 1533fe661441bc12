"""The settings of an agent outside its gossip layer: Raft, heartbeats, ring, key and address."""

from collections.abc import Mapping
from typing import Annotated, Any

from swimnomad.base.values import Value
from swimnomad.nomad.timings import GRACEFUL_TIMEOUT, HeartbeatSettings
from swimnomad.protocol.raft.config import MULTIPLIER_MAX, RaftConfig

Key = Annotated[bool | str, "key"]
"""A gossip key in Base64, True for the cluster's key, or False for no encryption."""

OWN_SERVER_TYPES: Mapping[str, Any] = frozendict(
    {"graceful_timeout": float, "migrate_raft_ids": bool, "remove_unknown_peers": bool}
)
"""The type of each setting in the `server` block that only swimnomad has."""
SNAPSHOT_TYPES: Mapping[str, Any] = frozendict(
    {"raft_snapshot_interval": float, "raft_snapshot_threshold": int, "raft_trailing_logs": int}
)
"""The type of each setting that only swimnomad's simulated servers have."""
RAFT_TYPES: Mapping[str, Any] = frozendict(
    {
        "raft_multiplier": int,
        "raft_protocol": int,
        "raft_prevote_disabled": bool,
        "cleanup_dead_servers": bool,
        "min_quorum": int,
        "server_stabilization_time": float,
        **OWN_SERVER_TYPES,
        **SNAPSHOT_TYPES,
    }
)
"""The type of each setting that only servers use."""
AUTOPILOT_SETTINGS = ("cleanup_dead_servers", "min_quorum", "server_stabilization_time")
"""The settings that are in the `autopilot` block."""
RANGES = {
    "raft_multiplier": range(1, MULTIPLIER_MAX + 1),
    "raft_protocol": range(2, 4),
    "num_tokens": range(1, 10_001),
    "replication_factor": range(1, 101),
}
"""The valid range of each bounded integer setting."""
HEARTBEAT_TYPES: Mapping[str, Any] = frozendict(
    {
        "heartbeat_grace": float,
        "min_heartbeat_ttl": float,
        "max_heartbeats_per_second": int,
        "failover_heartbeat_ttl": float,
    }
)
"""The type of each setting with which Nomad's servers watch its clients."""
RING_TYPES: Mapping[str, Any] = frozendict(
    {
        "heartbeat_period": float,
        "heartbeat_timeout": float,
        "num_tokens": int,
        "replication_factor": int,
        "zone_awareness_enabled": bool,
        "unregister_on_shutdown": bool,
        "join_after": float,
        "observe_period": float,
        "tokens_file_path": str,
        "min_ready_duration": float,
        "readiness_check_ring_health": bool,
        "final_sleep": float,
        "autoforget_unhealthy": bool,
        "ingest_storage": bool,
    }
)
"""The type of each setting of dskit's hash ring; see `features/ring`."""
DSKIT_TYPES: Mapping[str, Any] = frozendict({**RING_TYPES, "randomize_node_name": bool})
"""The type of each setting that only Loki, Mimir and Tempo have."""
AGENT_TYPES: Mapping[str, Any] = frozendict(
    {
        **RAFT_TYPES,
        **HEARTBEAT_TYPES,
        **DSKIT_TYPES,
        "encrypt": Key,
        "advertise_addr": str,
        "rejoin_after_leave": bool,
        "retry_interval": float,
    }
)
AUTOPILOT_NOT_SIMULATED = frozendict(
    {"autopilot.last_contact_threshold": "200ms", "autopilot.max_trailing_logs": "250"}
)
"""The settings of Consul's and Nomad's Autopilot that are not simulated, with their defaults."""
_HEARTBEATS, _RAFT = HeartbeatSettings(), RaftConfig("", "")


class AgentDefaults(Value, frozen=True, kw_only=True):
    """A product's defaults of the settings in `AGENT_TYPES`."""

    raft_multiplier: int = 1
    """Multiplier for Raft's heartbeat timeout, election timeout and leader lease."""
    raft_protocol: int = 3
    """Whether Raft identifies servers by address (2) or by ID (3)."""
    raft_prevote_disabled: bool = False
    cleanup_dead_servers: bool = False
    """Whether Autopilot forces out failed servers."""
    min_quorum: int = 0
    """The number of voters below which it does not."""
    server_stabilization_time: float = 10.0
    """Seconds for which a new server must be healthy before Autopilot makes it a voter."""
    graceful_timeout: float = GRACEFUL_TIMEOUT
    migrate_raft_ids: bool = False
    remove_unknown_peers: bool = False
    raft_snapshot_interval: float = _RAFT.snapshot_interval
    raft_snapshot_threshold: int = _RAFT.snapshot_threshold
    raft_trailing_logs: int = _RAFT.trailing_entries
    heartbeat_grace: float = _HEARTBEATS.grace
    min_heartbeat_ttl: float = _HEARTBEATS.ttl_min
    max_heartbeats_per_second: int = int(_HEARTBEATS.per_second_max)
    failover_heartbeat_ttl: float = _HEARTBEATS.failover_ttl
    heartbeat_period: float = 5.0
    heartbeat_timeout: float = 60.0
    num_tokens: int = 128
    replication_factor: int = 3
    zone_awareness_enabled: bool = False
    unregister_on_shutdown: bool = True
    join_after: float = 0.0
    observe_period: float = 0.0
    tokens_file_path: str = ""
    min_ready_duration: float = 15.0
    readiness_check_ring_health: bool = True
    final_sleep: float = 0.0
    autoforget_unhealthy: bool = False
    ingest_storage: bool = False
    randomize_node_name: bool = True
    """Whether dskit or Alertmanager takes a new member name at each start."""
    encrypt: bool = False
    advertise_addr: str = ""
    """The IP address that a node announces; empty for its own."""
    rejoin_after_leave: bool = False
    """Whether a node that has left joins the members in its Serf snapshot when it restarts."""
    retry_interval: float = 2.0
    """Seconds before an agent retries a failed initial join."""


def heartbeat_settings(values: Mapping[str, Any]) -> HeartbeatSettings:
    """Return the part of a server's settings that concerns the heartbeats of Nomad's clients."""
    return HeartbeatSettings(
        ttl_min=values["min_heartbeat_ttl"],
        grace=values["heartbeat_grace"],
        per_second_max=values["max_heartbeats_per_second"],
        failover_ttl=values["failover_heartbeat_ttl"],
    )

"""The configuration files, the flags and the Helm charts of Loki, Mimir and Tempo.

Source: the flags of Mimir 3.2.8 and of grafana/dskit; grafana/loki v3.7.11,
pkg/loki/config_wrapper.go; grafana/tempo v3.1.2, modules/livestore/config.go. For the charts:
mimir-distributed 6.2.4 in grafana/mimir, and loki 22.8.4 and tempo-distributed 2.26.2 and 4.7.0 in
grafana-community/helm-charts.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from swimnomad.products.agent_settings import RING_TYPES
from swimnomad.products.gaps import Area
from swimnomad.products.layout import Component, ConfigLayout, HelmChart, Implied, OtherRing
from swimnomad.sim.tcp_packets import TCP_TYPES

LIFECYCLER = tuple(
    name for name in RING_TYPES if name not in ("autoforget_unhealthy", "ingest_storage")
)
"""The settings of dskit's lifecycler."""
MIMIR_RING = tuple(
    name for name in LIFECYCLER if name not in ("join_after", "readiness_check_ring_health")
)
"""Those of them that Mimir has."""
_IN_RING = ("heartbeat_timeout", "replication_factor", "zone_awareness_enabled")
"""Those that Loki and Tempo have in the lifecycler's `ring`. The others are beside it."""
_LIFECYCLER_KEYS = {
    f"*.ingester.lifecycler.{'ring.' * (name in _IN_RING)}{name}": name for name in LIFECYCLER
}
_IN_COMMON = ("heartbeat_period", "heartbeat_timeout", "zone_awareness_enabled", "tokens_file_path")
"""Those that Loki's ingesters take from `common.ring`."""
_COMMON = ("common", "commonconfig")  # The second is from Loki's chart, as are two of `_BLOCKS`.
_BLOCKS = ("memberlist", "memberlistconfig", "extramemberlistconfig")
_NAME_KEYS = {f"*.{block}.randomize_node_name": "randomize_node_name" for block in _BLOCKS}

# --- keys that are not simulated ------------------------------------------------------------------

_INGESTERS = r"(?:^|\.)(?:ingester|live_?store)(?:\.config)?"
_PARTS: Mapping[str, Area] = {
    r"\bmemberlist\.\w*(?:join|abort)": "joins",
    r"\bmemberlist\.(?:leave|broadcast)_timeout|\bshutdown_delay$": "leaves",
    r"\bmemberlist\.(?:compression|tls_|propagation_delay)": "traffic",
    r"\bmemberlist\.": "gossip",
    rf"{_INGESTERS}\.(?:ring|lifecycler|partition_ring|kafka_ingestion|zoneawarerep)": "ring",
    rf"{_INGESTERS}\.\w*(?:heartbeat|autoforget|availability_zone|remove_owner)": "ring",
    r"\bcommon(?:config)?\.(?:ring\.|storage\.ring\.)|^ring\.": "ring",
    r"\bingestion_\w*shard_size$|\bdistributor\.(?:excluded_zones|extend_writes)$": "ring",
    r"\bingester[._]client\.(?:\w+\.)?connect_\w+$|\bcompartments\.enabled$": "ring",
    r"\b(?:\w+_)?ring\.": "traffic",  # The rings of the other components.
}
_HARMLESS = (
    # The scenario says where the nodes are, what they are called, and whom they join.
    r"\bmemberlist\.(?:join|join_members|host_port|node_?name|cluster_label)$",
    r"\bmemberlist\.(?:bind|advertise)_(?:addr|port)$|\b(?:memberlist|gossip_ring)\.service\.",
    r"[._](?:instance_\w+|availability_zone|enable_inet6|interface_names|prefix)$",
    r"\blifecycler\.(?:id|addr|address|port|interface)$",
    # Diagnostics, and the clean-up of keys that were deleted.
    r"\bmemberlist\.(?:transport_debug|message_history_buffer_bytes|obsolete_entries_timeout)$",
    r"\bmemberlist\.watch_prefix_buffer_size$",
    # The details of something that another key turns on.
    r"\bmemberlist\.tls_(?!enabled)|\bpropagation_delay_tracker\.(?!enabled)",
    r"\bzone_aware_routing\.role$|\babort_if_(?:cluster_)?fast_join_fails_min_nodes$",
    # Kafka is assumed to work.
    r"\bwarpstream_\w+$",
    r"(?:^|\b(?:kvstore|\w*ring)\.)(?:consul|etcd|multi|mock)\.|\bkafka_ingestion\.(?!enabled)",
    # The placement of tokens changes which writes fail, and not whether some do.
    r"\b(?:token_generation_strategy|spread_minimizing_zones)$",
    # No partition is added or removed.
    r"\bpartition_ring\.(?:min_partition_owners_\w+|delete_inactive_partition_after)$",
    # The lifecycler's own timeout applies only to its status page.
    r"\blifecycler\.heartbeat_timeout$|^ingester\.heartbeat_timeout$",
    # Loki's ingesters do not take these from the common ring.
    r"\bcommon(?:config)?\.ring\.(?:replication_factor|num_tokens)$",
    # Only the traffic of the other rings is simulated, and these do not change it.
    r"^(?!.*\b(?:ingester|live_?store|common|commonconfig)\.).*\b(?:\w+_)?ring\.(?:heartbeat_timeout"
    r"|wait_\w+|auto_forget_\w+|replication_factor|zone_awareness_enabled|excluded_zones"
    r"|tokens_file_path|unregister_on_shutdown)$",
    # The chart's placement and pace of pods. A scenario has `zones` and `rollout` for those.
    r"\bzoneawarereplication\.(?:zones?[abc]?\.|topologykey|maxunavailable|mintimebetween)",
    r"\bzoneawarereplication\.(?:\w*downscale|poddisruptionbudget|rolloutoperator|autoingest)",
    r"\bzoneawarereplication\.migration\.(?!enabled)",
)
_OFF = (
    *("tls_enabled", "zone_aware_routing.enabled", "propagation_delay_tracker.enabled"),
    *("abort_if_fast_join_fails", "abort_if_cluster_fast_join_fails"),
    *("abort_if_join_fails", "abort_if_cluster_join_fails"),
    *("spread_minimizing_join_ring_in_order", "kafka_ingestion.enabled", "migration.enabled"),
    *("compartments.enabled", "overrides_exporter.ring.enabled"),
)
_ASSUMED = {
    **dict.fromkeys(_OFF, "false"),
    **dict.fromkeys(("rejoin_seed_nodes", "excluded_zones"), ""),
    **dict.fromkeys(("notify_interval", "shutdown_delay", "cas_retry_min_backoff"), "0s"),
    "cas_retry_max_backoff": "10s",
    "store": "memberlist",
    "compression_algorithm": "lzw",
    "received_messages_queue_size": "1024",
    "processed_messages_queue_size": "1024",
    "min_join_backoff": "1s",
    "max_join_backoff": "1m",
    "max_join_retries": "10",
    "leave_timeout": "20s",
    "broadcast_timeout_for_local_updates_on_shutdown": "10s",
    "left_ingesters_timeout": "5m",
    "ingestion_tenant_shard_size": "0",
    "ingestion_partition_tenant_shard_size": "0",
    "ingestion_partitions_tenant_shard_size": "0",
    "ingestion_partition_tenant_write_shard_size": "0",
    "ingestion_partitions_tenant_write_shard_size": "0",
    "connect_timeout": "5s",
    "connect_backoff_base_delay": "1s",
    "connect_backoff_max_delay": "5s",
    "extend_writes": "true",
    "remove_owner_on_shutdown": "true",
}
NOT_SIMULATED = (*_ASSUMED, "ring.heartbeat_period", "ring.num_tokens")
"""The ends of the keys that are not simulated. The last two are of the other components."""

# --- charts ---------------------------------------------------------------------------------------

_MINUTE = 60.0
_TOKENS_FILE = {"tokens_file_path": "tokens"}


def _component(key: str, name: str, replicas: int, ring: OtherRing | None = None) -> Component:
    return Component(key=key, name=name, replicas=replicas, ring=ring, ring_at=f"{key}.ring")


def _ingester(key: str, name: str, replicas: int, is_zone_aware: bool | None) -> Component:
    return Component(
        key=key, name=name, replicas=replicas, is_ingester=True, is_zone_aware=is_zone_aware
    )


def _in_mode(modes: str, *components: Component) -> tuple[Component, ...]:
    return tuple(replace(component, modes=modes) for component in components)


_LOKI_CHART = HelmChart(
    name="loki",
    defaults={"reconnect_interval": 90.0},
    zoned={"zone_awareness_enabled": True, "unregister_on_shutdown": False, **_TOKENS_FILE},
    are_zoned_flags=True,
    # It makes a pod exit after ten failed joins. Kubernetes then restarts it, and it tries again.
    ignored=("memberlist.abort_if_cluster_join_fails",),
    unless=r"\bloki\.(?:config$|memberlistconfig\.)",
    config_at="loki",
    mode="Monolithic",
    components=(
        *_in_mode("Monolithic|SingleBinary", _ingester("singlebinary", "loki", 1, None)),
        *_in_mode(
            "SimpleScalable",
            _ingester("write", "write", 3, None),
            _component("read", "read", 3),
            _component("backend", "backend", 3),
        ),
        *_in_mode(
            "Distributed",
            _ingester("ingester", "ingester", 0, True),
            _component("distributor", "distributor", 0, OtherRing(5.0, 1)),
            *(_component(name, name, 0) for name in ("querier", "compactor", "ruler")),
        ),
    ),
)
_MIMIR_CHART = HelmChart(
    name="mimir-distributed",
    defaults={
        "compression": False,
        "heartbeat_period": 2 * _MINUTE,
        "heartbeat_timeout": 10 * _MINUTE,
        "num_tokens": 512,
        "unregister_on_shutdown": False,
        "ingest_storage": True,
        **_TOKENS_FILE,
    },
    zoned={"zone_awareness_enabled": True},
    ignored=("memberlist.abort-if-fast-join-fails",),  # As for Loki.
    unless=r"\bmimir\.config$",
    config_at="mimir.structuredconfig",
    components=(
        _ingester("ingester", "ingester", 3, True),
        _component("distributor", "distributor", 1, OtherRing(_MINUTE, 1)),
        _component("querier", "querier", 2, OtherRing(num_tokens=1)),
        _component("ruler", "ruler", 1, OtherRing()),
        *(
            Component(
                key=key,
                name=key.replace("_", "-"),
                replicas=replicas,
                is_zone_aware=is_zone_aware,
                ring=ring,
                ring_at=f"{key}.sharding_ring",
            )
            for key, replicas, is_zone_aware, ring in (
                ("store_gateway", 1, True, OtherRing(_MINUTE, 512)),
                ("compactor", 1, None, OtherRing(_MINUTE, 512)),
                ("alertmanager", 1, False, OtherRing()),
            )
        ),
    ),
)
_TEMPO_MEMBERS = (
    _component("distributor", "distributor", 1),
    _component("querier", "querier", 1),
)
_TEMPO_CHART = HelmChart(
    name="tempo-distributed",
    defaults={"tcp_timeout": 10.0, "packet_dial_timeout": 5.0},
    zoned={"zone_awareness_enabled": True},
    ignored=("memberlist.leave_timeout",),  # It limits only a leave that no peer receives.
    unless=r"^(?:config|replicas)$|^tempo\.(?:retention|receivers|storage)\b",
    components=(
        _ingester("livestore", "live-store", 3, False),
        *_TEMPO_MEMBERS,
        _component("queryfrontend", "query-frontend", 1),
        _component("blockbuilder", "block-builder", 3),
        _component("backendscheduler", "backend-scheduler", 1),
        _component("backendworker", "backend-worker", 1),
    ),
)
_TEMPO_2_CHART = replace(
    _TEMPO_CHART,
    markers=r"^(?:ingester|compactor)\.",
    version="2.10",
    defaults={**_TEMPO_CHART.defaults, "replication_factor": 3, **_TOKENS_FILE},
    components=(
        _ingester("ingester", "ingester", 3, False),
        *_TEMPO_MEMBERS,
        _component("compactor", "compactor", 1),
    ),
)

# --- the products ---------------------------------------------------------------------------------

LOKI_LAYOUT = ConfigLayout(
    programs=("loki",),
    images={"grafana-loki": "loki"},  # Bitnami's name, as for Mimir and Tempo.
    markers=r"^auth_enabled$|^(?:schema_config|loki)\.|^deploymentmode$",
    blocks=_BLOCKS,
    keys={
        **_NAME_KEYS,
        **_LIFECYCLER_KEYS,
        "*.ingester.autoforget_unhealthy": "autoforget_unhealthy",
        **{f"*.{block}.replication_factor": "replication_factor" for block in _COMMON},
        **{f"*.{block}.ring.{name}": name for block in _COMMON for name in _IN_COMMON},
    },
    shared=r"\bcommon(?:config)?\.",
    implied=(
        Implied(by=r"\bcommon(?:config)?\.ring\.", settings={"heartbeat_period": 15.0}),
        Implied(by=r"\bcommon(?:config)?\.persist_tokens=true", settings=_TOKENS_FILE),
    ),
    other_flags={
        **{
            f"ingester.{name.replace('_', '-')}": name
            for name in LIFECYCLER
            if name not in _IN_RING
        },
        "ingester.autoforget-unhealthy": "autoforget_unhealthy",
        "ring.heartbeat-timeout": "heartbeat_timeout",
        "distributor.replication-factor": "replication_factor",
        "distributor.zone-awareness-enabled": "zone_awareness_enabled",
    },
    flag_prefix="memberlist",
    flags={
        "gossip-interval": "gossip_interval",
        "gossip-nodes": "gossip_nodes",
        "retransmit-factor": "retransmit_mult",
        "pullpush-interval": "push_pull_interval",
        "stream-timeout": "tcp_timeout",
        "gossip-to-dead-nodes-time": "gossip_to_the_dead_time",
        "dead-node-reclaim-time": "dead_node_reclaim_time",
        "compression-enabled": "compression",
        "rejoin-interval": "reconnect_interval",
        "randomize-node-name": "randomize_node_name",
        "cluster-label-verification-disabled": "accept_any_label",
        **{name.replace("_", "-"): name for name in TCP_TYPES},
    },
    parts=_PARTS,
    harmless="|".join(_HARMLESS),
    assumed=_ASSUMED,
    charts=(_LOKI_CHART,),
)

MIMIR_LAYOUT = replace(
    LOKI_LAYOUT,
    programs=("mimir",),
    images={"grafana-mimir": "mimir"},
    markers=r"^multitenancy_enabled$|^(?:blocks_storage|ingest_storage|mimir)\.",
    keys={
        **_NAME_KEYS,
        **{f"*.ingester.ring.{name}": name for name in MIMIR_RING},
        "*.ingest_storage.enabled": "ingest_storage",
    },
    implied=(),
    other_flags={
        **{f"ingester.ring.{name.replace('_', '-')}": name for name in MIMIR_RING},
        "ingest-storage.enabled": "ingest_storage",
    },
    charts=(_MIMIR_CHART,),
)

TEMPO_LAYOUT = replace(
    LOKI_LAYOUT,
    programs=("tempo",),
    images={"grafana-tempo": "tempo"},
    markers=r"^(?:auth|multitenancy)_enabled$"
    r"|^(?:storage\.trace|distributor\.receivers|tempo|traces|live_?store)\.",
    keys={
        **_NAME_KEYS,
        **_LIFECYCLER_KEYS,
        "ingester.config.replication_factor": "replication_factor",  # In the chart.
        **{
            f"*.{block}.ring.{name}": name
            for block in ("live_store", "livestore.config")
            for name in ("heartbeat_period", "heartbeat_timeout")
        },
    },
    implied=(Implied(by=r"(?:^|\.)ingester\.", version="2.10"),),
    other_flags={},
    charts=(_TEMPO_2_CHART, _TEMPO_CHART),
)

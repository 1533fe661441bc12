"""Loki, Mimir and Tempo, which use memberlist through Grafana's dskit.

Source: grafana/dskit, kv/memberlist/memberlist_client.go, RegisterFlagsWithPrefix and
buildMemberlistConfig; grafana/tempo, cmd/tempo/app/config.go, RegisterFlagsAndApplyDefaults;
grafana/mimir, the release notes of 2.17 and pkg/ingester/ingester_ring.go. For the Helm charts:
grafana-community/helm-charts, charts/loki and charts/tempo-distributed, and grafana/mimir,
operations/helm/charts/mimir-distributed with pull request 16332.
"""

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from swimnomad.products.agent_settings import DSKIT_TYPES, RING_TYPES, AgentDefaults
from swimnomad.products.joining import Fact, Joining
from swimnomad.products.log_format import LogFormat
from swimnomad.products.product import (
    WITHOUT_RECONNECT,
    ConfigLayout,
    HelmChart,
    Ingesters,
    Product,
    ProductHints,
    Profile,
)
from swimnomad.products.syntax import bare
from swimnomad.protocol.serf.config import UpdateRules
from swimnomad.protocol.swim.config import DATAGRAM_BYTES_MAX
from swimnomad.sim.tcp_packets import TCP_TYPES, TcpSettings


def _syntax(product: Product, changed: Mapping[str, object], _profile: Profile) -> str:
    layout = product.layout or _LAYOUT
    paths = {name: path.removeprefix("*.") for path, name in reversed(list(layout.keys.items()))}
    document: dict[str, Any] = {}
    for name, value in changed.items():
        *blocks, key = paths.get(name, f"memberlist.{product.changeable[name]}").split(".")
        block = document
        for its_name in blocks:
            block = block.setdefault(its_name, {})
        block[key] = value
    return "".join(_yaml_lines(document, ""))


def _yaml_lines(block: Mapping[str, object], indent: str) -> Iterator[str]:
    for key, value in block.items():
        if isinstance(value, dict):
            yield f"{indent}{key}:\n"
            yield from _yaml_lines(value, f"{indent}  ")
        else:
            yield f"{indent}{key}: {bare(value)}\n"


_IN_RING = ("heartbeat_timeout", "replication_factor", "zone_awareness_enabled")
"""The settings that Loki and Tempo have in the lifecycler's `ring`. The others are beside it."""
_LIFECYCLER_KEYS = {
    f"*.ingester.lifecycler.{'ring.' * (name in _IN_RING)}{name}": name for name in RING_TYPES
}
_BLOCKS = ("memberlist", "memberlistconfig", "extramemberlistconfig")  # Two from Loki's chart.
_NAME_KEYS = {f"*.{block}.randomize_node_name": "randomize_node_name" for block in _BLOCKS}

_LAYOUT = ConfigLayout(
    programs=("loki",),
    images={"grafana-loki": "loki"},  # Bitnami's name, as for Mimir and Tempo.
    markers=r"^auth_enabled$|^(?:schema_config|loki)\.",
    blocks=_BLOCKS,
    keys={
        **_NAME_KEYS,
        **_LIFECYCLER_KEYS,
        "*.common.replication_factor": "replication_factor",
        "*.commonconfig.replication_factor": "replication_factor",  # In Loki's chart.
        **{f"*.common.ring.{name}": name for name in RING_TYPES},
    },
    other_flags={
        "ingester.heartbeat-period": "heartbeat_period",
        "ring.heartbeat-timeout": "heartbeat_timeout",
        "ingester.num-tokens": "num_tokens",
        "distributor.replication-factor": "replication_factor",
        "distributor.zone-awareness-enabled": "zone_awareness_enabled",
        "ingester.unregister-on-shutdown": "unregister_on_shutdown",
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
    chart=HelmChart(
        name="loki",
        defaults={"reconnect_interval": 90.0},
        unless=r"\bloki\.(?:config$|memberlistconfig\.)",
    ),
)

_LOGS = LogFormat(
    marks=r"memberlist_(?:logger|client)\.go|TCPTransport|caller=log\.go:\d+ level="
    r"|Starting (?:Loki|Tempo)|caller=(?:basic_)?lifecycler(?:_delegates)?\.go"
    r"|instances in the ring|empty ring|caller=(?:loki|mimir)\.go",
    stopping="received SIGINT/SIGTERM|leaving memberlist cluster",
    name=r"Using memberlist cluster (?:label and )?node name n(?:am|od)e=(?P<name>\S+)",
    facts=(
        r"cluster_label=(?P<label>\S*) node=(?P<node_name>\S+)-[0-9a-f]{8}\b",
        r"FinalAdvertiseAddr advertiseAddr=(?P<advertise>\S+)",
        r"join_members=(?P<join>\S+)",
    ),
    random_names=True,
)

DSKIT = Product(
    name="dskit",
    title="Loki",
    aliases=("loki",),
    defaults={
        **WITHOUT_RECONNECT,
        **msgspec.structs.asdict(TcpSettings()),
        "probe_interval": 5.0,
        "probe_timeout": 2.0,
        "stream_pings": False,
        "tcp_timeout": 2.0,
        "packet_bytes_max": DATAGRAM_BYTES_MAX,  # dskit allows 10 MiB.
    },
    settings={
        "gossip_interval": "gossip_interval",
        "gossip_nodes": "gossip_nodes",
        "retransmit_mult": "retransmit_factor",
        "push_pull_interval": "pull_push_interval",
        "tcp_timeout": "stream_timeout",
        "gossip_to_the_dead_time": "gossip_to_dead_nodes_time",
        "dead_node_reclaim_time": "dead_node_reclaim_time",
        "compression": "compression_enabled",
        "reconnect_interval": "rejoin_interval",
        "accept_any_label": "cluster_label_verification_disabled",
        **{name: name for name in TCP_TYPES},
    },
    agent_settings={name: name for name in ("advertise_addr", *DSKIT_TYPES)},
    not_simulated=(
        *("tls_enabled", "zone_aware_routing.enabled", "compression_algorithm"),
        *("received_messages_queue_size", "rejoin_seed_nodes"),
        *("min_join_backoff", "max_join_backoff", "max_join_retries", "leave_timeout"),
    ),
    note="Only the ingesters' ring was simulated; the rings of other components add traffic.",
    # Source: kv/memberlist/memberlist_client.go, MergeRemoteState and buildMemberlistConfig.
    updates=UpdateRules(
        keeps_updates=True,
        relays_repairs=True,
        packet_bytes_max=10 << 20,
        # It sends a stream uncompressed if that is shorter: grafana/memberlist, rawSendMsgStream.
        grows_on_streams=False,
    ),
    dskit=True,
    features=("ring",),
    ingesters=Ingesters(
        directory_at=(
            ("ingester.wal.dir", "-ingester.wal-dir"),
            ("common.path_prefix", "-common.path-prefix"),
        ),
        flush_on_stop_at=("ingester.wal.flush_on_shutdown", "-ingester.flush-on-shutdown"),
    ),
    packets="tcp",
    syntax=_syntax,
    layout=_LAYOUT,
    logs=_LOGS,
    api_name="dskit:LOKI_API",
    joining=Joining(
        # The last flag is Tempo's. A file with only flags does not always show the product.
        addresses_at=("join_members", "-memberlist.join", "-memberlist.host-port"),
        port_at=("memberlist.bind_port", "-memberlist.bind-port"),
        bind_at=("memberlist.bind_addr", "-memberlist.bind-addr"),
        config_at=("-config.file",),
        label_at=("cluster_label", "-memberlist.cluster-label"),
        facts_at={
            Fact.NODE_NAME: ("memberlist.node_name", "-memberlist.nodename"),
            Fact.ADVERTISE: ("memberlist.advertise_addr", "-memberlist.advertise-addr"),
            Fact.RING_ADDRESS: ("instance_addr",),
            Fact.REPLICATION_FACTOR: ("commonconfig.replication_factor", "ring.replication_factor"),
            Fact.ZONE_AWARE: ("ingester.zoneawarereplication.enabled",),
            Fact.REPLICAS: (
                "write.replicas",
                "backend.replicas",
                "ingester.replicas",
                "singlebinary.replicas",
            ),
        },
    ),
    hints=ProductHints(
        port="port 7946",
        members="the `/memberlist` page",
        advertise="`memberlist.advertise_addr`",
        name="`memberlist.node_name`",
        keys="the TLS settings under `memberlist`",
        join="`memberlist.join_members`",
        tls="the `tls_*` settings under `memberlist`",
        isolate="Give each cluster its own `memberlist.cluster_label`",
        forget="Keep `memberlist.randomize_node_name` on, or set `dead_node_reclaim_time`",
        rejoin="Set `memberlist.rejoin_interval`, for example to 60s",
        other_ports={3100: "HTTP", 3200: "HTTP", 8080: "HTTP", 9095: "gRPC"},
        http_port=3100,
    ),
)

MIMIR = msgspec.structs.replace(
    DSKIT,
    name="mimir",
    title="Mimir",
    aliases=(),
    defaults={
        **DSKIT.defaults,
        "packet_dial_timeout": 0.5,
        "packet_write_timeout": 0.5,
        "max_concurrent_writes": 5,
        "acquire_writer_timeout": 1.0,
    },
    agent_defaults=AgentDefaults(heartbeat_period=15.0),
    layout=msgspec.structs.replace(
        _LAYOUT,
        programs=("mimir",),
        images={"grafana-mimir": "mimir"},
        markers=r"^multitenancy_enabled$|^(?:blocks_storage|mimir)\.",
        keys={**_NAME_KEYS, **{f"*.ingester.ring.{name}": name for name in RING_TYPES}},
        other_flags={f"ingester.ring.{name.replace('_', '-')}": name for name in RING_TYPES},
        chart=HelmChart(
            name="mimir-distributed",
            defaults={
                "reconnect_interval": 60.0,
                "compression": False,
                "num_tokens": 512,
                "unregister_on_shutdown": False,
                "zone_awareness_enabled": True,
            },
            unless=r"\bmimir\.config$",
            is_zone_aware=True,
        ),
    ),
    hints=DSKIT.hints._replace(http_port=8080),
    ingesters=Ingesters(
        directory_at=(("blocks_storage.tsdb.dir", "-blocks-storage.tsdb.dir"),),
        flush_on_stop_at=(
            "tsdb.flush_blocks_on_shutdown",
            "-blocks-storage.tsdb.flush-blocks-on-shutdown",
        ),
        flush_path="/ingester/flush",
    ),
    api_name="dskit:MIMIR_API",
)

TEMPO = msgspec.structs.replace(
    DSKIT,
    name="tempo",
    title="Tempo",
    aliases=(),
    defaults={
        **DSKIT.defaults,
        "gossip_interval": 1.0,
        "gossip_nodes": 2,
        "retransmit_mult": 2,
        "compression": False,
    },
    agent_defaults=AgentDefaults(heartbeat_timeout=300.0, replication_factor=1),
    layout=msgspec.structs.replace(
        _LAYOUT,
        programs=("tempo",),
        images={"grafana-tempo": "tempo"},
        keys={**_NAME_KEYS, **_LIFECYCLER_KEYS},
        markers=r"^(?:auth|multitenancy)_enabled$"
        r"|^(?:storage\.trace|distributor\.receivers|tempo|traces)\.",
        chart=HelmChart(
            name="tempo-distributed",
            defaults={"tcp_timeout": 10.0, "packet_dial_timeout": 5.0},
            unless=r"^(?:config|replicas)$|^tempo\.(?:retention|receivers|storage)\b",
        ),
    ),
    hints=DSKIT.hints._replace(http_port=3200),
    ingesters=Ingesters(
        directory_at=(("storage.trace.wal.path", "-storage.trace.wal.path"),),
        flush_on_stop_at=("ingester.flush_all_on_shutdown",),
    ),
    api_name="dskit:TEMPO_API",
)

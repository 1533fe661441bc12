"""Loki, Mimir and Tempo, which use memberlist through Grafana's dskit.

Source: grafana/dskit, kv/memberlist/memberlist_client.go, RegisterFlagsWithPrefix and
buildMemberlistConfig; grafana/tempo, cmd/tempo/app/config.go, RegisterFlagsAndApplyDefaults;
grafana/mimir, the release notes of 2.17 and pkg/ingester/ingester_ring.go. For the Helm charts:
grafana-community/helm-charts, charts/loki and charts/tempo-distributed, and grafana/mimir,
operations/helm/charts/mimir-distributed with pull request 16332.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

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
from swimnomad.protocol.swim.config import DATAGRAM_BYTES_MAX
from swimnomad.sim.tcp_packets import TCP_TYPES, TcpSettings

DSKIT_STREAM = b"\x02"
"""The first byte of a stream. Source: kv/memberlist/tcp_transport.go, handleConnection."""


def _syntax(product: Product, changed: Mapping[str, object], _profile: Profile) -> str:
    lines = [f"  {name}: {bare(value)}\n" for name, value in product.own_names(changed).items()]
    return "".join(["memberlist:\n", *lines]) if lines else ""


_LAYOUT = ConfigLayout(
    programs=("loki",),
    images={"grafana-loki": "loki"},  # Bitnami's name, as for Mimir and Tempo.
    markers=r"^auth_enabled$|^(?:schema_config|loki)\.",
    blocks=("memberlist", "memberlistconfig", "extramemberlistconfig"),  # Two from Loki's chart.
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
    agent_settings={"advertise_addr": "advertise_addr"},
    not_simulated=(
        *("tls_enabled", "zone_aware_routing.enabled", "compression_algorithm"),
        *("randomize_node_name", "received_messages_queue_size", "rejoin_seed_nodes"),
        *("min_join_backoff", "max_join_backoff", "max_join_retries", "leave_timeout"),
        *("ring.heartbeat_period", "lifecycler.heartbeat_period"),
    ),
    note="Only memberlist was simulated, not the ring: ring entries can be unhealthy or left over, "
    "and fail requests, while membership is correct.",
    app_gossip="the hash ring",
    dskit=True,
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
        addresses_at=("join_members", "-memberlist.join"),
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
        "heartbeat_period": 15.0,
    },
    layout=msgspec.structs.replace(
        _LAYOUT,
        programs=("mimir",),
        images={"grafana-mimir": "mimir"},
        markers=r"^multitenancy_enabled$|^(?:blocks_storage|mimir)\.",
        chart=HelmChart(
            name="mimir-distributed",
            defaults={"reconnect_interval": 60.0, "compression": False},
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
    layout=msgspec.structs.replace(
        _LAYOUT,
        programs=("tempo",),
        images={"grafana-tempo": "tempo"},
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

"""Loki, Mimir and Tempo, which use memberlist through Grafana's dskit.

Source: grafana/dskit, kv/memberlist/memberlist_client.go, RegisterFlagsWithPrefix and
buildMemberlistConfig; grafana/tempo, cmd/tempo/app/config.go, RegisterFlagsAndApplyDefaults;
grafana/mimir, the release notes of 2.17, pkg/ingester/ingester_ring.go and
pkg/distributor/query.go.
"""

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from swimnomad.products.agent_settings import AgentDefaults
from swimnomad.products.dskit_layouts import (
    LIFECYCLER,
    LOKI_LAYOUT,
    MIMIR_LAYOUT,
    MIMIR_RING,
    NOT_SIMULATED,
    TEMPO_LAYOUT,
)
from swimnomad.products.joining import Fact, Joining
from swimnomad.products.launch import Launch, Launcher, MemberSource, NodeSetup, RingSource
from swimnomad.products.log_format import LogFormat
from swimnomad.products.product import (
    WITHOUT_RECONNECT,
    Backing,
    Earlier,
    Ingesters,
    Product,
    ProductHints,
    Profile,
)
from swimnomad.products.syntax import bare
from swimnomad.protocol.serf.config import UpdateRules
from swimnomad.protocol.swim.config import DATAGRAM_BYTES_MAX
from swimnomad.sim.tcp_packets import TCP_TYPES, TcpSettings

_REDIAL_TIME = 5.0
"""The default of `connect_backoff_max_delay`. Source: grafana/dskit, grpcclient/grpcclient.go."""


def _syntax(product: Product, changed: Mapping[str, object], _profile: Profile) -> str:
    layout = product.layout or LOKI_LAYOUT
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


def _launch(node: NodeSetup, ring: str, *arguments: str) -> Launch:
    """Start a node in its data directory. `ring` is the prefix of its lifecycler's flags."""
    config = node.directory / "config.yaml"
    # The scenario's own path may be anywhere on this machine.
    tokens = [f"{ring}tokens-file-path=tokens"] if "tokens_file_path" in node.gossip else []
    joins = [f"-memberlist.join={seed}" for seed in node.seeds]
    common = [f"-config.file={config}", f"-memberlist.nodename={node.name}", *joins, *tokens]
    return Launch([*common, *arguments], {config: node.gossip or "{}\n"}, node.data)


def _launch_dskit(node: NodeSetup) -> Launch:
    identity = f"-ingester.lifecycler.ID={node.name}", f"-ingester.availability-zone={node.zone}"
    return _launch(node, "-ingester.", f"-addr={node.host}", *identity)


_MIMIR_CHANGES = {
    "target": "distributor,ingester,querier",
    "auth.multitenancy-enabled": "false",
    "distributor.influx-endpoint-enabled": "true",
    "usage-stats.enabled": "false",
}


def _launch_mimir(node: NodeSetup) -> Launch:
    components = _MIMIR_CHANGES["target"].split(",")
    flags = {
        **_MIMIR_CHANGES,
        **{f"{component}.ring.instance-addr": node.host for component in components},
        **{f"{component}.ring.instance-id": node.name for component in components},
        "ingester.ring.instance-availability-zone": node.zone,
        "memberlist.advertise-addr": node.host,
    }
    return _launch(node, "-ingester.ring.", *(f"-{name}={text}" for name, text in flags.items()))


_DSKIT_LAUNCHER = Launcher(
    binaries=("dskit-node",),
    title="dskit-node from examples/dskit",
    launch=_launch_dskit,
    port=7946,
    pool="dskit",
    members=MemberSource(),
    ring=RingSource(
        page="http://{address}:3100/ring",
        write="http://{address}:3100/push",
        read="http://{address}:3100/query",
    ),
)
_MIMIR_LAUNCHER = Launcher(
    binaries=("mimir",),
    launch=_launch_mimir,
    port=7946,
    pool="mimir",
    members=MemberSource(),
    ring=RingSource(
        page="http://{address}:8080/ingester/ring",
        write="http://{address}:8080/api/v1/push/influx/write",
        read="http://{address}:8080/prometheus/api/v1/query?query=absent_series",
    ),
    changes=_MIMIR_CHANGES,
    version_argument="-version",
)


def _named(*settings: str) -> dict[str, str]:
    return {name: name for name in ("advertise_addr", "randomize_node_name", *settings)}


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
    agent_settings=_named(*LIFECYCLER, "autoforget_unhealthy"),
    not_simulated=NOT_SIMULATED,
    backing=Backing("dskit", "of September 2026", "Gossip and the ring"),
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
    renames=True,
    rejoins="all",
    launcher=_DSKIT_LAUNCHER,
    ingesters=Ingesters(
        directory_at=(
            ("ingester.wal.dir", "-ingester.wal-dir"),
            ("common.path_prefix", "-common.path-prefix"),
        ),
        flush_on_stop_at=("ingester.wal.flush_on_shutdown", "-ingester.flush-on-shutdown"),
        redial_time=_REDIAL_TIME,
    ),
    packets="tcp",
    syntax=_syntax,
    layout=LOKI_LAYOUT,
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
    agent_defaults=AgentDefaults(heartbeat_period=15.0, readiness_check_ring_health=False),
    agent_settings=_named(*MIMIR_RING, "ingest_storage"),
    layout=MIMIR_LAYOUT,
    launcher=_MIMIR_LAUNCHER,
    backing=Backing("Mimir", "3.2.8", "Gossip and the ring without Kafka"),
    hints=DSKIT.hints._replace(http_port=8080),
    ingesters=Ingesters(
        directory_at=(("blocks_storage.tsdb.dir", "-blocks-storage.tsdb.dir"),),
        flush_on_stop_at=(
            "tsdb.flush_blocks_on_shutdown",
            "-blocks-storage.tsdb.flush-blocks-on-shutdown",
        ),
        flush_path="/ingester/flush",
        are_read_while_leaving=False,
        hedging_flag="-querier.minimize-ingester-requests-hedging-delay",
        redial_time=_REDIAL_TIME,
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
    # Tempo 3 writes to Kafka, and its live-stores have the place of the ingesters.
    agent_defaults=AgentDefaults(
        ingest_storage=True, num_tokens=1, replication_factor=1, readiness_check_ring_health=False
    ),
    agent_settings=_named(*LIFECYCLER),
    earlier=(
        Earlier(
            before="3.0",
            agent_defaults={
                "ingest_storage": False,
                "heartbeat_timeout": 300.0,
                "num_tokens": 128,
                "readiness_check_ring_health": True,
            },
        ),
    ),
    layout=TEMPO_LAYOUT,
    launcher=None,
    hints=DSKIT.hints._replace(http_port=3200),
    ingesters=Ingesters(
        directory_at=(("storage.trace.wal.path", "-storage.trace.wal.path"),),
        flush_on_stop_at=("ingester.flush_all_on_shutdown",),
        redial_time=_REDIAL_TIME,
    ),
    api_name="dskit:TEMPO_API",
)

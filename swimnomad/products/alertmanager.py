"""Prometheus Alertmanager, which has its own reconnect loop on top of memberlist.

Source: prometheus/alertmanager, cluster/cluster.go, Create, and cmd/alertmanager/main.go.
"""

from collections.abc import Mapping

from swimnomad.products.gaps import Gap
from swimnomad.products.joining import Fact, Joining
from swimnomad.products.launch import Launch, Launcher, MemberSource, NodeSetup
from swimnomad.products.layout import ConfigLayout, Implied
from swimnomad.products.log_format import LogFormat
from swimnomad.products.product import Backing, Product, ProductHints, Profile
from swimnomad.products.syntax import bare
from swimnomad.protocol.serf.config import UpdateRules

_FLAGS = {
    "gossip_interval": "gossip-interval",
    "probe_interval": "probe-interval",
    "probe_timeout": "probe-timeout",
    "push_pull_interval": "pushpull-interval",
    "tcp_timeout": "tcp-timeout",
    "reconnect_interval": "reconnect-interval",
    "reconnect_timeout": "reconnect-timeout",
}
_OWN_NAME = "$(POD_NAME)"


def _syntax(product: Product, changed: Mapping[str, object], _profile: Profile) -> str:
    texts = {name: bare(value) for name, value in changed.items()}
    if "advertise_addr" in changed:
        texts["advertise_addr"] = f"{changed['advertise_addr']}:9094"
    flags = product.own_names(texts)
    if flags.pop("randomize_node_name", "true") == "false":
        flags["peer-name"] = _OWN_NAME
    return "".join(f"--cluster.{name}={text}\n" for name, text in flags.items())


def _launch(node: NodeSetup) -> Launch:
    config = node.directory / "alertmanager.yml"
    arguments = [
        f"--config.file={config}",
        f"--storage.path={node.data}",
        f"--web.listen-address={node.host}:9093",
        f"--cluster.listen-address={node.host}:9094",
        *(f"--cluster.peer={seed}" for seed in node.pool),
        "--log.level=debug",  # Changes of membership are logged only at this level.
        *node.gossip.replace(_OWN_NAME, node.name).split(),
    ]
    return Launch(arguments, {config: "route: {receiver: none}\nreceivers: [{name: none}]\n"})


_LAUNCHER = Launcher(
    binaries=("alertmanager", "prometheus-alertmanager"),
    launch=_launch,
    port=9094,
    pool="alertmanager",
    # Its member names are random, so members are identified by address.
    members=MemberSource(
        url="http://{address}:9093/api/v2/status", path="cluster.peers", name="address"
    ),
    changes={"log.level": "debug"},
    version_argument="--version",
)

_LOGS = LogFormat(
    marks=r'component(?:=|": ?")cluster\b|Starting Alertmanager',
    starting="Starting Alertmanager",
    stopping="Received (?:SIGTERM|shutdown signal), exiting gracefully",
    random_names=True,
    hint="Alertmanager logs gossip only with --log.level=debug",
)

ALERTMANAGER = Product(
    name="alertmanager",
    title="Alertmanager",
    # Source: cluster/channel.go, Broadcast, and cluster/delegate.go, newDelegate.
    updates=UpdateRules(
        keeps_updates=True,
        replaces_queued=False,
        retransmits_by_fanout=True,
        direct_above=700,
        direct_queue_max=200,
        grows_on_streams=False,  # Its updates are mostly text: silence/silencepb/silence.proto.
    ),
    has_cpu_estimate=True,
    note="Alertmanager gossiped only the silences and notifications of `broadcast` steps.",
    aliases=("prometheus-alertmanager",),
    defaults={
        "push_pull_interval": 60.0,
        "reconnect_interval": 10.0,
        "reconnect_timeout": 6 * 3600.0,
    },
    # It counts the --cluster.peer flags. The Prometheus Operator has one for every replica.
    sized_defaults=lambda nodes: {"gossip_nodes": nodes // 2} if nodes // 2 > 3 else {},
    settings=_FLAGS,
    agent_settings={
        "advertise_addr": "advertise-address",
        "randomize_node_name": "randomize_node_name",
    },
    not_simulated=("cluster.tls_config", "clustertls"),
    backing=Backing("Alertmanager", "0.25.0", "Membership and the traffic of updates"),
    # Source: cluster/delegate.go, handleQueueDepth.
    gaps=(Gap("traffic", "prunes its queue to 4,096 messages every 15 minutes", "backlog"),),
    renames=True,
    rejoins="missing",
    layout=ConfigLayout(
        programs=("alertmanager",),
        markers=r"^(?:route|receivers)\.",
        # Fields of the Prometheus Operator's Alertmanager resource.
        keys={
            "*.clustergossipinterval": "gossip_interval",
            "*.clusterpushpullinterval": "push_pull_interval",
        },
        flag_prefix="cluster",
        flags={flag: name for name, flag in _FLAGS.items()},
        zero_is_default=("reconnect_timeout",),
        implied=(Implied(by=r"^cluster\.peer-name=.", settings={"randomize_node_name": False}),),
        parts={r"^cluster\.(?!local$)|\bclustertls\b": "gossip"},
        # Names, addresses, and the delays of notifications.
        harmless=r"^cluster\.(?:\w+_address\w*|peer|peer_name|label)$"
        r"|^cluster\.(?:peer|peers_resolve|settle)_timeout$",
    ),
    joining=Joining(
        port=9094,
        addresses_at=("-cluster.peer", "additionalpeers"),
        port_at=("-cluster.listen-address",),
        other_ports_at={9093: ("-web.listen-address",)},
        bind_at=("-cluster.listen-address",),
        label_at=("-cluster.label", "clusterlabel"),
        facts_at={
            Fact.NODE_NAME: ("-cluster.peer-name",),
            Fact.ADVERTISE: ("-cluster.advertise-address",),
            Fact.GOSSIP_TLS: ("-cluster.tls-config",),
        },
    ),
    syntax=_syntax,
    launcher=_LAUNCHER,
    logs=_LOGS,
    api_name="alertmanager:ALERTMANAGER_API",
    hints=ProductHints(
        port="port 9094",
        members="`amtool cluster show`",
        advertise="`--cluster.advertise-address`",
        name="`--cluster.peer-name`",
        keys="",
        join="`--cluster.peer`",
        tls="`--cluster.tls-config`",
        isolate="Give each cluster its own `--cluster.label`",
        forget="",
        other_ports={9093: "HTTP"},
        http_port=9093,
    ),
)

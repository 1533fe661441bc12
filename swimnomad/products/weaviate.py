"""Weaviate, which uses the WAN profile if it has an advertise address.

Source: weaviate/weaviate, usecases/cluster/state.go, selectMemberlistConfig,
configureMemberlistSettings and periodicRejoin; usecases/cluster/delegate.go, LocalState;
usecases/config/environment.go.
"""

from collections.abc import Mapping

from swimnomad.products.joining import Fact, Joining
from swimnomad.products.log_format import LogFormat
from swimnomad.products.product import REUNITE_RAFT, Product, ProductHints, Profile


def _syntax(_product: Product, _changed: Mapping[str, object], profile: Profile) -> str:
    return "CLUSTER_ADVERTISE_ADDR=<the node's IP address>\n" if profile == "wan" else ""


_LOGS = LogFormat(
    marks=r'msg"?[:=] ?" memberlist: |Serving weaviate|build_wv_version'
    r'|"action": ?"(?:raft|bootstrap)',
    started="Serving weaviate at",
    stopping="Stopped serving weaviate",
)

WEAVIATE = Product(
    name="weaviate",
    title="Weaviate",
    profiles=("lan", "wan"),
    # It rejoins at the push/pull interval, and multiplies the profile's TCP timeout by 5.
    defaults={"dead_node_reclaim_time": 60.0, "reconnect_interval": 30.0, "tcp_timeout": 50.0},
    profile_defaults={"wan": {"reconnect_interval": 60.0, "tcp_timeout": 150.0}},
    not_simulated=(
        *("memberlist_fast_failure_detection", "raft_bootstrap_expect"),
        *("raft_timeouts_multiplier", "raft_multiplier"),
    ),
    agent_settings={"advertise_addr": "CLUSTER_ADVERTISE_ADDR"},
    has_raft=True,
    app_gossip="the nodes' disk usage",
    note="Weaviate was assumed to have RAFT_BOOTSTRAP_EXPECT set to the number of nodes; "
    "a node that sees that many members does not rejoin.",
    syntax=_syntax,
    logs=_LOGS,
    joining=Joining(
        addresses_at=("cluster_join",),
        port_at=("cluster_gossip_bind_port",),
        facts_at={
            Fact.NODE_NAME: ("cluster_hostname",),
            Fact.BOOTSTRAP_EXPECT: ("raft_bootstrap_expect",),
            Fact.VOTERS: ("raft_join",),
            Fact.ADVERTISE: ("cluster_advertise_addr",),
        },
        rejoins_since=(1, 34, 20),
    ),
    hints=ProductHints(
        port="the port in `CLUSTER_GOSSIP_BIND_PORT`",
        members="`/v1/nodes`",
        advertise="`CLUSTER_ADVERTISE_ADDR`",
        name="`CLUSTER_HOSTNAME`",
        keys="",
        join="`CLUSTER_JOIN`",
        rpc="the port in `RAFT_PORT`",
        isolate="Check `CLUSTER_JOIN`, and block gossip between clusters with a network policy",
        forget="Restart the peers that still list the old address, one at a time",
        reunite=REUNITE_RAFT,
        other_ports={8080: "HTTP", 8300: "Raft"},
    ),
)

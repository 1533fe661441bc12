"""Consul's LAN and WAN pools.

Source: hashicorp/consul, agent/config/default.go and agent/consul/config.go, DefaultConfig.
"""

import json
from collections.abc import Mapping
from uuid import UUID

import msgspec

from swimnomad.products.agent_settings import (
    AGENT_TYPES,
    AUTOPILOT_NOT_SIMULATED,
    AUTOPILOT_SETTINGS,
    DSKIT_TYPES,
    HEARTBEAT_TYPES,
    OWN_SERVER_TYPES,
    SNAPSHOT_TYPES,
    AgentDefaults,
)
from swimnomad.products.gaps import ENDLESS_ELECTIONS, Area, Gap
from swimnomad.products.joining import Fact, Joining
from swimnomad.products.launch import (
    BOLT_SYNCS,
    Launch,
    Launcher,
    LeaderSource,
    MemberSource,
    NodeRequest,
    NodeSetup,
    QueueSource,
)
from swimnomad.products.layout import ConfigLayout
from swimnomad.products.log_format import SIGNALLED, LogFormat
from swimnomad.products.product import (
    REUNITE_RAFT,
    Backing,
    Earlier,
    Product,
    ProductHints,
    Profile,
    RejoinLimit,
    Shutdown,
    VersionHints,
)
from swimnomad.products.syntax import hcl_blocks
from swimnomad.protocol.wire.dialect import pack

_IN_BLOCK = (
    *("gossip_interval", "gossip_nodes", "probe_interval", "probe_timeout"),
    *("retransmit_mult", "suspicion_mult"),
)
LAN_ONLY = (*_IN_BLOCK, "reconnect_timeout")
"""The settings for which the WAN pool has values of its own."""
_BLOCKS = {"raft_multiplier": "performance", **dict.fromkeys(AUTOPILOT_SETTINGS, "autopilot")}
"""The other settings that are not at the top level, each with its block."""
_VERIFY = {name: f"encrypt_{name}" for name in ("verify_incoming", "verify_outgoing")}
_RETRY_INTERVAL = 30.0
_DEFAULTS = {
    "dead_node_reclaim_time": 30.0,
    "leave_propagate_delay": 3.0,
    "reconnect_timeout": 72 * 3600.0,
    "queue_depth_min": 4096,
    "queue_depth_warning": 1_000_000,
}
_WAN_DEFAULTS = {"gossip_nodes": 3}
"""Consul takes the default of `gossip_wan.gossip_nodes` from the LAN profile."""


def _syntax(product: Product, changed: Mapping[str, object], profile: Profile) -> str:
    own = product.own_names(changed)
    return hcl_blocks(own, {**dict.fromkeys(_IN_BLOCK, f"gossip_{profile}"), **_BLOCKS})


def _event_payload(name: str, payload: bytes, unique: bytes) -> bytes:
    """Wrap a user event as an agent does. Source: agent/user_event.go, UserEvent."""
    fields = {"ID": str(UUID(bytes=unique)), "n": name, "p": payload, "v": 1}
    return pack({key: value for key, value in fields.items() if value})


def _launch(node: NodeSetup) -> Launch:
    """Start a client agent or a server."""
    config: dict[str, object] = {
        "node_name": node.name,
        "bind_addr": node.host,
        "client_addr": node.host,
        "data_dir": str(node.data),
        "retry_join": node.seeds,
        "disable_update_check": True,
        "encrypt": node.key,
    }
    if node.servers or node.is_added_server:
        config |= {"server": True, "bootstrap_expect": node.servers}
    files = {node.directory / "agent.json": json.dumps(config)}
    if node.gossip:
        files[node.directory / "gossip.hcl"] = node.gossip
    return Launch(["agent", *(f"-config-file={path}" for path in files)], files)


_API = "http://{address}:8500/v1/agent"
_LAUNCHER = Launcher(
    binaries=("consul",),
    launch=_launch,
    port=8301,
    pool="consul",
    members=MemberSource(url=f"{_API}/members"),
    parser_name="consul:parse_members",
    leader=LeaderSource(
        url=f"{_API}/self",
        path="Stats.consul.leader_addr",
        term="Stats.raft.term",
        peers="Stats.raft.latest_configuration",
    ),
    queues=(QueueSource.of_serf(NodeRequest(url=f"{_API}/self"), "Stats.serf_lan"),),
    requests={
        "leave": NodeRequest(url=_API + "/leave"),
        "join": NodeRequest(url=_API + "/join/{target}"),
        "force-leave": NodeRequest(url=_API + "/force-leave/{member}"),
        "prune": NodeRequest(url=_API + "/force-leave/{member}?prune=1"),
    },
    features=frozenset({"encrypt", "clients", "write", "linearizable", "no-lost-writes"}),
    changes={"disable_update_check": "true"},
    syncs_per_write=BOLT_SYNCS,
    version_path="Config.Version",
    version_argument="version",
    key_values="http://{address}:8500/v1/kv",
)

_ENCRYPTION_KEYS = {"encrypt": "encrypt", **{own: name for name, own in _VERIFY.items()}}
_ASSUMED = {
    **dict.fromkeys(("non_voting_server", "read_replica"), "false"),
    "retry_max": "0",
    "raft_snapshot_threshold": "16384",
    "raft_snapshot_interval": "30s",
    "raft_trailing_logs": "10240",
    "performance.rpc_hold_timeout": "7s",
    "performance.leave_drain_time": "5s",
    **AUTOPILOT_NOT_SIMULATED,
}
_NOT_SIMULATED = (
    *("leave_on_terminate", "skip_leave_on_interrupt"),
    *("advertise_reconnect_timeout", "serf_lan_allowed_cidrs", "segments", *_ASSUMED),
)
_PARTS: Mapping[str, Area] = {
    r"^performance\.leave_drain_time$|^\w*leave_on_": "leaves",
    r"^(?:retry_(?:interval|max|join)|start_join|join|rejoin|server_rejoin_age_max)$": "joins",
    r"^(?:raft_|autopilot\.|performance\.|non_voting_server$|read_replica$)": "raft",
    r"^(?:gossip_lan\.|serf_lan|segments?\b|advertise_reconnect_timeout$)": "gossip",
}
_HARMLESS = (
    # The scenario says how a node stops, and whom it joins.
    r"^(?:leave_on_terminate|skip_leave_on_interrupt|retry_join|start_join|join)$",
    r"^serf_lan(?:_bind|_port)?$|^raft_(?:logstore|boltdb)\.|^performance\.(?:grpc_|enable_xds)",
)
_BITNAMI_COMMAND = (
    "consul agent -${CONSUL_AGENT_MODE:-server} -data-dir=/bitnami/consul"
    " -node=${CONSUL_NODE_NAME} -datacenter=${CONSUL_DATACENTER:-dc1}"
    " -bootstrap-expect=${CONSUL_BOOTSTRAP_EXPECT:-1} -retry-join=${CONSUL_RETRY_JOIN:-127.0.0.1}"
    " -http-port=${CONSUL_HTTP_PORT_NUMBER:-8500}"
    " -serf-lan-port=${CONSUL_SERF_LAN_PORT_NUMBER:-8301}"
)
"""The equivalent of the configuration that Bitnami's image writes from its variables."""
_LAYOUT = ConfigLayout(
    programs=("consul",),
    images={r"bitnami\w*/consul": _BITNAMI_COMMAND},
    markers=r"^(?:server|datacenter|data_dir|node_name|retry_join|client_addr|global\.name)$",
    blocks=("gossip_lan",),
    is_closed=True,
    keys={
        **_ENCRYPTION_KEYS,
        **{name: name for name in ("rejoin_after_leave", "retry_interval")},
        **{name: name for name in ("reconnect_timeout", "raft_protocol", "raft_prevote_disabled")},
        **{f"{block}.{name}": name for name, block in _BLOCKS.items()},
    },
    other_flags={"retry-interval": "retry_interval"},
    zero_is_default=("reconnect_timeout", "raft_protocol"),
    parts=_PARTS,
    harmless="|".join(_HARMLESS),
    assumed=_ASSUMED,
)

_DEV_CONFIG = """
gossip_lan {
  gossip_interval = "100ms"
  probe_interval = "100ms"
  probe_timeout = "100ms"
  suspicion_mult = 3
}
performance { raft_multiplier = 1 }
"""
"""Source: agent/config/default.go, DevSource."""

_JOINING = Joining(
    port=8301,
    rpc_byte=b"\x00",
    roles=("consul", "node"),
    addresses_at=("retry_join", "start_join", "-retry-join", "-join"),
    port_at=("ports.serf_lan", "-serf-lan-port"),
    other_ports_at={8500: ("ports.http", "-http-port"), 8300: ("ports.server", "-server-port")},
    bind_at=("bind_addr", "-bind"),
    config_at=("-config-file", "-config-dir"),
    dev_config=_DEV_CONFIG,
    token=("CONSUL_HTTP_TOKEN", "X-Consul-Token"),
    key_at=("encrypt", "-encrypt"),
    datacenter_at=("datacenter", "-datacenter"),
    keyring_at=("data_dir", "-data-dir"),
    keyring_file="serf/local.keyring",
    facts_at={
        Fact.NODE_NAME: ("node_name", "-node"),
        Fact.NODE_ID: ("node_id", "-node-id"),
        Fact.ROLE: ("server", "-server"),
        Fact.BOOTSTRAP: ("bootstrap", "-bootstrap"),
        Fact.BOOTSTRAP_EXPECT: ("bootstrap_expect", "-bootstrap-expect", "server.bootstrapexpect"),
        Fact.ADVERTISE: ("advertise_addr", "-advertise"),
    },
)

_CLIENT_TAGS = {
    "role": "node",
    "dc": "dc1",
    "id": "{id}",
    "vsn": "2",
    "vsn_min": "2",
    "vsn_max": "3",
    "build": "1.7.3:simulated",
    "segment": "",
    "acls": "0",
}
"""Source: consul v1.7.3, agent/consul/client_serf.go, setupSerf."""
_WAN_TAGS = {
    **_CLIENT_TAGS,
    "role": "consul",
    "dc": "{region}",
    "raft_vsn": "3",
    "port": "8300",
    "expect": "3",
}
"""Source: consul v1.7.3, agent/consul/server_serf.go, setupSerf."""
_LEAVE_STORM = Gap(
    "traffic",
    "rebroadcasts the second leave of a member without end (hashicorp/serf#606)",
    "second-leave",
    only_adds_load=True,
)

_LOGS = LogFormat(
    marks=r"agent\.(?:server|client)|Consul agent|[ /]consul(?:\[\d+\]:|\])"
    r"|\] consul(?:\.\w+)?: |^[^{]*:830[01]\b|agent: \([LW]AN\) ",
    starting="Starting Consul agent",
    started="started state syncer",
    stopping=f"{SIGNALLED}|Graceful shutdown disabled",
    name="Node name: '(?P<name>.+)'",
    facts=(
        "Node name: '(?P<node_name>.+)'",
        "Node ID: '(?P<node_id>.+)'",
        r"Version: '?v?(?P<version>[\d.]+)",
        "Datacenter: '(?P<datacenter>[^']+)'",
        r"Cluster Addr: (?P<advertise>\S+)",
        r"Server: (?P<role>\w+) \([Bb]ootstrap: (?P<bootstrap>\w+)",
        r"bootstrap_expect > 0: expecting (?P<bootstrap_expect>\d+)",
        r"\(LAN\) joining: [^\[]*\[(?P<join>.+)\]",
    ),
)

CONSUL = Product(
    name="consul",
    title="Consul",
    aliases=("consul-lan",),
    defaults=_DEFAULTS,
    settings={**{name: name for name in LAN_ONLY}, **_VERIFY},
    agent_defaults=AgentDefaults(
        raft_multiplier=5,
        raft_protocol=3,
        cleanup_dead_servers=True,
        retry_interval=_RETRY_INTERVAL,
    ),
    agent_settings={
        name: name
        for name in AGENT_TYPES
        if name not in (*DSKIT_TYPES, *HEARTBEAT_TYPES, *OWN_SERVER_TYPES, *SNAPSHOT_TYPES)
    },
    has_raft=True,
    hold_time=7.0,
    # A server leaves the WAN pool, then the LAN pool, and then waits for `leave_drain_time`.
    shutdown=Shutdown(
        setting="leave_on_terminate",
        clients_leave=True,
        announced_after=4.0,
        wan_leave_time=4.3,
        drain_time=5.0,
    ),
    # Source: agent/agent.go, checkServerLastSeen.
    rejoin_limit=RejoinLimit(setting="server_rejoin_age_max", file="server_metadata.json"),
    earlier=(
        Earlier(before="1.22", limits_events=False),  # hashicorp/consul#22836
        Earlier(since="1.13", before="1.13.4", bug=ENDLESS_ELECTIONS),
        Earlier(before="1.20", agent_defaults={"raft_prevote_disabled": True}),
        Earlier(before="1.11", force_leaves_wan=False),  # hashicorp/consul#11722
        Earlier(before="1.11", transfers_leadership=False),  # hashicorp/consul#11376
        Earlier(before="1.9", removes_dead_singly=False),
        Earlier(since="1.8", before="1.8.1", bug=_LEAVE_STORM),  # consul#8343
        Earlier(before="1.7.5", bug=_LEAVE_STORM),
        Earlier(before="1.0", agent_defaults={"raft_protocol": 2}),  # hashicorp/consul#3477
    ),
    oldest_version="1.7",
    backing=Backing("Consul", "1.7.3", "Gossip, elections and Autopilot"),
    event_bytes_max=300,
    wan_profile="wan",
    profile_defaults={"wan": _WAN_DEFAULTS},
    not_simulated=_NOT_SIMULATED,
    layout=_LAYOUT,
    joining=_JOINING,
    member_tags=_CLIENT_TAGS,
    wan_tags=_WAN_TAGS,
    needs_more="",
    ignores_old_events="always",
    event_prefix="consul:event:",
    event_payload=_event_payload,
    keeps_keyring=True,
    serf=True,
    syntax=_syntax,
    launcher=_LAUNCHER,
    logs=_LOGS,
    api_name="consul:CONSUL_API",
    hints=ProductHints(
        port="port 8301",
        members="`consul members`",
        advertise="`advertise_addr`",
        name="`node_name`",
        keys="`encrypt` and `consul keyring -list`; a keyring in the data directory wins",
        join="`retry_join`",
        tls="`ca_file`, `cert_file` and the `verify_*` settings",
        rpc="TCP port 8300",
        peers="`consul operator raft list-peers -stale`",
        isolate="Give each cluster its own `encrypt` key, and check `retry_join` and `datacenter`",
        forget="If the old entry stays, run `consul force-leave -prune NAME`. That needs a leader,"
        " and a server loses its vote until it rejoins",
        prune="run `consul force-leave -prune NAME`",
        leave_fix="Consul 1.7.5, or 1.8.1 or later",
        new_id="Remove the file `node-id` from the clone's data directory, or change its `node_id`",
        reunite=REUNITE_RAFT,
        other_ports={8300: "RPC", 8500: "HTTP", 8501: "HTTPS", 8502: "gRPC", 8600: "DNS"},
        http_port=8500,
    ),
    version_hints=(
        VersionHints(
            {"leave_fix": ""}, lambda version: (1, 7, 5) <= version < (1, 8) or version >= (1, 8, 1)
        ),
    ),
)

CONSUL_WAN = Product(
    name="consul-wan",
    title="Consul's WAN pool",
    profiles=("wan",),
    defaults={**_DEFAULTS, **_WAN_DEFAULTS},
    settings={**CONSUL.settings, "reconnect_timeout": "reconnect_timeout_wan"},
    agent_defaults=AgentDefaults(retry_interval=_RETRY_INTERVAL),
    agent_settings={
        "encrypt": "encrypt",
        "advertise_addr": "advertise_addr_wan",
        "retry_interval": "retry_interval_wan",
    },
    not_simulated=("retry_max_wan", "serf_wan_allowed_cidrs"),
    clients_gossip=False,
    member_tags=_WAN_TAGS,
    ignores_old_events="always",
    event_prefix="consul:event:",
    event_payload=_event_payload,
    keeps_keyring=True,
    needs_more="all its members are servers, which must answer RPC",
    has_raft=True,
    joining=msgspec.structs.replace(
        _JOINING,
        port=8302,
        addresses_at=("retry_join_wan", "start_join_wan", "-retry-join-wan", "-join-wan"),
        port_at=("ports.serf_wan", "-serf-wan-port"),
        datacenter_at=(),
        keyring_file="serf/remote.keyring",
    ),
    layout=msgspec.structs.replace(
        _LAYOUT,
        blocks=("gossip_wan",),
        keys={
            **_ENCRYPTION_KEYS,
            **{f"{name}_wan": name for name in ("reconnect_timeout", "retry_interval")},
        },
        other_flags={"retry-interval-wan": "retry_interval"},
        parts={r"^retry_(?:interval|max)_wan$": "joins", r"^(?:gossip_wan\.|serf_wan_a)": "gossip"},
        assumed={"retry_max_wan": "0"},
    ),
    serf=True,
    syntax=_syntax,
    version_hints=CONSUL.version_hints,
    hints=CONSUL.hints._replace(
        port="port 8302",
        members="`consul members -wan`",
        advertise="`advertise_addr_wan`",
        join="`retry_join_wan`",
    ),
)

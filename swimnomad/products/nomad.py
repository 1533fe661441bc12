"""The pool of Nomad's servers, which has no gossip settings.

Source: hashicorp/nomad, nomad/config.go, DefaultConfig, and nomad/server.go, setupSerf.
"""

import json
from collections.abc import Mapping

from swimnomad.products.agent_settings import (
    AUTOPILOT_NOT_SIMULATED,
    AUTOPILOT_SETTINGS,
    HEARTBEAT_TYPES,
    AgentDefaults,
)
from swimnomad.products.gaps import ENDLESS_ELECTIONS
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
    Shutdown,
    VersionHints,
)
from swimnomad.products.syntax import hcl_blocks

NOMAD_BLOCKS = {
    **dict.fromkeys(("raft_multiplier", "raft_protocol", "encrypt", *HEARTBEAT_TYPES), "server"),
    **dict.fromkeys(AUTOPILOT_SETTINGS, "autopilot"),
    "advertise_addr": "advertise",
    "rejoin_after_leave": "server",
    "retry_interval": "server.server_join",
}
"""The block of each setting."""
NOMAD_KEYS = {
    f"{block}.{name}": name for name, block in NOMAD_BLOCKS.items() if name != "advertise_addr"
} | {"server.retry_interval": "retry_interval"}
"""The paths of the settings that apply to a whole cluster."""
ZERO_IS_DEFAULT = ("raft_multiplier", "raft_protocol", "retry_interval", *HEARTBEAT_TYPES)
_CONSUL_OFF = ("auto_advertise", "server_auto_join", "client_auto_join")


def nomad_syntax(changed: Mapping[str, object]) -> str:
    """Format settings that are in `NOMAD_BLOCKS`."""
    own = {"serf" if name == "advertise_addr" else name: value for name, value in changed.items()}
    return hcl_blocks(own, {**NOMAD_BLOCKS, "serf": "advertise"})


def _syntax(_product: Product, changed: Mapping[str, object], _profile: Profile) -> str:
    return nomad_syntax(changed)


def _launch(node: NodeSetup) -> Launch:
    """Start a server. A client would query cloud metadata addresses and the Docker socket."""
    server: dict[str, object] = {
        "enabled": True,
        "bootstrap_expect": node.servers,
        "encrypt": node.key,
    }
    if node.seeds:
        server["server_join"] = {"retry_join": node.seeds}
    config = {
        "name": node.name,
        "bind_addr": node.host,
        "data_dir": str(node.data),
        "leave_on_terminate": node.may_leave,
        "disable_update_check": True,
        "server": server,
        "consul": dict.fromkeys(_CONSUL_OFF, False),
    }
    files = {node.directory / "agent.json": json.dumps(config)}
    if node.gossip:
        files[node.directory / "settings.hcl"] = node.gossip
    return Launch(["agent", *(f"-config={path}" for path in files)], files)


_API = "http://{address}:4646/v1/agent"
NOMAD_LAUNCHER = Launcher(
    binaries=("nomad",),
    launch=_launch,
    port=4648,
    pool="nomad",
    members=MemberSource(url=f"{_API}/members"),
    parser_name="nomad:parse_members",
    leader=LeaderSource(
        url=f"{_API}/self",
        path="stats.nomad.leader_addr",
        term="stats.raft.term",
        peers="stats.raft.latest_configuration",
    ),
    queues=(QueueSource.of_serf(NodeRequest(url=f"{_API}/self"), "stats.serf"),),
    requests={
        "join": NodeRequest(url=_API + "/join?address={target}"),
        "force-leave": NodeRequest(url=_API + "/force-leave?node={member}"),
        "prune": NodeRequest(url=_API + "/force-leave?node={member}&prune=true"),
    },
    # Its reads do not confirm leadership, so they are not meant to be linearizable.
    features=frozenset({"encrypt", "write", "no-lost-writes"}),
    syncs_per_write=BOLT_SYNCS,
    version_path="member.Tags.build",
    version_argument="version",
    changes={"disable_update_check": "true", **{f"consul.{name}": "false" for name in _CONSUL_OFF}},
    leave_setting="leave_on_terminate",
)

_JOINING = Joining(
    port=4648,
    rpc_byte=b"\x01",
    roles=("nomad",),
    addresses_at=(
        *("server.server_join.retry_join", "server.server_join.start_join"),
        *("server.retry_join", "server.start_join", "-retry-join", "-join"),
    ),
    port_at=("ports.serf", "-serf-port"),
    other_ports_at={4646: ("ports.http", "-http-port"), 4647: ("ports.rpc", "-rpc-port")},
    bind_at=("bind_addr", "-bind"),
    config_at=("-config",),
    facts_at={
        Fact.NODE_NAME: ("name", "-node"),
        Fact.REGION: ("region", "-region"),
        Fact.ROLE: ("server.enabled", "-server"),
        Fact.BOOTSTRAP_EXPECT: ("server.bootstrap_expect", "-bootstrap-expect"),
        Fact.ADVERTISE: ("advertise.serf",),
        Fact.BIND: ("bind_addr", "addresses.serf", "-bind"),
        Fact.DISCOVERY: ("consul.address", "-consul-address", "consul_http_addr"),
        Fact.DEPRECATED_JOIN: (
            *("server.retry_join", "server.start_join"),
            *("server.retry_max", "server.retry_interval"),
        ),
    },
    deprecated_join_removed_in=(2, 1),
    token=("NOMAD_TOKEN", "X-Nomad-Token"),
    key_at=("server.encrypt", "-encrypt"),
    keyring_at=("data_dir", "-data-dir"),
    keyring_file="server/serf.keyring",
)

_LOGS = LogFormat(
    marks=r'\] +(?:\S+\.go:\d+: )?nomad[.:]|"@module": ?"nomad|Nomad agent|\.global\b|:464[78]\b'
    r"|[ /]nomad(?:\[\d+\]:|\])|\] +client(?:\.rpc)?: ",
    starting="Starting Nomad agent",
    stopping=SIGNALLED,
    has_region_suffix=True,
    facts=(
        *(r"Advertise Addrs: .*Serf: (?P<advertise>\S+)", r"Bind Addrs: .*Serf: (?P<bind>\S+)"),
        *(r"Region: (?P<region>\S+) \(DC: (?P<datacenter>\S+)\)", "Server: (?P<role>true|false)"),
        r"Version: '?v?(?P<version>[\d.]+)",
    ),
)

_ASSUMED = {
    **dict.fromkeys(("server.server_join.retry_max", "server.retry_max"), "0"),
    "server.non_voting_server": "false",
    "server.raft_snapshot_threshold": "8192",
    "server.raft_snapshot_interval": "120s",
    "server.raft_trailing_logs": "10240",
    **AUTOPILOT_NOT_SIMULATED,
}
NOMAD_LAYOUT = ConfigLayout(
    programs=("nomad",),
    markers=r"^(?:region|datacenter|data_dir|server\.enabled|client\.enabled)$",
    keys=NOMAD_KEYS,
    other_flags={"retry-interval": "retry_interval"},
    zero_is_default=ZERO_IS_DEFAULT,
    parts={
        r"^leave_on_": "leaves",
        r"^(?:server\.)?(?:server_join\.|retry_|start_join$|rejoin$)": "joins",
        r"^(?:server\.)?(?:raft_|non_voting_server$|redundancy_zone$)|^autopilot\.": "raft",
    },
    # The scenario says how a node stops, and whom it joins.
    harmless=r"^leave_on_(?:interrupt|terminate)$|(?:retry|start)_join$|\braft_(?:logstore|boltdb)",
    assumed=_ASSUMED,
)

NOMAD = Product(
    name="nomad",
    title="Nomad",
    profiles=("wan",),
    defaults={"reconnect_timeout": 72 * 3600.0},
    agent_defaults=AgentDefaults(raft_protocol=3, cleanup_dead_servers=True, retry_interval=30.0),
    agent_settings={name: name for name in NOMAD_BLOCKS},
    not_simulated=("leave_on_interrupt", "leave_on_terminate", *_ASSUMED),
    backing=Backing("Nomad", "1.11.3", "Gossip, elections and Autopilot"),
    clients_gossip=False,
    transfers_leadership=False,
    has_raft=True,
    follows_addresses=False,
    keeps_raft_stats=True,
    earlier=(
        Earlier(before="1.9", agent_defaults={"raft_prevote_disabled": True}),
        Earlier(before="1.5", fixed={"rejoin_after_leave": True}),  # hashicorp/nomad#15552
        # hashicorp/nomad#14441
        Earlier(before="1.4", keeps_raft_stats=False, removes_dead_singly=False),
        Earlier(since="1.4", before="1.4.2", bug=ENDLESS_ELECTIONS),
        Earlier(since="1.3.3", before="1.3.7", bug=ENDLESS_ELECTIONS),
        Earlier(before="1.3", agent_defaults={"raft_protocol": 2}),
    ),
    oldest_version="1.0",
    drops_protocol_2="1.4",
    shutdown=Shutdown(setting="leave_on_terminate"),
    syntax=_syntax,
    layout=NOMAD_LAYOUT,
    joining=_JOINING,
    has_nomad_core=True,
    needs_more="",
    ignores_old_events="always",
    keeps_keyring=True,
    serf=True,
    launcher=NOMAD_LAUNCHER,
    logs=_LOGS,
    api_name="nomad:NOMAD_API",
    hints=ProductHints(
        port="port 4648",
        members="`nomad server members`",
        advertise="`advertise.serf`",
        name="`name`",
        keys="`server.encrypt` and the output of `nomad operator gossip keyring list`",
        join="`server_join`",
        tls="the `tls` block",
        rpc="TCP port 4647",
        peers="`nomad operator raft list-peers -stale`",
        isolate="Give each cluster its own `server.encrypt` key, and check `server_join`",
        forget="If the old entry stays, run `nomad server force-leave -prune NAME`. That needs a"
        " leader, and a server loses its vote until it rejoins",
        prune="run `nomad server force-leave -prune NAME`",
        leave_fix="Nomad 1.0 or later",
        reunite=REUNITE_RAFT,
        other_ports={4646: "HTTP", 4647: "RPC"},
        http_port=4646,
    ),
    version_hints=(
        # Source: nomad v1.0.0, go.mod, which requires Serf 0.9.3.
        VersionHints({"leave_fix": ""}, lambda version: version >= (1, 0)),
        # `-prune` came with hashicorp/nomad#18463.
        VersionHints(
            {
                "prune": "",
                "forget": "If the old entry stays, run `nomad server force-leave NAME`. That needs"
                " a leader, and a server loses its vote until it rejoins",
            },
            lambda version: version < (1, 6, 3),
        ),
    ),
)

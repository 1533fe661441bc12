"""The state of a Consul agent. The paths and fields were checked on Consul 1.7.3."""

from __future__ import annotations

from typing import Literal

import msgspec
from msgspec.structs import replace

from swimnomad.products.state.api import RaftTools, Requests, StateApi, Variables
from swimnomad.products.state.hashicorp import (
    MEMBERS,
    PATHS,
    SELF,
    GoStruct,
    RaftStats,
    SerfStats,
    ServerStats,
    durations,
    join_addresses,
    parse_peers,
    raft_address,
    with_autopilot,
    with_status,
)
from swimnomad.products.state.views import Member, NodeView, Status

_STATUSES: dict[int, Status] = {0: "left", 1: "alive", 2: "leaving", 3: "left", 4: "failed"}
_TOOLS = RaftTools(
    join="consul join -http-addr={url} {target}",
    force_leave="consul force-leave -http-addr={url} {target}",
    prune="consul force-leave -http-addr={url} -prune {target}",
    remove_peer_by_id="consul operator raft remove-peer -http-addr={url} -id={target}",
    remove_peer_by_address="consul operator raft remove-peer -http-addr={url} -address={target}",
    save_snapshot="consul snapshot save -http-addr={url} -stale {target}",
    export_data="(umask 077; consul kv export -http-addr={url} > {target})",
    import_data="consul kv import -http-addr={url} @{target}",
    not_exported="ACLs, intentions, configuration entries, prepared queries and sessions",
    directory="raft",
)


class _Member(GoStruct):
    name: str
    addr: str
    port: int
    status: Literal[0, 1, 2, 3, 4]
    tags: dict[str, str] | None = None

    def parsed(self) -> Member:
        tags = self.tags or {}
        return Member(
            name=self.name,
            host=self.addr,
            port=self.port,
            status=_STATUSES[self.status],
            id=tags.get("id", ""),
            pool=tags.get("dc", ""),
            raft_address=raft_address(self.addr, tags) if tags.get("role") == "consul" else "",
        )


class _Config(GoStruct):
    version: str = ""


class _DebugConfig(GoStruct):
    data_dir: str = ""
    bootstrap: bool = False
    bootstrap_expect: int = 0
    retry_join: list[str] | None = msgspec.field(default=None, name="RetryJoinLAN")
    start_join: list[str] | None = msgspec.field(default=None, name="StartJoinAddrsLAN")
    leave_on_term: bool | None = None
    consul_raft_election_timeout: str = ""
    probe_interval: str = msgspec.field(default="", name="GossipLANProbeInterval")
    probe_timeout: str = msgspec.field(default="", name="GossipLANProbeTimeout")
    gossip_interval: str = msgspec.field(default="", name="GossipLANGossipInterval")
    gossip_nodes: int = msgspec.field(default=0, name="GossipLANGossipNodes")
    suspicion_mult: int = msgspec.field(default=0, name="GossipLANSuspicionMult")
    retransmit_mult: int = msgspec.field(default=0, name="GossipLANRetransmitMult")

    def settings(self) -> dict[str, bool | int | float]:
        times = durations(
            probe_interval=self.probe_interval,
            probe_timeout=self.probe_timeout,
            gossip_interval=self.gossip_interval,
            election=self.consul_raft_election_timeout,
        )
        counts = {
            "raft_multiplier": round(times.pop("election", 0)),  # Its base value is one second.
            "gossip_nodes": self.gossip_nodes,
            "suspicion_mult": self.suspicion_mult,
            "retransmit_mult": self.retransmit_mult,
        }
        return {name: value for name, value in {**times, **counts}.items() if value}


class _Stats(msgspec.Struct):
    raft: RaftStats | None = None
    consul: ServerStats = msgspec.field(default_factory=ServerStats)
    serf_lan: SerfStats = msgspec.field(default_factory=SerfStats)


class _Self(GoStruct):
    config: _Config
    member: _Member
    stats: _Stats
    debug_config: _DebugConfig = msgspec.field(default_factory=_DebugConfig)


async def _read_node(requests: Requests) -> NodeView:
    agent = await requests.get(SELF, _Self)
    view = _own_view(agent) if agent else await with_status(requests, NodeView())
    members = await requests.get(MEMBERS, list[_Member])
    if members == []:  # An agent always lists itself.
        requests.note_gap(MEMBERS, "the ACLs hide all members", is_denied=True)
    if not members:
        return view
    return replace(view, members=tuple(member.parsed() for member in members))


def _own_view(agent: _Self) -> NodeView:
    member, config, raft = agent.member.parsed(), agent.debug_config, agent.stats.raft
    view = NodeView(
        name=member.name,
        id=member.id,
        pool=member.pool,
        version=agent.config.version,
        host=member.host,
        gossip_port=member.port,
        is_encrypted=agent.stats.serf_lan.encrypted,
        join=join_addresses(config.retry_join, config.start_join),
        settings=config.settings() or None,
        leaves_on_sigterm=config.leave_on_term,
    )
    if raft is None:
        return view
    return replace(
        view,
        raft_address=member.raft_address,
        raft_directory=config.data_dir and f"{config.data_dir.rstrip('/')}/{_TOOLS.directory}",
        bootstrap_expect=1 if config.bootstrap else config.bootstrap_expect,
        raft=raft.own_state(),
        leader=agent.stats.consul.leader_addr,
        peers=parse_peers(raft.latest_configuration),
    )


CONSUL_API = StateApi(
    fingerprints={
        MEMBERS: r"^\s*\[",
        "/v1/catalog/datacenters": r"^\s*\[|No known Consul servers|rpc error",
    },
    paths=PATHS,
    read_node=_read_node,
    read_cluster=with_autopilot,
    tls_at=("ports.https", "-https-port"),
    variables=Variables(
        address="CONSUL_HTTP_ADDR",
        use_tls="CONSUL_HTTP_SSL",
        token_file="CONSUL_HTTP_TOKEN_FILE",
        basic_auth="CONSUL_HTTP_AUTH",
        ca_cert="CONSUL_CACERT",
        ca_path="CONSUL_CAPATH",
        client_cert="CONSUL_CLIENT_CERT",
        client_key="CONSUL_CLIENT_KEY",
        server_name="CONSUL_TLS_SERVER_NAME",
        verify="CONSUL_HTTP_SSL_VERIFY",
    ),
    certificate_names=("server.{pool}.consul", "client.{pool}.consul"),
    listen_hint="By default, Consul's API listens only on loopback (`client_addr`). Forward the"
    " port of each server, for example with `ssh -L`, and pass all the addresses.",
    tools=_TOOLS,
)

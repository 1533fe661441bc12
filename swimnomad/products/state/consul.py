"""The state of a Consul agent. The paths and fields were checked on Consul 1.7.3."""

from collections.abc import Iterable, Sequence
from typing import Literal

import msgspec
from msgspec.structs import replace

from swimnomad.products.state.api import RaftTools, Requests, StateApi, Variables
from swimnomad.products.state.hashicorp import (
    MEMBERS,
    PATHS,
    SELF,
    GoStruct,
    Metrics,
    RaftStats,
    SerfStats,
    ServerStats,
    durations,
    is_read_replica,
    join_addresses,
    parse_peers,
    server_address,
    with_autopilot,
    with_forwarding,
    with_other_pools,
    with_status,
)
from swimnomad.products.state.views import CatalogNode, Member, NodeView, Status

_CATALOG = "/v1/catalog/nodes?stale"
_WAN_MEMBERS = f"{MEMBERS}?wan=1"
_METRICS = "/v1/agent/metrics"
_FORWARDED = "/v1/catalog/node/-?leader"
"""A node that does not exist. Only the leader may say so, and any token may ask."""
_OTHER_POOL = "/v1/status/leader?dc="
_HIDDEN = "the ACLs hide nodes"
_HISTORY_LENGTH = 20
"""The number of node IDs to compare. Few enough that a registration rarely changes them."""
_WAN_PROBES_MAX = 3
"""The probes of the WAN pool, one every 5 s, that can end in one metrics interval."""
_STATUSES: dict[int, Status] = {0: "left", 1: "alive", 2: "leaving", 3: "left", 4: "failed"}
_NO_STATUS = 0
_TOOLS = RaftTools(
    join="consul join -http-addr={url} {target}",
    force_leave="consul force-leave -http-addr={url} {target}",
    prune="consul force-leave -http-addr={url} -prune {target}",
    remove_peer_by_id="consul operator raft remove-peer -http-addr={url} -id={target}",
    remove_peer_by_address="consul operator raft remove-peer -http-addr={url} -address={target}",
    list_peers="consul operator raft list-peers -http-addr={url}",
    save_snapshot="consul snapshot save -http-addr={url} -stale {target}",
    export_data="consul kv export -http-addr={url}",
    import_data="consul kv import -http-addr={url} @{target}",
    not_exported="ACLs, intentions, configuration entries, prepared queries and sessions",
    directory="raft",
)


class ConsulMember(GoStruct):
    """An entry of Consul's member list, as its API has it."""

    name: str
    addr: str
    status: Literal[0, 1, 2, 3, 4]
    port: int = 0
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
            raft_address=server_address(self.addr, tags) if tags.get("role") == "consul" else "",
            is_read_replica=is_read_replica(tags),
        )


def parse_members(data: bytes) -> tuple[Member, ...]:
    """Parse Consul's reply to `/v1/agent/members`, or raise `msgspec.DecodeError`."""
    return _listed(msgspec.json.decode(data, type=list[ConsulMember], strict=False))


def _listed(entries: Iterable[ConsulMember]) -> tuple[Member, ...]:
    return tuple(entry.parsed() for entry in entries if entry.status != _NO_STATUS)


def is_filtered(members: Sequence[Member], own_name: str) -> bool:
    """Return whether the ACLs have hidden members. Consul then omits them without an error.

    Args:
        members: An agent's member list, which always has the agent itself.
        own_name: The agent's name, or an empty string if it is unknown.
    """
    return not any(own_name in ("", member.name) for member in members)


class _CatalogNode(GoStruct):
    node: str
    address: str
    id: str = msgspec.field(default="", name="ID")
    tagged_addresses: dict[str, str] | msgspec.UnsetType | None = msgspec.UNSET

    def parsed(self) -> CatalogNode:
        is_known = self.tagged_addresses is not msgspec.UNSET
        has_synced = bool(self.tagged_addresses) if is_known else None
        return CatalogNode(self.node, self.id, self.address, has_synced)


class _Config(GoStruct):
    version: str = ""


class _DebugConfig(GoStruct):
    data_dir: str = ""
    primary_datacenter: str = ""
    bootstrap: bool = False
    bootstrap_expect: int = 0
    retry_join: list[str] | None = msgspec.field(default=None, name="RetryJoinLAN")
    start_join: list[str] | None = msgspec.field(default=None, name="StartJoinAddrsLAN")
    retry_join_wan: list[str] | None = msgspec.field(default=None, name="RetryJoinWAN")
    start_join_wan: list[str] | None = msgspec.field(default=None, name="StartJoinAddrsWAN")
    has_acls: bool = msgspec.field(default=False, name="ACLsEnabled")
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
    member: ConsulMember
    stats: _Stats
    debug_config: _DebugConfig = msgspec.field(default_factory=_DebugConfig)


async def _read_node(requests: Requests) -> NodeView:
    agent = await requests.get(SELF, _Self)
    view = _own_view(agent) if agent else await with_status(requests, NodeView())
    view = replace(view, members=await _read_members(requests, MEMBERS, view.name))
    if agent is None:
        return view
    if metrics := await requests.get(_METRICS, Metrics, is_optional=True):
        view = metrics.added_to(view, _receives_gossip(metrics, view))
    if view.wan_join:
        entries = await _read_members(requests, _WAN_MEMBERS, own_name="")
        view = replace(view, wan_members=_wan_members(entries or ()))
    if view.raft and view.leader:
        view = await _with_history(requests, view, has_acls=agent.debug_config.has_acls)
    return await with_forwarding(requests, view, _FORWARDED)


async def _read_members(requests: Requests, path: str, own_name: str) -> tuple[Member, ...] | None:
    if (entries := await requests.get(path, list[ConsulMember])) is None:
        return None
    members = _listed(entries)
    if is_filtered(members, own_name):
        requests.note_gap(path, _HIDDEN if members else "the ACLs hide all members", is_denied=True)
        return None
    return members


def _receives_gossip(metrics: Metrics, view: NodeView) -> bool | None:
    """Return whether the LAN pool receives UDP packets. A server may count its WAN pool too."""
    has_received = metrics.receives_gossip()
    if not has_received or view.raft is None or metrics.separates_pools:
        return has_received
    probes, packets = (
        metrics.count("memberlist.probeNode"),
        metrics.count("memberlist.udp.received"),
    )
    # Each direct ack adjusts the network coordinate, unless coordinates are disabled.
    acks = metrics.count("serf.coordinate.adjustment-ms")
    if acks > _WAN_PROBES_MAX or (not acks and packets > 2 * probes > 2 * _WAN_PROBES_MAX):
        return True
    # While any other member runs, each probe brings an ack, or else a nack from that member. And
    # only a node whose probes succeed over TCP keeps up its rate without acks.
    is_unanswered = probes > packets or (acks > 0 and probes - acks > 2 * _WAN_PROBES_MAX)
    return False if is_unanswered and probes > _WAN_PROBES_MAX else None


def _wan_members(entries: Iterable[Member]) -> tuple[Member, ...] | None:
    """Return the members under their LAN names; None without any, since a server lists itself."""
    members = tuple(
        replace(member, name=member.name.removesuffix(f".{member.pool}"), full_name=member.name)
        for member in entries
    )
    return members or None


async def _with_history(requests: Requests, view: NodeView, *, has_acls: bool) -> NodeView:
    """Add the lowest node IDs in a server's own copy of the catalog. The leader adds all of it."""
    if has_acls and not _lists_most_peers(view):
        # The member list needs the same permission, and Consul filters both without an error.
        requests.note_gap(_CATALOG, _HIDDEN, is_denied=True)
        return view
    nodes = await requests.get(_CATALOG, list[_CatalogNode])
    if not nodes:  # The first leader has not registered any node yet.
        return view
    # `CreateIndex` cannot be compared: Consul 1.7.3 resets it when a server loads a snapshot.
    history = tuple(sorted(node.id for node in nodes if node.id)[:_HISTORY_LENGTH])
    is_leader = view.raft is not None and view.raft.is_leader
    return replace(view, history=history or None, catalog=_catalog(nodes) if is_leader else None)


def _lists_most_peers(view: NodeView) -> bool:
    """Return whether a server lists a majority of its voters, as it does if nothing is hidden."""
    listed = {member.raft_address for member in view.members or ()}
    voters = [peer.address for peer in view.peers or () if peer.is_voter]
    return bool(listed) and 2 * len(listed.intersection(voters)) > len(voters)


def _catalog(nodes: list[_CatalogNode]) -> tuple[CatalogNode, ...]:
    return tuple(node.parsed() for node in nodes)


async def _read_cluster(requests: Requests, view: NodeView) -> NodeView:
    view = await with_autopilot(requests, view)
    if view.leader and view.members and view.wan_join == ():  # Others may have joined this one.
        entries = await requests.get(_WAN_MEMBERS, list[ConsulMember], is_optional=True)
        view = replace(view, wan_members=_wan_members(_listed(entries or ())))
    view = await with_other_pools(requests, view, view.wan_members or (), _OTHER_POOL)
    is_leader = view.raft is not None and view.raft.is_leader
    has_failed = any(gap.path in (MEMBERS, _CATALOG) for gap in view.gaps)
    if is_leader or has_failed or not view.leader:  # The leader has been asked already.
        return view
    nodes = await requests.get(_CATALOG, list[_CatalogNode])
    return replace(view, catalog=_catalog(nodes)) if nodes else view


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
        uses_rpc_tls="use_tls" in (agent.member.tags or {}),
        primary_pool=config.primary_datacenter,
        wan_join=join_addresses(config.retry_join_wan, config.start_join_wan),
    )


CONSUL_API = StateApi(
    fingerprints={
        MEMBERS: r"^\s*\[",
        "/v1/catalog/datacenters": r"^\s*\[|No known Consul servers|rpc error",
    },
    paths={
        **PATHS,
        _CATALOG: "node:read",
        _WAN_MEMBERS: "node:read",
        _METRICS: "agent:read",
        _FORWARDED: "",
        _OTHER_POOL: "",
    },
    read_node=_read_node,
    read_cluster=_read_cluster,
    filtered_header="x-consul-results-filtered-by-acls",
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
    has_catalog=True,
    listen_hint="By default, Consul's API listens only on loopback (`client_addr`). Forward the"
    " port of each server, for example with `ssh -L`, and pass all the addresses.",
    tools=_TOOLS,
)

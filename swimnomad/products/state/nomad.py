"""The state of a Nomad agent, or of ours. The paths and fields were checked on Nomad 1.11.3."""

import re
from http import HTTPStatus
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
    is_read_replica,
    join_addresses,
    parse_peers,
    server_address,
    with_autopilot,
    with_forwarding,
    with_other_pools,
    with_status,
)
from swimnomad.products.state.views import Client, Member, NodeView, Status

_NODES = "/v1/nodes?stale"
_PUBLIC_KEYS = "/.well-known/jwks.json?stale"
_METRICS = "/v1/metrics"
_FORWARDED = "/v1/status/leader"
_OTHER_POOL = "/v1/status/leader?stale&region="
"""With `stale`, a server without a leader says so at once."""
_RELAYED = "/v1/agent/monitor?log_level=error&server_id="
"""The other server sends a heartbeat each second. `/v1/agent/host` would need `enable_debug`."""
_BEFORE_KEYS = re.compile(r"0\.|1\.[0-6]\.")
"""The versions before Nomad 1.7, which added the public keys."""
_NO_KEYS = (HTTPStatus.NOT_FOUND, HTTPStatus.NOT_IMPLEMENTED)
_TOOLS = RaftTools(
    join="nomad server join -address={url} {target}",
    force_leave="nomad server force-leave -address={url} {target}",
    remove_peer_by_id="nomad operator raft remove-peer -address={url} -peer-id={target}",
    remove_peer_by_address="nomad operator raft remove-peer -address={url} -peer-address={target}",
    list_peers="nomad operator raft list-peers -address={url}",
    save_snapshot="nomad operator snapshot save -address={url} -stale {target}",
    set_servers="nomad node config -address={url} -update-servers {target}",
    not_exported="jobs, variables, namespaces and ACLs",
    directory="server/raft",
)


class _Member(GoStruct):
    name: str
    addr: str | None
    status: Status | Literal["none"]
    port: int = 0
    tags: dict[str, str] | None = None

    def parsed(self) -> Member:
        host, tags = self.addr or "", self.tags or {}
        region, raft_address, rpc_address = tags.get("region", ""), "", ""
        if tags.get("role") == "nomad":
            # Raft stores the gossip address. The tag `rpc_addr` is only for clients.
            raft_address = server_address(host, tags)
            rpc_address = server_address(tags.get("rpc_addr", host), tags)
        return Member(
            name=self.name.removesuffix(f".{region}"),
            full_name=self.name,
            host=host,
            port=self.port,
            status="left" if self.status == "none" else self.status,
            id=tags.get("id", ""),
            pool=region,
            raft_address=raft_address,
            is_read_replica=is_read_replica(tags),
            rpc_address="" if rpc_address == raft_address else rpc_address,
        )


class _Members(GoStruct):
    members: list[_Member]

    def listed(self) -> tuple[Member, ...]:
        return tuple(entry.parsed() for entry in self.members if entry.status != "none")


def parse_members(data: bytes) -> tuple[Member, ...]:
    """Parse Nomad's reply to `/v1/agent/members`, or raise `msgspec.DecodeError`."""
    return msgspec.json.decode(data, type=_Members, strict=False).listed()


class _Joins(GoStruct):
    retry_join: list[str] | None = None
    start_join: list[str] | None = None


class _Server(_Joins):
    bootstrap_expect: int = 0
    data_dir: str = ""
    server_join: _Joins | None = None
    raft_multiplier: int | None = None


class _Version(GoStruct):
    version: str = ""


class _Tls(msgspec.Struct):
    is_on_for_rpc: bool = msgspec.field(default=False, name="EnableRPC")


class _Config(GoStruct):
    region: str
    node_name: str = ""
    data_dir: str = ""
    server: _Server | None = None
    version: _Version | None = None
    leave_on_term: bool | None = None
    tls: _Tls | None = msgspec.field(default=None, name="TLSConfig")


class _ClientStats(msgspec.Struct):
    known_servers: str = ""


class _Stats(msgspec.Struct):
    raft: RaftStats | None = None
    client: _ClientStats | None = None
    nomad: ServerStats = msgspec.field(default_factory=ServerStats)
    serf: SerfStats = msgspec.field(default_factory=SerfStats)


class _Self(msgspec.Struct):
    config: _Config
    member: _Member
    stats: _Stats


class _Node(GoStruct):
    name: str
    address: str
    status: str
    scheduling_eligibility: str = "eligible"


class _PublicKey(msgspec.Struct):
    kid: str


class _PublicKeys(msgspec.Struct):
    keys: list[_PublicKey] | None


async def _read_node(requests: Requests) -> NodeView:
    agent = await requests.get(SELF, _Self)
    view = _own_view(agent) if agent else await with_status(requests, NodeView())
    if view.known_servers is not None:  # A client would pass the others on to a server.
        return await with_forwarding(requests, view, _FORWARDED)
    if reply := await requests.get(MEMBERS, _Members):
        view = replace(view, members=reply.listed())
    if agent is None:
        return view
    if metrics := await requests.get(_METRICS, Metrics, is_optional=True):
        view = metrics.added_to(view, metrics.receives_gossip())
    if view.raft is None:
        return view
    if view.leader:
        view = replace(view, history=await _key_ids(requests, agent.member))
    return await with_forwarding(requests, view, _FORWARDED)


async def _key_ids(requests: Requests, server: _Member) -> tuple[str, ...] | None:
    """Return the IDs of the public keys that verify workload identities, which Raft replicates."""
    # Our agent announces an old version, and would log the request as an error.
    if _BEFORE_KEYS.match((server.tags or {}).get("build", "")):
        return ()
    if (reply := await requests.get_reply(_PUBLIC_KEYS)) is None:
        return None
    if reply.status in _NO_KEYS:
        return ()
    key_set = requests.decode(_PUBLIC_KEYS, reply, _PublicKeys)
    if key_set is None or not key_set.keys:  # The first leader has not made a key yet.
        return None
    return tuple(sorted(key.kid for key in key_set.keys))


def _own_view(agent: _Self) -> NodeView:
    config, stats = agent.config, agent.stats
    view = NodeView(
        name=config.node_name,
        pool=config.region,
        version=config.version.version if config.version else "",
    )
    if stats.raft is None and stats.serf.encrypted is None:
        known = stats.client.known_servers if stats.client else ""
        return replace(view, known_servers=tuple(filter(None, known.split(","))))
    member, server = agent.member.parsed(), config.server or _Server()
    joins = server.server_join or _Joins()
    directory = server.data_dir or (config.data_dir and f"{config.data_dir.rstrip('/')}/server")
    view = replace(
        view,
        name=member.name,
        id=member.id,
        host=member.host,
        gossip_port=member.port,
        is_encrypted=stats.serf.encrypted,
        join=join_addresses(
            joins.retry_join, joins.start_join, server.retry_join, server.start_join
        ),
        leaves_on_sigterm=config.leave_on_term,
    )
    if stats.raft is None:  # A simulated node that only gossips, perhaps in no region.
        return replace(view, pool=member.pool)
    return replace(
        view,
        settings={"raft_multiplier": server.raft_multiplier or 1},
        raft_address=member.raft_address,
        raft_directory=directory and f"{directory.rstrip('/')}/raft",
        bootstrap_expect=server.bootstrap_expect,
        raft=stats.raft.own_state(),
        leader=stats.nomad.leader_addr,
        peers=parse_peers(stats.raft.latest_configuration),
        uses_rpc_tls=config.tls is not None and config.tls.is_on_for_rpc,
    )


async def _read_cluster(requests: Requests, view: NodeView) -> NodeView:
    if view.only_gossips:
        return view
    view = await with_autopilot(requests, view)
    view = await with_other_pools(requests, view, view.members or (), _OTHER_POOL)
    # Without a leader no heartbeat is recorded, so the list would say nothing.
    if not view.leader or (nodes := await requests.get(_NODES, list[_Node])) is None:
        return view
    ready = {node.name for node in nodes if node.status == "ready"}
    # A client that was drained, or that has registered again with a new ID, has left on purpose.
    clients = [
        Client(node.name, node.address, is_down=node.status in ("down", "disconnected"))
        for node in nodes
        if node.status == "ready"
        or (node.scheduling_eligibility == "eligible" and node.name not in ready)
    ]
    return replace(view, clients=tuple(clients))


NOMAD_API = StateApi(
    # Unlike most paths, this one needs neither a token nor a server.
    fingerprints={"/v1/agent/health?type=client": r'^\s*\{\s*"client"'},
    paths={
        **PATHS,
        _NODES: "node:read",
        _PUBLIC_KEYS: "",
        _METRICS: "",
        _FORWARDED: "",
        _OTHER_POOL: "",
        _RELAYED: "agent:read",
    },
    read_node=_read_node,
    read_cluster=_read_cluster,
    relay_path=_RELAYED,
    tls_at=("tls.http",),
    variables=Variables(
        address="NOMAD_ADDR",
        basic_auth="NOMAD_HTTP_AUTH",
        ca_cert="NOMAD_CACERT",
        ca_path="NOMAD_CAPATH",
        client_cert="NOMAD_CLIENT_CERT",
        client_key="NOMAD_CLIENT_KEY",
        server_name="NOMAD_TLS_SERVER_NAME",
        skip_verify="NOMAD_SKIP_VERIFY",
    ),
    certificate_names=("server.{pool}.nomad", "client.{pool}.nomad"),
    tools=_TOOLS,
)

OWN_API = replace(
    NOMAD_API,
    fingerprints={"/v1/swimnomad/rights": r'"rights"'},
    tools=replace(
        _TOOLS,
        join="swimnomad join --address={url} {target}",
        force_leave="swimnomad force-leave --address={url} {target}",
        remove_peer_by_id="swimnomad operator raft remove-peer --address={url} --peer-id={target}",
        remove_peer_by_address="swimnomad operator raft remove-peer --address={url}"
        " --peer-address={target}",
        list_peers="swimnomad operator raft list-peers --address={url}",
        save_snapshot="swimnomad operator snapshot save --address={url} --stale {target}",
        set_servers="swimnomad servers --address={url} --set {target}",
    ),
)

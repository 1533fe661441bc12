"""The parts of their HTTP APIs that Consul and Nomad share."""

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import datetime
from urllib.parse import quote

import msgspec
from msgspec.structs import replace

from swimnomad.base.durations import parse_duration
from swimnomad.base.names import PORT_MAX, Address
from swimnomad.errors import UsageError
from swimnomad.products.state.api import Requests
from swimnomad.products.state.views import Autopilot, Member, NodeView, Peer, RaftState

SELF, MEMBERS = "/v1/agent/self", "/v1/agent/members"
_LEADER, _PEERS = "/v1/status/leader?stale", "/v1/status/peers?stale"
_AUTOPILOT = "/v1/operator/autopilot/health"
_AUTOPILOT_SETTINGS = "/v1/operator/autopilot/configuration"
PATHS = {
    SELF: "agent:read",
    MEMBERS: "node:read",
    _LEADER: "",
    _PEERS: "",
    _AUTOPILOT: "operator:read",
    _AUTOPILOT_SETTINGS: "operator:read",
}
POOLS_MAX = 10
"""The number of other datacenters or regions that get a request."""
_POOL_LABEL = "network"
_PORT = re.compile(r"[0-9]{1,5}")
_PEER = re.compile(r"(?:Suffrage:(\w+) )?\bID:(\S+) Address:([^\s}]+)")


class GoStruct(msgspec.Struct, rename="pascal"):
    """Base class of replies whose keys are the exported fields of a Go struct."""


class RaftStats(msgspec.Struct):
    """The statistics of hashicorp/raft."""

    state: str
    term: int
    last_log_term: int
    last_log_index: int
    last_contact: str
    protocol_version: int
    latest_configuration: str
    last_snapshot_term: int = 0
    last_snapshot_index: int = 0
    newcomer: bool = False
    """Only swimnomad's own servers have this field."""

    def own_state(self) -> RaftState:
        try:
            last_contact = parse_duration(self.last_contact)
        except UsageError:  # "never"
            last_contact = None
        return RaftState(
            is_leader=self.state == "Leader",
            term=self.term,
            # After a recovery or a restore, all entries may be in the snapshot.
            last_log=max(
                (self.last_log_term, self.last_log_index),
                (self.last_snapshot_term, self.last_snapshot_index),
            ),
            last_contact=last_contact,
            protocol=self.protocol_version,
            is_newcomer=self.newcomer,
        )


def parse_peers(configuration: str) -> tuple[Peer, ...]:
    """Parse `latest_configuration`, which is a Go value formatted with `%+v`."""
    return tuple(
        Peer(address, "" if peer_id == address else peer_id, suffrage in ("Voter", ""))
        for suffrage, peer_id, address in _PEER.findall(configuration)
    )


class ServerStats(msgspec.Struct):
    """The statistics under the product's own name."""

    leader_addr: str | None = None


class SerfStats(msgspec.Struct):
    """The statistics of a gossip pool."""

    encrypted: bool | None = None


class _Metric(GoStruct):
    name: str
    count: int = 0
    labels: dict[str, str] | None = None


class Metrics(GoStruct):
    """The last complete 10 s interval of go-metrics or, just after a start, the current one."""

    counters: list[_Metric] | None = None
    samples: list[_Metric] | None = None

    @property
    def separates_pools(self) -> bool:
        """Whether labels tell Consul's LAN pool from its WAN pool, which 1.7.3 cannot."""
        return any(_POOL_LABEL in (metric.labels or {}) for metric in self.counters or ())

    def count(self, suffix: str) -> int:
        """Return how often a metric was recorded, except for the WAN pool if it has a label."""
        return sum(
            metric.count
            for metric in (*(self.counters or ()), *(self.samples or ()))
            if metric.name.endswith(suffix) and (metric.labels or {}).get(_POOL_LABEL) != "wan"
        )

    def receives_gossip(self) -> bool | None:
        """Return whether a UDP packet has arrived, or None if none had to."""
        if self.count("memberlist.udp.received"):
            return True
        # A probe is counted when it ends, which an ack causes at once.
        if self.count("memberlist.udp.sent") and self.count("memberlist.probeNode"):
            return False
        return None

    def added_to(self, view: NodeView, receives_gossip: bool | None) -> NodeView:
        """Return a view with what was concluded from these metrics."""
        # Each probe sends a packet, so without any, a telemetry filter hides the UDP counters.
        is_filtered = self.count("memberlist.probeNode") > 1 and not self.count(
            "memberlist.udp.sent"
        )
        has_metrics = self.count("memberlist.gossip") > 0 and not is_filtered
        return replace(view, receives_gossip=receives_gossip, has_gossip_metrics=has_metrics)


class _ServerHealth(GoStruct):
    address: str
    healthy: bool
    stable_since: datetime


class _Health(GoStruct):
    failure_tolerance: int
    servers: list[_ServerHealth] | None = None


class _AutopilotSettings(GoStruct):
    cleanup_dead_servers: bool
    server_stabilization_time: str
    min_quorum: int = 0


def durations(**texts: str) -> dict[str, float]:
    """Return Go's durations in seconds, without those that are missing or invalid."""
    seconds = {}
    for name, text in texts.items():
        with suppress(UsageError):
            seconds[name] = parse_duration(text)
    return seconds


def server_address(host: str, tags: Mapping[str, str]) -> str:
    """Return a host with the RPC port in a server's Serf tags; empty if that is no valid port."""
    port = tags.get("port", "")
    if not _PORT.fullmatch(port) or int(port) > PORT_MAX:
        return ""
    return str(Address(host, int(port)))


def join_addresses(*lists: Iterable[str] | None) -> tuple[str, ...]:
    """Merge join lists. Keep only the provider of a cloud auto-join, which may hold credentials."""
    entries = [entry for entries in lists for entry in entries or ()]
    return tuple("provider=…" if "=" in entry else entry for entry in entries)


async def with_status(requests: Requests, view: NodeView) -> NodeView:
    """Add the leader and the voters' addresses, which need no token."""
    leader = await requests.get(_LEADER, str)
    addresses = await requests.get(_PEERS, list[str])
    peers = None if addresses is None else tuple(map(Peer, addresses))
    return replace(view, leader=leader, peers=peers)


async def with_forwarding(requests: Requests, view: NodeView, path: str) -> NodeView:
    """Add whether a follower or a client reaches the leader, with a path that it must forward."""
    if view.raft is not None and (view.raft.is_leader or not view.leader):
        return view
    return replace(view, reaches_leader=(await requests.forward(path)).is_answered)


async def with_other_pools(
    requests: Requests, view: NodeView, members: Iterable[Member], path: str
) -> NodeView:
    """Add whether the members' other pools name a leader. Each pool is appended to `path`."""
    if not view.leader or view.raft is None:
        return view
    pools = {one.pool for one in members if one.status == "alive" and one.raft_address}
    answers, leaderless = {}, []
    for pool in sorted(pools - {view.pool, ""})[:POOLS_MAX]:
        is_answered, leader = await requests.forward(path + quote(pool, safe=""))
        if is_answered is not None:
            answers[pool] = is_answered
        if leader.strip() == b'""':
            leaderless.append(pool)
    return replace(view, reaches_pools=answers or None, leaderless_pools=tuple(leaderless))


def is_read_replica(tags: Mapping[str, str]) -> bool:
    """Return whether a server's Serf tags say that it must not vote."""
    return "read_replica" in tags or "nonvoter" in tags


async def with_autopilot(requests: Requests, view: NodeView) -> NodeView:
    """Add the state that only the leader can report."""
    if view.leader is None and view.peers is None:
        view = await with_status(requests, view)
    if not view.leader or view.reaches_leader is False:  # The request would block for seconds.
        return view
    if view.raft and view.raft.protocol < 3:  # Raft protocol 2 has no Autopilot health.
        return view
    if (health := await requests.get(_AUTOPILOT, _Health)) is None:
        return view
    unhealthy = [server for server in health.servers or () if not server.healthy]
    since = {server.address: server.stable_since.timestamp() for server in unhealthy}
    view = replace(view, autopilot=Autopilot(health.failure_tolerance, since))
    # The settings in a file apply only when the cluster is bootstrapped.
    stored = await requests.get(_AUTOPILOT_SETTINGS, _AutopilotSettings, is_optional=True)
    if stored is None:
        return view
    settings = {
        **(view.settings or {}),
        "cleanup_dead_servers": stored.cleanup_dead_servers,
        "min_quorum": stored.min_quorum,
        **durations(server_stabilization_time=stored.server_stabilization_time),
    }
    return replace(view, settings=settings)

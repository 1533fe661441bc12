"""What a node says about itself and its cluster. These records are the saved format, too.

They hold only the fields listed here, so no secret in a reply can reach a report. All text comes
from the nodes, and is untrusted.
"""

from typing import Literal

from swimnomad.base.values import Value

Status = Literal["alive", "leaving", "left", "failed"]
Contact = Literal["answered", "hung", "silent", "skipped"]
"""The result of asking a node. A `hung` one accepts connections, and a `silent` one does not."""
INGESTER_RINGS = ("/ring", "/ingester/ring")
"""The paths at which dskit's programs serve the ingesters' ring. A node may serve both."""
LIVE_STORE_RING = "/live-store/ring"
"""The ring that Tempo 3 has instead. Its instances read from Kafka, and take no writes."""


class Member(Value, frozen=True, kw_only=True, omit_defaults=True):
    """An entry of a member list."""

    name: str
    full_name: str = ""
    """The name in the list, if that has a suffix such as Nomad's region."""
    host: str
    port: int
    status: Status = "alive"
    id: str = ""
    pool: str = ""
    """Consul's datacenter or Nomad's region."""
    raft_address: str = ""
    """Empty unless it is a server."""
    rpc_address: str = ""
    """Where Nomad's clients reach this server, if that is not `raft_address`."""
    is_read_replica: bool = False
    """Whether it is a server that is configured not to vote."""


class Peer(Value, frozen=True, omit_defaults=True):
    """An entry of a Raft configuration."""

    address: str
    id: str = ""
    """Empty if it could not be read, and with Raft protocol 2."""
    is_voter: bool = True


class RaftState(Value, frozen=True, kw_only=True):
    """A server's own part in Raft."""

    is_leader: bool
    term: int
    last_log: tuple[int, int]
    """The term and index of the last entry. The greater pair is the newer log."""
    last_contact: float | None
    """Seconds since it heard from a leader; None if it has not since it started."""
    protocol: int
    is_newcomer: bool = False
    """Whether it reports that it cannot vote until a leader has admitted it."""


class Autopilot(Value, frozen=True):
    """The leader's assessment of the servers."""

    failure_tolerance: int
    unhealthy_since: dict[str, float]
    """A Unix time for each unhealthy server, by Raft address."""


class CatalogNode(Value, frozen=True):
    """A node that is registered in Consul's catalog."""

    name: str
    id: str
    host: str
    has_synced: bool | None = None
    """Whether its own agent has written the entry. The leader adds one for each member anyway."""


class Client(Value, frozen=True):
    """A Nomad client, as the servers know it."""

    name: str
    host: str
    is_down: bool
    """Whether it has missed its heartbeats although it should be running."""


class RingEntry(Value, frozen=True, kw_only=True, omit_defaults=True):
    """An instance in one of dskit's hash rings."""

    ring: str
    """The path of the ring's status page."""
    id: str
    address: str
    is_unhealthy: bool = False
    is_leaving: bool = False
    age: float | None = None
    """Seconds since its last heartbeat."""
    zone: str = ""
    state: str | None = None
    """As the status page has it, such as ACTIVE or LEAVING."""
    is_read_only: bool = False

    @property
    def takes_writes(self) -> bool:
        """Whether it is known to be healthy and ACTIVE, and is not read-only."""
        return self.state == "ACTIVE" and not self.is_read_only

    @property
    def is_ingester(self) -> bool:
        """Whether it is in the ring to which the replication factor applies."""
        return self.ring in INGESTER_RINGS


class Partition(Value, frozen=True):
    """A Kafka partition in dskit's partition ring."""

    id: int
    is_active: bool
    """Whether writes go to it."""
    owners: tuple[str, ...]
    """The IDs of the instances that consume it."""


class Gap(Value, frozen=True, omit_defaults=True):
    """A path that could not be read."""

    path: str
    problem: str
    permission: str = ""
    """The permission that the path needs, if the request was denied."""


class NodeView(Value, frozen=True, kw_only=True, omit_defaults=True):
    """The answers of one node. A field that is None or empty could not be read, or has no meaning.

    `leader` is the exception: None means unknown, and an empty string that there is no leader.
    """

    url: str = ""
    name: str = ""
    contact: Contact = "answered"
    problem: str = ""
    """Why the node has not answered."""
    is_discovered: bool = False
    """Whether another node has named it. Otherwise the user or its place has."""
    gaps: tuple[Gap, ...] = ()
    id: str = ""
    pool: str = ""
    version: str = ""
    host: str = ""
    """The IP address that it advertises, or else the host of `url`."""
    container_hosts: tuple[str, ...] = ()
    """The IP addresses of its container, if it has chosen its advertised address among those."""
    gossip_port: int = 0
    is_encrypted: bool | None = None
    join: tuple[str, ...] = ()
    """The addresses that it is configured to join."""
    members: tuple[Member, ...] | None = None
    """Empty if its clustering is turned off."""
    uses_gossip: bool = True
    """False for a dskit component that says that it does not use memberlist, as a frontend does."""
    receives_gossip: bool | None = None
    """Whether its last metrics interval, which ended up to 10 s ago, counts an incoming UDP packet.
    False means that probes got no reply, which also happens if no other member runs."""
    has_gossip_metrics: bool = False
    """Whether its metrics could have shown that."""
    is_ready: bool | None = None
    """What its readiness endpoint says."""
    settings: dict[str, bool | int | float] | None = None
    """The simulated settings that its API shows, under swimnomad's names."""
    leaves_on_sigterm: bool | None = None

    raft_address: str = ""
    raft_directory: str = ""
    bootstrap_expect: int = 0
    raft: RaftState | None = None
    leader: str | None = None
    peers: tuple[Peer, ...] | None = None
    autopilot: Autopilot | None = None
    uses_rpc_tls: bool | None = None
    reaches_leader: bool | None = None
    """Whether a request that this follower or client must forward was answered."""
    reaches_pools: dict[str, bool] | None = None
    """The same for each other datacenter or region that was tested."""
    leaderless_pools: tuple[str, ...] = ()
    """Those whose server answered that it has no leader."""
    primary_pool: str = ""
    """Consul's primary datacenter."""
    history: tuple[str, ...] | None = None
    """Public identifiers of its data, which all current servers of one cluster share. Empty if its
    version has none."""
    catalog: tuple[CatalogNode, ...] | None = None
    wan_join: tuple[str, ...] | None = None
    """The addresses through which a Consul server is configured to join other datacenters."""
    wan_members: tuple[Member, ...] | None = None
    """Read from one server, and from those with addresses in `wan_join`."""

    known_servers: tuple[str, ...] | None = None
    """The RPC addresses to which a Nomad client sends its heartbeats."""
    clients: tuple[Client, ...] | None = None
    ring_entries: tuple[RingEntry, ...] | None = None
    partitions: tuple[Partition, ...] | None = None
    replication_factor: int | None = None
    """That of the ingesters' ring; 0 if it serves no configuration, which leaves `join` unknown."""
    is_zone_aware: bool | None = None

    @property
    def only_gossips(self) -> bool:
        """Whether it is neither a server with Raft nor a client, as a simulated node can be."""
        if self.gossip_port and not self.pool:  # A client would have a region or a datacenter.
            return self.raft is None
        if self.raft is not None or not self.id:
            return False
        return any(member.id == self.id and member.raft_address for member in self.members or ())

    @property
    def has_answered(self) -> bool:
        """Whether the node has responded at all, even if only with errors."""
        return self.contact == "answered"

    @property
    def alive(self) -> list[Member]:
        """The members that it lists as alive, including itself."""
        return [member for member in self.members or () if member.status == "alive"]


class Reading(Value, frozen=True):
    """The views of all nodes that were asked, at one Unix time."""

    time: float
    views: tuple[NodeView, ...]

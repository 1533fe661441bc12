"""A node, with all that gossip, Raft, the catalog and the rings say about it.

None always means unknown. The planner predicts later states in the same types.
"""

from collections.abc import Iterable, Mapping
from enum import Enum, auto

from msgspec import field

from swimnomad.base.names import Address
from swimnomad.base.values import Value
from swimnomad.products.state.views import CatalogNode, NodeView, Peer, RingEntry, Status

Key = int
"""Identifies a node within one model. Names, IDs and addresses can all be duplicated."""
LogPosition = tuple[int, int]
"""The term and index of the last log entry. The greater pair is the newer log."""

CONTACT_MAX = 2.0
"""Seconds since the last heartbeat, beyond which a server does not follow its leader."""


class Process(Enum):
    """What is known, or assumed, about a node's process."""

    RUNNING = auto()
    UNREAD = auto()
    """Its API was not asked or does not respond, but its peers consider it alive."""
    HUNG = auto()
    """It accepts connections, but does not respond, and is not considered alive."""
    SILENT = auto()
    """It does not respond, and is not considered alive."""
    STOPPED = auto()
    """An assumption about a silent node: it can be started with its data."""
    GONE = auto()
    """An assumption about a silent node: it never returns."""


class Layer(Enum):
    """A part of a node that can fail independently of the others."""

    GOSSIP = auto()
    RAFT = auto()
    RING = auto()
    WAN = auto()
    HEARTBEAT = auto()
    """The connection of a Nomad client to its servers."""
    SIZE = auto()
    """The settings that declare the size of the cluster."""


class Raft(Value, frozen=True, kw_only=True):
    """A node's part in Raft. A client, or a server that denies access, reports only two fields."""

    leader: str | None = None
    """The leader's address; empty if it knows none."""
    peers: tuple[Peer, ...] | None = None
    """Its configuration; empty if it has no Raft data."""
    is_leader: bool = False
    term: int | None = None
    last_log: LogPosition | None = None
    last_contact: float | None = None
    """Seconds since it heard from a leader."""
    is_behind: bool = False
    """Whether it lacks entries that the leader had in the previous reading, or many entries."""
    is_stalled: bool = False
    """Whether it has been behind since the first reading, and has stored nothing."""
    reaches_leader: bool | None = None
    history: tuple[str, ...] | None = None
    is_newcomer: bool = False
    """Whether it cannot vote until a leader has admitted it."""
    is_forced: bool = False
    """Whether a plan has replaced its configuration with `peers.json` since the last election."""


EMPTY = Raft(leader="", peers=(), term=0, last_log=(0, 0))
"""The state of a server with an empty data directory."""


class Node(Value, frozen=True, kw_only=True):
    """One process, or what is left of it in the other nodes' records."""

    key: Key
    name: str
    host: str
    port: int = 0
    """Its gossip port; 0 for a Nomad client, and for a node that cannot be found in the lists."""
    id: str = ""
    member_name: str = ""
    """Its name in member lists, as commands need it."""
    pool: str = ""
    process: Process = Process.SILENT
    view: NodeView = NodeView(contact="skipped")
    """Its own answers, for evidence and settings. `url` is empty if it was not asked."""

    sees: Mapping[Key, Status] | None = None
    """Its member list. A live entry with an outdated address counts as failed."""
    receives_gossip: bool | None = None
    missing_joins: tuple[str, ...] = ()
    """The IP addresses in its join list at which no member is alive."""
    missing_wan_joins: tuple[str, ...] = ()

    is_server: bool = False
    raft_address: str = ""
    rpc_address: str = ""
    """The address at which Nomad's clients reach it."""
    raft: Raft = Raft()
    side: int = 0
    """Identifies the data that it holds. Servers with different data are on different sides."""
    bootstrap_expect: int | None = None
    """0 if it is not set."""
    is_read_replica: bool = False
    unhealthy_for: float | None = None
    """Seconds for which Autopilot has called it unhealthy; None if it does not."""
    registration: CatalogNode | None = None
    """The entry with its name in Consul's catalog."""

    known_servers: tuple[str, ...] | None = None
    is_down: bool | None = None
    """Whether the servers miss the heartbeats of this Nomad client; None for other nodes."""

    entries: tuple[RingEntry, ...] = ()
    """The ring entries that it owns. An entry is healthy if any node sees it as healthy."""
    rings: Mapping[str, frozenset[str]] = field(default_factory=dict)
    """The instance IDs in each ring that it serves."""
    replication_factor: int | None = None

    obstacles: Mapping[Layer, str] = field(default_factory=dict)
    """The kind of the fault that a plan assumes in each layer."""
    has_new_address: bool = False
    """Whether a plan has started it at an unknown address, since another node has its old one."""

    @property
    def is_up(self) -> bool:
        """Whether it runs, by its own answer or by those of its peers."""
        return self.process in (Process.RUNNING, Process.UNREAD)

    @property
    def may_return(self) -> bool:
        """Whether it is down, but not assumed to be gone."""
        return not self.is_up and self.process is not Process.GONE

    @property
    def is_given(self) -> bool:
        """Whether the user or the cluster's place has named it."""
        return bool(self.view.url) and not self.view.is_discovered

    @property
    def is_empty(self) -> bool:
        """Whether it is a server that is known to have no Raft data."""
        return self.is_server and self.raft.peers == ()

    @property
    def may_have_data(self) -> bool:
        """Whether it is a server whose log is unknown or not empty."""
        return self.is_server and not self.is_empty

    @property
    def has_unhealthy_entry(self) -> bool:
        """Whether it owns a ring entry whose heartbeats have stopped."""
        return any(entry.is_unhealthy for entry in self.entries)

    @property
    def sees_other_pool(self) -> bool:
        """Whether its WAN pool has a live server of another datacenter."""
        members = self.view.wan_members or ()
        return any(member.status == "alive" and member.pool != self.pool for member in members)

    @property
    def listen_addresses(self) -> list[str]:
        """Its gossip and Raft addresses, as far as they are known."""
        gossip = str(Address(self.host, self.port)) if self.port else ""
        return [] if self.has_new_address else list(filter(None, (gossip, self.raft_address)))

    @property
    def raft_port(self) -> str:
        """The port of its Raft address."""
        return self.raft_address.rpartition(":")[2]

    @property
    def peer(self) -> Peer:
        """The entry that it should have in a Raft configuration."""
        is_old = self.view.raft is not None and self.view.raft.protocol < 3
        return Peer(self.raft_address, "" if is_old else self.id)

    def status_of(self, other: Node) -> Status | None:
        """Return the status of another node in its member list; None if it has no entry."""
        return self.sees.get(other.key) if self.sees else None

    def misses(self, other: Node) -> bool:
        """Return whether its member list is known to lack another node as a live member."""
        return self.sees is not None and other.port != 0 and self.status_of(other) != "alive"


def names_of(nodes: Iterable[Node]) -> list[str]:
    """Return the names of nodes."""
    return [node.name for node in nodes]


def keys_of(nodes: Iterable[Node]) -> tuple[Key, ...]:
    """Return the keys of nodes."""
    return tuple(node.key for node in nodes)

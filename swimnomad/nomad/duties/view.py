"""Read access to the gossip members, Raft peers and replicated state for the server duties.

The duties keep no copies of these, so every decision is based on current data.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from swimnomad.base.names import Address
from swimnomad.nomad.config.tags import Server, parse_server
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.gossip.peers import ServerAdded, ServerRemoved
from swimnomad.nomad.interfaces.raft_api import RaftPeer, RaftStatus
from swimnomad.nomad.server_core.identity import UUID_PROTOCOL, former_entry
from swimnomad.nomad.server_core.view import ConsensusView
from swimnomad.nomad.state.cluster_id import cluster_id_of
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft.events import ConfigurationChanged
from swimnomad.protocol.serf.events import Member, MemberReaped, Status

INTRODUCING: Final = (ServerAdded, ServerRemoved, MemberReaped, ConfigurationChanged)
"""Events that can change the known servers, after which Raft needs a new `introduced` set."""


class ServerView:
    """A live view of one server. `kept_cluster_id` is the cluster ID found in its log."""

    is_upstream = False
    """Whether to reconcile as Consul and Nomad do. They resolve a conflict of addresses or a change
    of protocol by removing a voter, and leave a moved server's old address to Autopilot."""
    keeps_stats = True
    """Whether a server that is leaving or does not respond keeps the health that it last had."""
    removes_dead_singly = True
    """Whether Autopilot removes as many dead voters as it safely can, instead of all or none."""
    updates_addresses = True
    """Whether a moved server keeps its vote under Raft protocol 3. Nomad adds it again."""

    def __init__(
        self,
        core: NomadCore,
        consensus: ConsensusView,
        state: StateStore,
        kept_cluster_id: str = "",
    ) -> None:
        self._core = core
        self._kept_cluster_id = kept_cluster_id
        self._parsed: dict[str, tuple[Member, Server | None]] = {}
        """Cache of parsed member tags. Member records are immutable, so identity is a valid key."""
        self._consensus = consensus
        self.state = state

    @property
    def own_name(self) -> str:
        """This server's member name."""
        return self._core.serf.local_member.name

    @property
    def region(self) -> str:
        """This server's region."""
        return self._core.region

    @property
    def servers(self) -> Mapping[str, Server]:
        """All servers in the region by member name, including this one, in any status."""
        members, parsed, region = self._core.serf.members, self._parsed, self._core.region
        if len(parsed) > 2 * len(members):
            parsed.clear()  # Most entries are for reaped members.
        found = {}
        for name, member in members.items():
            known = parsed.get(name)
            if known is None or known[0] is not member:
                known = parsed[name] = (member, parse_server(member))
            server = known[1]
            if server is not None and server.region == region:
                found[name] = server
        return found

    def servers_of(self, region: str) -> tuple[Server, ...]:
        """Return the live servers of a region."""
        return tuple(self._core.servers.peers.get(region, {}).values())

    @property
    def peers(self) -> tuple[RaftPeer, ...]:
        """The peers in the Raft configuration."""
        return self._consensus.configuration

    @property
    def raft(self) -> RaftStatus:
        """This server's Raft status."""
        return self._consensus.status

    @property
    def cluster_id(self) -> str:
        """The cluster ID, or an empty string if it is not known yet."""
        return cluster_id_of(self.state) or self._kept_cluster_id

    @property
    def gossip_keys(self) -> tuple[bytes, ...]:
        """The gossip keys, primary first. Empty if gossip is not encrypted."""
        keyring = self._core.serf.keyring
        return () if keyring is None else keyring.keys


class Moment:
    """A cached snapshot of a `ServerView`, indexed by address and ID.

    Gossip may contain thousands of forged servers. Without the indexes, reconciling them would take
    quadratic time and block the leader for minutes.
    """

    def __init__(self, view: ServerView) -> None:
        self._view = view
        self.renew()

    def renew(self) -> None:
        """Invalidate the cache."""
        self._servers: Mapping[str, Server] | None = None
        self._peers: tuple[RaftPeer, ...] | None = None
        self._by_address: dict[Address, list[Server]] = {}
        self._by_id: dict[str, list[Server]] = {}

    @property
    def own_name(self) -> str:
        """This server's member name."""
        return self._view.own_name

    @property
    def region(self) -> str:
        """This server's region."""
        return self._view.region

    @property
    def is_upstream(self) -> bool:
        """See `ServerView`."""
        return self._view.is_upstream

    @property
    def updates_addresses(self) -> bool:
        """See `ServerView`."""
        return self._view.updates_addresses

    @property
    def servers(self) -> Mapping[str, Server]:
        """Servers of the region by member name."""
        if self._servers is None:
            self._servers = self._view.servers
        return self._servers

    @property
    def peers(self) -> tuple[RaftPeer, ...]:
        """The peers in the Raft configuration."""
        if self._peers is None:
            self._peers = self._view.peers
        return self._peers

    @property
    def cluster_id(self) -> str:
        """The cluster ID, or an empty string if it is not known yet."""
        return self._view.cluster_id

    @property
    def raft(self) -> RaftStatus:
        """This server's Raft status."""
        return self._view.raft

    def at(self, address: Address) -> list[Server]:
        """Return the servers that advertise this Raft address."""
        self._index()
        return self._by_address.get(address, [])

    def called(self, server_id: str) -> list[Server]:
        """Return the servers that advertise this ID."""
        self._index()
        return self._by_id.get(server_id, [])

    def _index(self) -> None:
        if self._by_id:
            return
        for server in self.servers.values():
            self._by_address.setdefault(server.address, []).append(server)
            self._by_id.setdefault(server.id, []).append(server)

    def servers_matching(self, peer: RaftPeer) -> list[Server]:
        """Return the servers that match a peer's address or ID."""
        found = self.at(peer.address)
        return found + [server for server in self.called(peer.id) if server not in found]


def uses_uuids(servers: Iterable[Server]) -> bool:
    """Return whether all of these servers support UUIDs as Raft IDs."""
    return all(server.raft_version >= UUID_PROTOCOL for server in servers)


def alive(servers: Mapping[str, Server]) -> tuple[Server, ...]:
    """Return the servers whose status is alive."""
    return tuple(server for server in servers.values() if server.status is Status.ALIVE)


def peer_of(server: Server, *, by_uuid: bool, is_voter: bool = True) -> RaftPeer:
    """Return the Raft configuration entry for a server."""
    name = server.id if by_uuid else str(server.address)
    return RaftPeer(name, server.address, is_voter)


def moved_peer(server: Server, view: Moment) -> RaftPeer | None:
    """Return the peer that has this server's ID but a different address, if any."""
    if server.name == view.own_name or server.status is not Status.ALIVE:
        return None
    return former_entry(server, view.peers)

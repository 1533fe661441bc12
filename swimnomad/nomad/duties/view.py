"""What the duties look at: the servers that gossip knows, Raft's peers, the replicated state.

It is looked at, not kept: at the moment of a decision there is one truth about each.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from swimnomad.base.names import Address
from swimnomad.nomad.config.tags import Server, parse_server
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.gossip.peers import ServerAdded, ServerRemoved
from swimnomad.nomad.interfaces.raft_api import RaftPeer, RaftStatus
from swimnomad.nomad.server_core.view import ConsensusView
from swimnomad.nomad.state.cluster_id import cluster_id_of
from swimnomad.nomad.state.store import StateStore
from swimnomad.protocol.raft.events import ConfigurationChanged
from swimnomad.protocol.serf.events import Member, MemberReaped, Status

UUID_PROTOCOL = 3
"""First version of Raft's protocol in which servers are called by their UUIDs."""
INTRODUCING: Final = (ServerAdded, ServerRemoved, MemberReaped, ConfigurationChanged)
"""Events after which gossip may know other servers, or Raft may count others: the node then gets
the `introduced` servers again."""


class ServerView:
    """The world of one server's duties; `kept_cluster_id` is what its log says of its cluster."""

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
        """What the tags of members say: records are replaced, never changed."""
        self._consensus = consensus
        self.state = state

    @property
    def own_name(self) -> str:
        """Name of this server's member."""
        return self._core.serf.local_member.name

    @property
    def region(self) -> str:
        """The region it serves."""
        return self._core.region

    @property
    def servers(self) -> Mapping[str, Server]:
        """Servers of the region by member name, this one included, whatever their status."""
        members, parsed, region = self._core.serf.members, self._parsed, self._core.region
        if len(parsed) > 2 * len(members):
            parsed.clear()  # most of them are forgotten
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
        """Servers of any region that are alive."""
        return tuple(self._core.servers.peers.get(region, {}).values())

    @property
    def peers(self) -> tuple[RaftPeer, ...]:
        """Raft's configuration."""
        return self._consensus.configuration

    @property
    def raft(self) -> RaftStatus:
        """How Raft stands here."""
        return self._consensus.status

    @property
    def cluster_id(self) -> str:
        """Which cluster this server belongs to; empty if it has not learnt that yet."""
        return cluster_id_of(self.state) or self._kept_cluster_id

    @property
    def gossip_keys(self) -> tuple[bytes, ...]:
        """The keys of this server, the primary first; none if gossip is not encrypted."""
        keyring = self._core.serf.keyring
        return () if keyring is None else keyring.keys


class Moment:
    """What a view shows at one moment, looked up once and found by address and id.

    Gossip may know thousands of servers that somebody made up; to go through all of them for each
    would take a leader minutes.
    """

    def __init__(self, view: ServerView) -> None:
        self._view = view
        self.renew()

    def renew(self) -> None:
        """Something may have changed: look again when somebody asks."""
        self._servers: Mapping[str, Server] | None = None
        self._peers: tuple[RaftPeer, ...] | None = None
        self._by_address: dict[Address, list[Server]] = {}
        self._by_id: dict[str, list[Server]] = {}

    @property
    def own_name(self) -> str:
        """Name of this server's member."""
        return self._view.own_name

    @property
    def region(self) -> str:
        """The region it serves."""
        return self._view.region

    @property
    def servers(self) -> Mapping[str, Server]:
        """Servers of the region by member name."""
        if self._servers is None:
            self._servers = self._view.servers
        return self._servers

    @property
    def peers(self) -> tuple[RaftPeer, ...]:
        """Raft's configuration."""
        if self._peers is None:
            self._peers = self._view.peers
        return self._peers

    @property
    def cluster_id(self) -> str:
        """Which cluster this server belongs to; empty if it has not learnt that yet."""
        return self._view.cluster_id

    @property
    def raft(self) -> RaftStatus:
        """How Raft stands here."""
        return self._view.raft

    def at(self, address: Address) -> list[Server]:
        """The servers whose Raft is said to be at an address."""
        self._index()
        return self._by_address.get(address, [])

    def called(self, server_id: str) -> list[Server]:
        """The servers that go by an id."""
        self._index()
        return self._by_id.get(server_id, [])

    def _index(self) -> None:
        if self._by_id:
            return
        for server in self.servers.values():
            self._by_address.setdefault(server.address, []).append(server)
            self._by_id.setdefault(server.id, []).append(server)

    def standing_for(self, peer: RaftPeer) -> list[Server]:
        """The servers that a peer is, by its address or its id."""
        found = self.at(peer.address)
        return found + [server for server in self.called(peer.id) if server not in found]


def uses_uuids(servers: Iterable[Server]) -> bool:
    """Whether servers are called by their UUIDs in Raft: if every one of these can do that."""
    return all(server.raft_version >= UUID_PROTOCOL for server in servers)


def alive(servers: Mapping[str, Server]) -> tuple[Server, ...]:
    """Those that are alive."""
    return tuple(server for server in servers.values() if server.status is Status.ALIVE)


def peer_of(server: Server, *, by_uuid: bool, is_voter: bool = True) -> RaftPeer:
    """A server as it stands in Raft's configuration."""
    name = server.id if by_uuid else str(server.address)
    return RaftPeer(name, server.address, is_voter)


def own_former_address(
    peers: Iterable[RaftPeer], server_id: str, address: Address
) -> Address | None:
    """Where Raft has a server by its id that is at another address by now; None if it has not.

    A server that is still there has the same disk: one is a copy, and a region of one voter
    would have two leaders.
    """
    found = (peer.address for peer in peers if peer.id == server_id)
    return next((place for place in found if place != address), None)


def moved_peer(server: Server, view: Moment) -> RaftPeer | None:
    """The peer that has a server's id and another address; None if there is none."""
    if server.name == view.own_name or server.status is not Status.ALIVE:
        return None
    found = (peer for peer in view.peers if peer.id == server.id)
    return next((peer for peer in found if peer.address != server.address), None)


def stands_for(peer: RaftPeer, server: Server) -> bool:
    """Whether a peer is this server, by its address or its id."""
    return peer.address == server.address or peer.id == server.id

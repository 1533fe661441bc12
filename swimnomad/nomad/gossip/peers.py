"""A Nomad server's tables of known servers: one for all regions and one for its own.

Member events keep both up to date. Servers are removed when they leave or fail, and a region is
removed with its last server.

A server that is pruned before it has failed causes neither event, so Nomad keeps it forever. The
safe rules remove it.

Source: Nomad v1.0.4, nomad/serf.go: nodeJoin, nodeFailed.
"""

from collections.abc import Mapping, MutableMapping
from functools import lru_cache
from types import MappingProxyType

from swimnomad.base.names import Address
from swimnomad.base.overlay import Overlay
from swimnomad.nomad.config.tags import Server, parse_server
from swimnomad.protocol.serf.events import (
    Member,
    MemberFailed,
    MemberJoined,
    MemberLeft,
    MemberReaped,
    MemberUpdated,
)
from swimnomad.protocol.serf.membership import members_of
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.inputs import Roster


class ServerAdded(Event, frozen=True, gc=False):
    """A server was added to the tables, or its record was replaced."""

    server: Server


class ServerRemoved(Event, frozen=True):
    """A server was removed from the tables because it left, failed or was pruned."""

    server: Server


class NonServerSeen(Event, frozen=True):
    """A member without server tags joined the pool and was not added to the tables."""

    name: str


@lru_cache(maxsize=4)
def _servers_of(roster: Roster) -> Mapping[str, Mapping[str, Server]]:
    """Return a roster's servers by region and name. The result is cached and shared."""
    servers: dict[str, dict[str, Server]] = {}
    for member in members_of(roster).values():
        server = parse_server(member)
        if server is not None:
            servers.setdefault(server.region, {})[server.name] = server
    return servers


@lru_cache(maxsize=16)
def _by_address(roster: Roster, region: str) -> Mapping[Address, Server]:
    return {server.address: server for server in _servers_of(roster).get(region, {}).values()}


class ServerTables:
    """All servers by region and name, and the local region's servers by Raft address."""

    __slots__ = ("_local", "_peers", "_region", "_shadowed", "removes_reaped")

    def __init__(self, region: str, *, removes_reaped: bool = True) -> None:
        self.removes_reaped = removes_reaped
        """Whether a server is removed when its member is erased. Nomad ignores that event."""
        self._region = region
        self._peers: dict[str, MutableMapping[str, Server]] = {}
        self._local: MutableMapping[Address, Server] = {}
        self._shadowed: dict[str, Server] = {}
        """Local servers whose address a later entry has too, by name. Either one may be stale."""

    @property
    def peers(self) -> Mapping[str, Mapping[str, Server]]:
        """Servers by region and member name. Every region has at least one server."""
        return MappingProxyType(self._peers)

    @property
    def local_peers(self) -> Mapping[Address, Server]:
        """The local region's servers by Raft address."""
        return MappingProxyType(self._local)

    @property
    def foreign(self) -> frozenset[Address]:
        """Raft addresses that are used only by servers in other regions."""
        return frozenset(
            server.address
            for region, servers in self._peers.items()
            for server in servers.values()
            if region != self._region and server.address not in self._local
        )

    @property
    def regions(self) -> list[str]:
        """Regions with at least one server, sorted."""
        return sorted(self._peers)

    def fill(self, roster: Roster) -> None:
        """Replace the contents of the tables with the servers in a roster."""
        self._peers = {region: Overlay(some) for region, some in _servers_of(roster).items()}
        self._local = Overlay(_by_address(roster, self._region))
        self._shadowed.clear()

    def apply(self, event: Event) -> Event | None:
        """Apply a member event; return the resulting change, or None.

        An update only matters if a server in another region changes its region, as a guest does
        when it leaves guest mode. No other tag changes while a server is running.
        """
        if isinstance(event, MemberJoined):
            return self._add(event.member)
        if isinstance(event, MemberUpdated) and self._changes_region(event.member):
            return self._add(event.member)
        if isinstance(event, MemberLeft | MemberFailed):
            return self._remove(event.member)
        if isinstance(event, MemberReaped) and self.removes_reaped:
            return self._remove(event.member)
        return None

    def _changes_region(self, member: Member) -> bool:
        found = (each for each, servers in self._peers.items() if member.name in servers)
        return next(found, None) not in (None, self._region, member.tags.get("region", ""))

    def _add(self, member: Member) -> Event:
        server = parse_server(member)
        if server is None:
            return NonServerSeen(member.name)
        # Remove the old entry first: the server may have rejoined at a new address.
        self._forget(member.name)
        self._peers.setdefault(server.region, {})[server.name] = server
        if server.region == self._region:
            if (other := self._local.get(server.address)) is not None:
                self._shadowed[other.name] = other
            self._local[server.address] = server
        return ServerAdded(server)

    def _remove(self, member: Member) -> Event | None:
        known = self._forget(member.name)
        return None if known is None else ServerRemoved(known)

    def _forget(self, name: str) -> Server | None:
        for region, servers in self._peers.items():
            server = servers.pop(name, None)
            if server is None:
                continue
            if not servers:
                del self._peers[region]
            self._shadowed.pop(name, None)
            if self._local.get(server.address) is server:
                self._release(server.address)
            return server
        return None

    def _release(self, address: Address) -> None:
        """Remove the entry for an address, in favour of any other server that has it."""
        del self._local[address]
        others = [server for server in self._shadowed.values() if server.address == address]
        if others:
            self._local[address] = self._shadowed.pop(others[-1].name)

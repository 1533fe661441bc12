"""Servers, their voting rights, and cluster configurations.

Only one server is added, removed or changed at a time. Any majority of one configuration therefore
overlaps any majority of the next, so the two cannot make conflicting decisions (Ongaro 2014, §4.1).
"""

import enum
from collections.abc import Iterable
from functools import lru_cache

from swimnomad.base.names import PORT_MAX, Address
from swimnomad.base.values import Value
from swimnomad.errors import UsageError

ServerId = str
"""A server's ID: its address under Raft protocol 2, otherwise a UUID."""

ServerAddress = str
"""A server's Raft address, `ip:port`. Requests also use it to identify their sender."""

TEXT_BYTES_MAX = 512
"""Maximum length of a server's ID or address."""


@lru_cache(maxsize=1024)
def split_address(server: ServerAddress) -> Address | None:
    """Parse a server address. Return None if it is not `ip:port`."""
    host, _, port = server.rpartition(":")
    host = host.removeprefix("[").removesuffix("]")
    if not host or not (port.isascii() and port.isdigit() and 0 < int(port) <= PORT_MAX):
        return None
    return Address(host, int(port))


class Suffrage(enum.IntEnum):
    """Whether a server's vote counts. The values match the wire format."""

    VOTER = 0
    NONVOTER = 1
    """A server that receives the log but has no vote. New servers start as nonvoters, because a
    voter without the log would enlarge the quorum before it could contribute to it."""
    STAGING = 2
    """Treated as a nonvoter. hashicorp/raft reserves it for servers that are catching up."""


class Server(Value, frozen=True):
    """A server's entry in a cluster configuration."""

    id: ServerId
    address: ServerAddress
    suffrage: Suffrage = Suffrage.VOTER

    @property
    def is_voter(self) -> bool:
        """Whether the server counts towards elections and commits."""
        return self.suffrage is Suffrage.VOTER


class Configuration(Value, frozen=True):
    """The servers of a region, in join order. Empty until the cluster is bootstrapped."""

    servers: tuple[Server, ...] = ()

    @property
    def voters(self) -> tuple[Server, ...]:
        """The voting servers."""
        return tuple(server for server in self.servers if server.is_voter)

    @property
    def quorum(self) -> int:
        """The number of voters that form a majority."""
        return len(self.voters) // 2 + 1

    def by_id(self, server_id: ServerId) -> Server | None:
        """Return the server with this ID, or None."""
        return next((server for server in self.servers if server.id == server_id), None)

    def by_address(self, address: ServerAddress) -> Server | None:
        """Return the server with this address, or None."""
        return next((server for server in self.servers if server.address == address), None)

    def is_voter(self, server_id: ServerId) -> bool:
        """Return whether the server with this ID is a voter in this configuration."""
        server = self.by_id(server_id)
        return server is not None and server.is_voter

    def __str__(self) -> str:
        """Format the configuration as in Nomad's stats."""
        shown = (
            f"{{Suffrage:{server.suffrage.name.capitalize()} ID:{server.id}"
            f" Address:{server.address}}}"
            for server in self.servers
        )
        return f"[{' '.join(shown)}]"


def problem_of(configuration: Configuration, servers_max: int) -> str | None:
    """Return why a proposed or received configuration is invalid, or None if it is valid."""
    servers = configuration.servers
    if len(servers) > servers_max:
        return f"expected at most {servers_max} servers, got {len(servers)}"
    for server in servers:
        for text in (server.id, server.address):
            if not 0 < len(text) <= TEXT_BYTES_MAX:
                return (
                    f"an ID or address must have 1 to {TEXT_BYTES_MAX} characters, got {len(text)}"
                )
    for kind, texts in (
        ("ID", [server.id for server in servers]),
        ("address", [server.address for server in servers]),
    ):
        if len(set(texts)) != len(texts):
            return f"duplicate server {kind} in configuration"
    if not configuration.voters:
        return "need at least one voter in configuration"
    return None


def with_server(configuration: Configuration, server: Server) -> Configuration:
    """Return the configuration with `server` added, or replacing the entry with the same ID.

    As in hashicorp/raft, an existing voter stays a voter. To demote it, remove it first.

    Raises:
        UsageError: If another server has this address.
    """
    other = configuration.by_address(server.address)
    if other is not None and other.id != server.id:
        raise UsageError(f"{server.address} is already the address of server {other.id!r}")
    known = configuration.by_id(server.id)
    if known is None:
        return Configuration((*configuration.servers, server))
    if known.is_voter and not server.is_voter:
        server = Server(server.id, server.address, known.suffrage)
    return _replaced(configuration, server)


def with_changed_identity(configuration: Configuration, server: Server) -> Configuration:
    """Like `with_server`, but resolve two conflicts of addresses without changing any vote.

    A listed server trades addresses with the entry that has its new one. And an entry is renamed if
    its server has changed the Raft protocol, so that the old or the new ID is the address.
    """
    known, other = configuration.by_id(server.id), configuration.by_address(server.address)
    if other is None or other is known:
        return with_server(configuration, server)
    if known is not None:
        configuration = _replaced(configuration, Server(other.id, known.address, other.suffrage))
        return _replaced(configuration, Server(known.id, server.address, known.suffrage))
    if server.address not in (other.id, server.id):
        return with_server(configuration, server)
    renamed = Server(server.id, server.address, other.suffrage)
    return Configuration(tuple(renamed if one is other else one for one in configuration.servers))


def with_promoted(configuration: Configuration, server_id: ServerId) -> Configuration:
    """Return the configuration with a server promoted to voter.

    Raises:
        UsageError: If the server is not in the configuration.
    """
    known = _known(configuration, server_id)
    return _replaced(configuration, Server(known.id, known.address, Suffrage.VOTER))


def without_server(configuration: Configuration, server_id: ServerId) -> Configuration:
    """Return the configuration with a server removed.

    Raises:
        UsageError: If the server is not in the configuration, or is the last voter.
    """
    _known(configuration, server_id)
    left = Configuration(tuple(s for s in configuration.servers if s.id != server_id))
    if not left.voters:
        raise UsageError(f"cannot remove the last voter {server_id!r}")
    return left


def _known(configuration: Configuration, server_id: ServerId) -> Server:
    known = configuration.by_id(server_id)
    if known is None:
        raise UsageError(f"server {server_id!r} is not in the configuration")
    return known


def _replaced(configuration: Configuration, server: Server) -> Configuration:
    servers: Iterable[Server] = (
        server if known.id == server.id else known for known in configuration.servers
    )
    return Configuration(tuple(servers))

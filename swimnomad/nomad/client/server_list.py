"""A client agent's ordered list of known servers.

Requests go to the first server. A server that fails moves to the end. The list is shuffled when it
is replaced and periodically after that, so that clients with the same configuration spread their
load over all servers.

Source: nomad v1.0.4, client/servers/manager.go; client/rpc.go, resolveServer.
"""

import ipaddress
import random
from collections.abc import Awaitable, Callable, Iterable, Sequence

from swimnomad.base.names import PORT_MAX, Address
from swimnomad.nomad.gossip.joining import BadAddress, find_hosts

RPC_PORT_DEFAULT = 4647
SERVERS_MAX = 1024
"""Maximum length of the server list. A typical region has only a few servers."""

Resolve = Callable[[str, int], Awaitable[list[str]]]


class ServerList:
    """Server addresses in order of preference. This class does no I/O."""

    def __init__(self, servers: Iterable[Address], rng: random.Random) -> None:
        self._rng = rng
        self._servers: list[Address] = []
        self.replace(servers)

    @property
    def in_order(self) -> Sequence[Address]:
        """All servers, in order of preference."""
        return tuple(self._servers)

    def replace(self, servers: Iterable[Address]) -> bool:
        """Replace and shuffle the list; return whether the set of servers changed.

        If the set is the same, the current order is kept.
        """
        new = list(dict.fromkeys(servers))[:SERVERS_MAX]
        if set(new) == set(self._servers):
            return False
        self._rng.shuffle(new)
        self._servers = new
        return True

    def note_failure(self, server: Address) -> None:
        """Move a failed server to the end of the list if it is currently first."""
        if self._servers and self._servers[0] == server:
            self._servers.append(self._servers.pop(0))

    def candidates(self) -> list[Address]:
        """Return the servers in random order, for rebalancing."""
        shuffled = list(self._servers)
        self._rng.shuffle(shuffled)
        return shuffled

    def use_order(self, servers: Sequence[Address]) -> None:
        """Adopt this order, unless the set of servers has changed in the meantime."""
        if sorted(servers) == sorted(self._servers):
            self._servers = list(servers)


async def resolve_servers(text: str, resolve: Resolve) -> list[Address]:
    """Resolve `host[:port]` to one or more RPC addresses. An empty host means localhost.

    Nomad only uses the first address of a name. Here one name can cover all servers of a region.

    Raises:
        BadAddress: The address is invalid or does not resolve. The message matches Nomad's.
    """
    host, port = split_server(text)
    if not host:
        return [Address("127.0.0.1", port)]
    return [Address(one, port) for one in await find_hosts(host, port, resolve)]


def split_server(text: str) -> tuple[str, int]:
    """Split a server address into host and port. The default port is 4647.

    Raises:
        BadAddress: The address is invalid. The message matches Nomad's.
    """
    if text.startswith("[") and "]" in text:
        host, _, rest = text[1:].partition("]")
        if rest and not rest.startswith(":"):
            raise BadAddress(f"address {text}: missing port in address")
        return host, _port(rest[1:]) if rest else RPC_PORT_DEFAULT
    if text.count(":") > 1:
        try:
            return str(ipaddress.IPv6Address(text)), RPC_PORT_DEFAULT
        except ValueError:
            raise BadAddress(f"address {text}: too many colons in address") from None
    host, colon, digits = text.partition(":")
    return host, _port(digits) if colon else RPC_PORT_DEFAULT


def _port(digits: str) -> int:
    if not digits:
        return 0
    if not (digits.isascii() and digits.isdigit()):
        raise BadAddress(f"lookup tcp/{digits}: unknown port")
    if len(digits) > 5 or int(digits) > PORT_MAX:
        raise BadAddress(f"address {digits}: invalid port")
    return int(digits)

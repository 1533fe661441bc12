"""How hosts, connections and operations are identified."""

import ipaddress
from functools import lru_cache
from typing import NamedTuple

from swimnomad.base.values import Value
from swimnomad.errors import UsageError

HOST_NAME_MAX = 64
"""Length of the longest host name on Linux."""
PORT_MAX = 65_535
MEMBERS_CACHED = 16_384
"""Size of per-member caches. Members are visited in rotation, so in a larger cluster each entry is
evicted before it is reused."""


class Address(NamedTuple):
    """A network address: host and port.

    `host` is an IP address, except that an agent's advertised HTTP address may be a host name.
    `port` is 0 to 65,535. IPv4-mapped IPv6 addresses use their IPv4 form, which sockets expect.
    """

    host: str
    port: int

    def __str__(self) -> str:
        """Format as `host:port`, with IPv6 addresses in brackets."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@lru_cache(maxsize=MEMBERS_CACHED)
def host_of_ip(ip: bytes) -> str:
    """Convert a packed 4-byte or 16-byte IP address to text.

    Raises:
        UsageError: If the length is neither 4 nor 16.
    """
    if len(ip) == 4:
        return ".".join(map(str, ip))
    if len(ip) != 16:
        raise UsageError(f"an IP address must have 4 or 16 bytes, got {len(ip)}")
    v6 = ipaddress.IPv6Address(ip)
    return str(v6.ipv4_mapped or v6)


@lru_cache(maxsize=MEMBERS_CACHED)
def ip_of_host(host: str) -> bytes:
    """Convert an IP address from text to its packed 4-byte or 16-byte form.

    Raises:
        UsageError: If the text is not an IP address.
    """
    try:
        return ipaddress.ip_address(host).packed
    except ValueError:
        raise UsageError(f"{host!r} is not an IP address") from None


def is_loopback(host: str) -> bool:
    """Return whether a host is a loopback address or `localhost`. No name is resolved."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host == "localhost"
    return (getattr(address, "ipv4_mapped", None) or address).is_loopback


@lru_cache(maxsize=MEMBERS_CACHED)
def address_at(ip: bytes, port: int) -> Address:
    """Return the `Address` for a packed IP address and a port; see `host_of_ip`."""
    return Address(host_of_ip(ip), port)


def address_of(name: tuple[str, int] | tuple[str, int, int, int]) -> Address:
    """Convert a socket address tuple to an `Address`, unmapping IPv4-mapped addresses."""
    host = name[0]
    if host.startswith("::ffff:") and "." in host:
        host = host[7:]
    return Address(host, name[1])


class Stream(Value, frozen=True):
    """The ID of one of a node's TCP connections.

    The driver numbers inbound connections, and the core numbers outbound ones. A node never reuses
    a number.
    """

    inbound: bool
    number: int


Operation = int
"""A caller-chosen command ID, echoed in the event that reports the outcome."""
OUTSIDE, OUTSIDE_HOST = "outside", "0.0.0.0"
"""The name and the address with which link faults refer to all real peers of simulated nodes.

They are one host, because the TCP connections of most programs all come from 127.0.0.1."""
OPERATION_TIMEOUT = 120.0
"""Seconds after which a join or leave without a result counts as indeterminate."""

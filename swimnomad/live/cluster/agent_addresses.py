"""Where the agents of a local cluster listen.

The standard ports on neighbouring loopback addresses where the system has those (Linux answers on
all of 127.0.0.0/8), else one address with shifted ports.
"""

from __future__ import annotations

import errno
import ipaddress
import socket

from swimnomad.base.names import PORT_MAX, Address, Value
from swimnomad.errors import UsageError, error_text
from swimnomad.live.gossip.bind import family_of
from swimnomad.nomad.config.blocks import SERF_RPC_PORT, Ports

PORT_SHIFT = 10
"""Distance between the ports of two agents that share an address."""
_BROADCASTS = tuple(map(ipaddress.ip_address, ("255.255.255.255", "127.255.255.255")))


class AgentAddresses(Value, frozen=True):
    """One agent's address and ports."""

    host: str
    ports: Ports = Ports()

    @property
    def http(self) -> Address:
        """Where its HTTP API listens."""
        return Address(self.host, self.ports.http)

    @property
    def rpc(self) -> Address:
        """Where it takes RPC and Raft."""
        return Address(self.host, self.ports.rpc)

    @property
    def serf(self) -> Address:
        """Where it gossips."""
        return Address(self.host, self.ports.serf)

    @property
    def serf_rpc(self) -> Address:
        """Where it answers Serf's command line, if enabled; shifted like the other ports."""
        return Address(self.host, SERF_RPC_PORT + self.ports.serf - Ports().serf)


def plan_places(base: str, count: int, ports: Ports | None = None) -> list[AgentAddresses]:
    """A place for each of `count` agents, the first at `base`.

    Raises:
        UsageError: If `base` is no address of this machine, or there is no room for so many.
    """
    standard = ports or Ports()
    try:
        first = ipaddress.ip_address(base)
    except ValueError:
        raise UsageError(f"the base address must be an IP address, not {base!r}") from None
    _check_ours(base, first)
    try:
        hosts = [str(first + number) for number in range(count)]
    except ipaddress.AddressValueError:
        raise UsageError(f"there are no {count} addresses from {base} on") from None
    if all(map(_is_ours, hosts)):
        return [AgentAddresses(host, standard) for host in hosts]
    places = [
        AgentAddresses(base, _shifted(standard, number * PORT_SHIFT)) for number in range(count)
    ]
    last = places[-1].ports
    if max(last.http, last.rpc, last.serf) > PORT_MAX:
        raise UsageError(f"there are no ports for {count} agents on {base}")
    return places


def check_free(place: AgentAddresses, name: str) -> None:
    """Check that an agent could listen at a place.

    Raises:
        UsageError: Naming the node, protocol, address and port that cannot be had.
    """
    for kind, address in (
        (socket.SOCK_STREAM, place.http),
        (socket.SOCK_STREAM, place.rpc),
        (socket.SOCK_STREAM, place.serf),
        (socket.SOCK_DGRAM, place.serf),
    ):
        with socket.socket(family_of(address.host), kind) as probe:
            if kind == socket.SOCK_STREAM:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(tuple(address))
            except OSError as error:
                protocol = "tcp" if kind == socket.SOCK_STREAM else "udp"
                raise UsageError(
                    f"node {name} cannot listen on {protocol} {address}: {error_text(error)}; "
                    "is another cluster or agent running?"
                ) from None


def _check_ours(base: str, address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> None:
    """Check that agents can listen on an address. Nothing is sent to it.

    Raises:
        UsageError: Saying why not.
    """
    # A socket can be bound to these two as well, to receive what is sent to many.
    if address.is_multicast or address in _BROADCASTS:
        raise UsageError(f"{base} is the address of many machines: agents need one of this machine")
    error = _bind_error(base)
    if error is None:
        return
    if error.errno == errno.EADDRNOTAVAIL:
        text = f"this machine does not have the address {base}: take one of its own, as 127.0.0.1"
        raise UsageError(text)
    raise UsageError(f"agents cannot listen on {base}: {error_text(error)}")


def _is_ours(host: str) -> bool:
    """Whether this machine answers on an address."""
    return _bind_error(host) is None


def _bind_error(host: str) -> OSError | None:
    """Why no socket can be bound to an address; None if one can."""
    try:
        with socket.socket(family_of(host), socket.SOCK_DGRAM) as probe:
            probe.bind((host, 0))
    except OSError as error:
        return error
    return None


def _shifted(ports: Ports, by: int) -> Ports:
    return Ports(ports.http + by, ports.rpc + by, ports.serf + by)

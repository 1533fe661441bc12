"""Address and port assignment for the agents of a local cluster.

Agents use the standard ports on consecutive loopback addresses where available (Linux routes all of
127.0.0.0/8), and otherwise one address with offset ports.
"""

import errno
import ipaddress
import itertools
import socket
from collections.abc import Collection, Container, Iterator

from swimnomad.base.names import PORT_MAX, Address
from swimnomad.base.values import Value
from swimnomad.errors import UsageError, error_text
from swimnomad.live.gossip.bind import family_of
from swimnomad.nomad.config.blocks import SERF_RPC_PORT, Ports

PORT_SHIFT = 10
"""Port offset between agents that share an address."""
SHARED_ADDRESS = (
    "link faults need a separate address for each agent; add loopback aliases, such as"
    " `sudo ifconfig lo0 alias 127.0.0.2`"
)
"""The error for a fault between agents that share an address, since rules match by address."""
_BROADCASTS = tuple(map(ipaddress.ip_address, ("255.255.255.255", "127.255.255.255")))


class AgentAddresses(Value, frozen=True):
    """One agent's address and ports."""

    host: str
    ports: Ports = Ports()

    @property
    def http(self) -> Address:
        """The HTTP API address."""
        return Address(self.host, self.ports.http)

    @property
    def rpc(self) -> Address:
        """The RPC and Raft address."""
        return Address(self.host, self.ports.rpc)

    @property
    def serf(self) -> Address:
        """The gossip address."""
        return Address(self.host, self.ports.serf)

    @property
    def serf_rpc(self) -> Address:
        """The Serf RPC address, if enabled, with the same offset as the other ports."""
        return Address(self.host, SERF_RPC_PORT + self.ports.serf - Ports().serf)


def plan_places(base: str, count: int, ports: Ports | None = None) -> list[AgentAddresses]:
    """Assign addresses to `count` agents, starting at `base`.

    Raises:
        UsageError: If `base` is not a local address, or there are too few addresses or ports.
    """
    standard = ports or Ports()
    try:
        first = ipaddress.ip_address(base)
    except ValueError:
        raise UsageError(f"the base address must be an IP address, got {base!r}") from None
    _check_ours(base, first)
    try:
        hosts = [str(first + number) for number in range(count)]
    except ipaddress.AddressValueError:
        raise UsageError(f"not enough addresses for {count} agents starting at {base}") from None
    if all(map(is_local, hosts)):
        return [AgentAddresses(host, standard) for host in hosts]
    places = [
        AgentAddresses(base, _shifted(standard, number * PORT_SHIFT)) for number in range(count)
    ]
    last = places[-1].ports
    if max(last.http, last.rpc, last.serf) > PORT_MAX:
        raise UsageError(f"not enough ports for {count} agents on {base}")
    return places


def further_places(
    places: Collection[AgentAddresses], reserved: Container[str]
) -> Iterator[AgentAddresses]:
    """Yield the places after a cluster's, except at the `reserved` addresses of other clusters.

    Raises:
        UsageError: When there are no more.
    """
    last = max(places, key=lambda place: (ipaddress.ip_address(place.host), place.ports.serf))
    hosts, address = {place.host for place in places}, ipaddress.ip_address(last.host)
    shifts_ports = len(hosts) < len(places) or (len(hosts) == 1 and not is_local(str(address + 1)))
    for step in itertools.count(1):
        if shifts_ports:
            yield AgentAddresses(last.host, _shifted(last.ports, step * PORT_SHIFT))
        elif (host := str(address + step)) not in reserved:
            _check_ours(host, address + step)
            yield AgentAddresses(host, last.ports)


def loopback_base(wanted: str) -> str:
    """Return this loopback address if the machine has it, and otherwise 127.0.0.1."""
    return wanted if is_local(wanted) else "127.0.0.1"


def check_free(place: AgentAddresses, name: str) -> None:
    """Check that all of an agent's ports can be bound.

    Raises:
        UsageError: If one cannot; the message names the node, protocol and address.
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
    """Check that agents can listen on an address, without sending anything to it.

    Raises:
        UsageError: If they cannot.
    """
    # Binding would succeed for these, so they need a separate check.
    if address.is_multicast or address in _BROADCASTS:
        raise UsageError(f"{base} is a multicast or broadcast address: use a local unicast address")
    error = _bind_error(base)
    if error is None:
        return
    if error.errno == errno.EADDRNOTAVAIL:
        text = f"{base} is not an address of this machine: use a local one, such as 127.0.0.1"
        raise UsageError(text)
    raise UsageError(f"agents cannot listen on {base}: {error_text(error)}")


def is_local(host: str) -> bool:
    """Return whether an address belongs to this machine."""
    return _bind_error(host) is None


def _bind_error(host: str) -> OSError | None:
    """Try to bind a socket to an address and return the error, if any."""
    try:
        with socket.socket(family_of(host), socket.SOCK_DGRAM) as probe:
            probe.bind((host, 0))
    except OSError as error:
        return error
    return None


def _shifted(ports: Ports, by: int) -> Ports:
    """Offset each port except 0, which asks for any free port."""
    return Ports(*(port and port + by for port in (ports.http, ports.rpc, ports.serf)))

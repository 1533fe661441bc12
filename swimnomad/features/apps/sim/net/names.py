"""Name lookup on a simulated node, which knows only the nodes and itself."""

# ruff: noqa: A002 - the signatures of the standard library

import socket
from collections.abc import Mapping
from ipaddress import IPv6Address, ip_address
from typing import Any

from swimnomad.features.apps.sim.net.messages import (
    ANY_HOST,
    ANY_HOST_V6,
    LOOPBACK,
    LOOPBACK_V6,
    is_loopback,
)

_PROTOCOLS = {socket.SOCK_STREAM: socket.IPPROTO_TCP, socket.SOCK_DGRAM: socket.IPPROTO_UDP}


def resolve(addresses: Mapping[str, str], name: str, family: int = socket.AF_UNSPEC) -> str:
    """Return the IP address for a node name or an address, or raise `socket.gaierror`.

    An IPv4-mapped IPv6 address is returned in its IPv4 form.
    """
    if name in addresses:
        return addresses[name]
    folded = name.lower().removesuffix(".")
    if folded == "localhost":
        return LOOPBACK_V6 if family == socket.AF_INET6 else LOOPBACK
    if not name:
        return ANY_HOST_V6 if family == socket.AF_INET6 else ANY_HOST
    try:
        address = ip_address(name)
    except ValueError:
        for node, host in addresses.items():
            if node.lower() == folded:
                return host
        text = f"{name!r} is neither a simulated node nor an IP address"
        raise socket.gaierror(socket.EAI_NONAME, text) from None
    if isinstance(address, IPv6Address) and family == socket.AF_INET:
        raise socket.gaierror(socket.EAI_FAMILY, f"{name!r} is not an IPv4 address")
    return str(getattr(address, "ipv4_mapped", None) or address)


def socket_address(family: int, host: str, port: int) -> tuple[Any, ...]:
    """Return an address in the form that a socket of this family uses."""
    if family != socket.AF_INET6:
        return host, port
    return host if ":" in host else f"::ffff:{host}", port, 0, 0


def getaddrinfo(
    addresses: Mapping[str, str],
    host: str | bytes | None,
    port: str | bytes | int | None,
    family: int = 0,
    type: int = 0,
    proto: int = 0,
    flags: int = 0,
) -> list[tuple[Any, ...]]:
    name = host.decode() if isinstance(host, bytes) else host or ""
    default = "" if flags & socket.AI_PASSIVE else "localhost"
    address = resolve(addresses, name or default, family)
    is_ipv6 = ":" in name or ":" in address
    if flags & socket.AI_NUMERICHOST and name and name != address and ":" not in name:
        raise socket.gaierror(socket.EAI_NONAME, f"{name!r} is not an IP address")
    if family == socket.AF_INET6 and not (is_ipv6 or flags & socket.AI_V4MAPPED):
        raise socket.gaierror(socket.EAI_NONAME, "simulated nodes have only IPv4 addresses")
    found = socket.AF_INET6 if is_ipv6 or family == socket.AF_INET6 else socket.AF_INET
    canonical = name if flags & socket.AI_CANONNAME else ""
    return [
        (found, kind, protocol, canonical, socket_address(found, address, _port_number(port)))
        for kind, protocol in _PROTOCOLS.items()
        if type in (0, kind) and proto in (0, protocol)
    ]


def _port_number(port: str | bytes | int | None) -> int:
    service = port.decode() if isinstance(port, bytes) else str(port or 0)
    try:
        return int(service) if service.isdigit() else socket.getservbyname(service)
    except OSError:
        raise socket.gaierror(socket.EAI_SERVICE, f"unknown service {service!r}") from None


def host_entry(addresses: Mapping[str, str], name: str) -> tuple[str, list[str], list[str]]:
    address = resolve(addresses, name)
    nodes = (node for node, host in addresses.items() if host == address)
    return next(nodes, "localhost" if is_loopback(address) else address), [], [address]


def getnameinfo(
    addresses: Mapping[str, str], address: tuple[str, int], flags: int
) -> tuple[str, str]:
    host, port = address[:2]
    return host if flags & socket.NI_NUMERICHOST else host_entry(addresses, host)[0], str(port)

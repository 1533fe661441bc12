"""Resolves the seeds of an embedded member, and chooses its own address."""

from __future__ import annotations

import ipaddress
import socket
from collections.abc import Sequence
from contextlib import suppress

import trio

from swimnomad.base.names import Address
from swimnomad.errors import UsageError
from swimnomad.live.embed.options import SERF_PORT
from swimnomad.live.gossip.bind import BoundSockets, bind_pair, family_of
from swimnomad.protocol.swim.inputs import JoinTarget


async def resolve_host(host: str, port: int) -> list[str]:
    """Return the IP addresses of a host name, IPv4 first as in Go."""
    found = await trio.socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return sorted(dict.fromkeys(str(entry[4][0]) for entry in found), key=lambda host: ":" in host)


def local_host(targets: Sequence[JoinTarget]) -> str | None:
    """Return the local IP address that has a route to a target, preferably not loopback."""
    hosts: list[str] = []
    for target in targets:
        family = family_of(target.address.host)
        # Connecting a UDP socket looks up the route, and sends nothing.
        with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.connect(target.address)
            hosts.append(probe.getsockname()[0])
    return min(hosts, key=lambda host: ipaddress.ip_address(host).is_loopback, default=None)


def is_wildcard(address: Address) -> bool:
    """Return whether an address stands for all interfaces."""
    return ipaddress.ip_address(address.host).is_unspecified


def bind_default_port(host: str) -> BoundSockets:
    """Bind Serf's port or, if it is taken, any free port."""
    try:
        return bind_pair(Address(host, SERF_PORT))
    except UsageError:
        return bind_pair(Address(host, 0))

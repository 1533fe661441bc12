"""The network interfaces of a host and their addresses, as a template sees them."""

from __future__ import annotations

import ipaddress

from swimnomad.base.names import Value

Ip = ipaddress.IPv4Interface | ipaddress.IPv6Interface
"""An IP address with the length of its network's prefix."""

FLAGS = ("up", "broadcast", "loopback", "pointtopoint", "multicast")
"""What an interface can be, in the order in which Go writes it."""


class Interface(Value, frozen=True):
    """A network interface: `flags` are some of `FLAGS`, `hardware` is its address or empty."""

    name: str
    index: int = 0
    mtu: int = 0
    hardware: str = ""
    flags: tuple[str, ...] = ()

    def __str__(self) -> str:
        """As Go prints one."""
        return f"{{{self.index} {self.mtu} {self.name} {self.hardware} {self.flags_text}}}"

    @property
    def flags_text(self) -> str:
        """Its flags as one text; `0` for none."""
        return "|".join(flag for flag in FLAGS if flag in self.flags) or "0"


class IfAddr(Value, frozen=True):
    """One address of one interface."""

    ip: Ip
    interface: Interface

    def __str__(self) -> str:
        """As go-sockaddr prints one."""
        return f"{text_of(self.ip)} {self.interface}"


class HostAddresses(Value, frozen=True):
    """What templates are evaluated over.

    `default_interface` is the name of the interface that the IPv4 default route leads through,
    empty if there is none.
    """

    addresses: tuple[IfAddr, ...] = ()
    default_interface: str = ""


def text_of(ip: Ip) -> str:
    """An address as go-sockaddr writes it: with its prefix, unless that covers the host alone."""
    return str(ip.ip) if ip.network.prefixlen == ip.max_prefixlen else ip.with_prefixlen

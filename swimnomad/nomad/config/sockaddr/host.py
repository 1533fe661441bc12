"""The model of a host's network interfaces that templates operate on."""

import ipaddress

from swimnomad.base.values import Value

Ip = ipaddress.IPv4Interface | ipaddress.IPv6Interface
"""An IP address with its prefix length."""

FLAGS = ("up", "broadcast", "loopback", "pointtopoint", "multicast")
"""Interface flags, in the order that Go prints them."""


class Interface(Value, frozen=True):
    """A network interface. `flags` is a subset of `FLAGS`; `hardware` is the MAC, if any."""

    name: str
    index: int = 0
    mtu: int = 0
    hardware: str = ""
    flags: tuple[str, ...] = ()

    def __str__(self) -> str:
        """Format the interface as Go does."""
        return f"{{{self.index} {self.mtu} {self.name} {self.hardware} {self.flags_text}}}"

    @property
    def flags_text(self) -> str:
        """The flags joined with `|`, or `0` if there are none."""
        return "|".join(flag for flag in FLAGS if flag in self.flags) or "0"


class IfAddr(Value, frozen=True):
    """An IP address and the interface that it belongs to."""

    ip: Ip
    interface: Interface

    def __str__(self) -> str:
        """Format the address as go-sockaddr does."""
        return f"{text_of(self.ip)} {self.interface}"


class HostAddresses(Value, frozen=True):
    """A host's addresses, which are the input to a template.

    `default_interface` names the interface of the IPv4 default route, or is empty.
    """

    addresses: tuple[IfAddr, ...] = ()
    default_interface: str = ""


def text_of(ip: Ip) -> str:
    """Format an address as go-sockaddr does, omitting a /32 or /128 prefix."""
    return str(ip.ip) if ip.network.prefixlen == ip.max_prefixlen else ip.with_prefixlen

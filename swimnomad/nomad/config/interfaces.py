"""The network interfaces of this host, for templates that look for one of its addresses."""

from __future__ import annotations

from contextlib import suppress
from ipaddress import ip_address, ip_interface
from pathlib import Path

import psutil

from swimnomad.nomad.config.sockaddr.host import FLAGS, HostAddresses, IfAddr, Interface

ROUTES = Path("/proc/self/net/route")
ROUTES_BYTES_MAX = 1024 * 1024
"""A default route stands among the first."""
INDEX = "/sys/class/net/{}/ifindex"
_IS_UP, _HAS_GATEWAY = 1, 2


def read_interfaces() -> HostAddresses:
    """The interfaces that are there now, in the system's order, and where the default route leads.

    Addresses come as the system has them, those of IPv4 first.
    """
    addresses = psutil.net_if_addrs()
    found: list[IfAddr] = []
    for name, stats in psutil.net_if_stats().items():
        entries = addresses.get(name, [])
        links = [entry.address for entry in entries if entry.family == psutil.AF_LINK]
        hardware = next((link for link in links if link.strip("0:")), "")
        flags = stats.flags.replace("pointopoint", "pointtopoint").split(",")
        known = tuple(flag for flag in FLAGS if flag in flags)
        interface = Interface(name, _index(name), stats.mtu, hardware, known)
        for entry in entries:
            with suppress(ValueError):  # an address of the hardware
                host = entry.address.partition("%")[0]
                ip = ip_interface(f"{host}/{_prefix_length(host, entry.netmask)}")
                found.append(IfAddr(ip, interface))
    return HostAddresses(tuple(found), _default_interface())


def _prefix_length(host: str, netmask: str | None) -> int:
    address = ip_address(host)
    return int(ip_address(netmask)).bit_count() if netmask else address.max_prefixlen


def _index(name: str) -> int:
    with suppress(OSError, ValueError):
        return int(Path(INDEX.format(name)).read_text())
    return 0


def _default_interface() -> str:
    """The interface of the first IPv4 route to everywhere: the one with the lowest metric."""
    try:
        with ROUTES.open() as file:
            return default_interface_of(file.read(ROUTES_BYTES_MAX))
    except OSError:
        return ""


def default_interface_of(routes: str) -> str:
    """The interface that the default route leads through, empty for none.

    A route by a gateway goes before one without, which go-sockaddr does not know.

    Args:
        routes: A table as Linux shows it in `/proc/net/route`.
    """
    without = ""
    for line in routes.splitlines()[1:]:
        name, destination, _, flags, _, _, _, mask, *_ = line.split()
        if int(destination, 16) or int(mask, 16) or not int(flags, 16) & _IS_UP:
            continue
        if int(flags, 16) & _HAS_GATEWAY:
            return name
        without = without or name
    return without

"""Discovery of the local network interfaces, for address templates."""

from contextlib import suppress
from ipaddress import ip_address, ip_interface
from pathlib import Path

import psutil

from swimnomad.nomad.config.sockaddr.host import FLAGS, HostAddresses, IfAddr, Interface

ROUTES = Path("/proc/self/net/route")
ROUTES_BYTES_MAX = 1024 * 1024
"""Bytes of the routing table to read; the default route is near the top."""
INDEX = "/sys/class/net/{}/ifindex"
_IS_UP, _HAS_GATEWAY = 1, 2


def read_interfaces() -> HostAddresses:
    """Return the current interfaces, in system order, and the default route's interface.

    Each interface lists its IPv4 addresses first.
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
            with suppress(ValueError):  # skip MAC addresses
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
    """Return the interface of the IPv4 default route with the lowest metric."""
    try:
        with ROUTES.open() as file:
            return default_interface_of(file.read(ROUTES_BYTES_MAX))
    except OSError:
        return ""


def default_interface_of(routes: str) -> str:
    """Return the name of the default route's interface, or "" if there is none.

    Routes with a gateway are preferred, because go-sockaddr recognizes only those.

    Args:
        routes: The contents of `/proc/net/route`.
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

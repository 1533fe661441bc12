"""Host information in Nomad's format, with secrets redacted.

The driver collects the raw data as `HostFacts`.

Source: nomad v1.0.4, command/agent/host/host.go, network.go.
"""

import ipaddress
from collections.abc import Mapping

from swimnomad.base.harmless_variables import masked_environment
from swimnomad.base.values import Value
from swimnomad.nomad.api.agents import DiskUse, HostData

SKIPPED_FILE_SYSTEMS = frozenset(
    [
        "autofs",
        "binfmt_misc",
        "cgroup",
        "debugfs",
        "devpts",
        "devtmpfs",
        "fusectl",
        "fuse.lxcfs",
        "hugetlbfs",
        "mqueue",
        "proc",
        "pstore",
        "rpc_pipefs",
        "securityfs",
        "sysfs",
        "tmpfs",
        "vboxsf",
    ]
)
"""File system types that are not disks. Querying their size could trigger an automount."""

_MIB = 1024 * 1024


class FileSystem(Value, frozen=True):
    """A mounted file system, with its size and the space available to unprivileged users."""

    path: str
    total_bytes: int
    available_bytes: int


class HostFacts(Value, frozen=True):
    """Raw information about a host.

    `uname` is machine, node name, release, system and version. `interfaces` holds addresses with
    their prefix lengths. `resolv_conf` and `hosts` hold the file's contents or a read error.
    """

    uname: tuple[str, str, str, str, str]
    interfaces: tuple[tuple[str, int], ...]
    resolv_conf: str
    hosts: str
    environment: Mapping[str, str]
    file_systems: tuple[FileSystem, ...]


def describe_host(facts: HostFacts) -> HostData:
    """Convert host information to Nomad's format and redact secrets."""
    return HostData(
        os=" ".join(facts.uname),
        network=tuple(describe_interface(*interface) for interface in facts.interfaces),
        resolv_conf=facts.resolv_conf,
        hosts=facts.hosts,
        environment=masked_environment(facts.environment),
        disk={
            disk.path: DiskUse(
                disk.total_bytes // _MIB, (disk.total_bytes - disk.available_bytes) // _MIB
            )
            for disk in facts.file_systems
        },
    )


def describe_interface(address: str, prefix: int) -> dict[str, str]:
    """Return an interface address and its derived attributes as strings."""
    interface = ipaddress.ip_interface(f"{address}/{prefix}")
    network, ip = interface.network, interface.ip
    bits, version = ip.max_prefixlen, ip.version
    number, is_whole = int(ip), prefix == bits
    first, last = network.network_address, network.broadcast_address
    if version == 4 and prefix < 31:
        first, last = first + 1, last - 1
    shown = f"{'[' * (version == 6)}{ip}{']' * (version == 6)}:0"
    listen = shown if is_whole else ""
    described = {
        "type": f"IPv{version}",
        "string": str(ip) if is_whole else str(interface),
        "host": str(ip),
        "address": str(ip),
        "port": "0",
        "netmask": str(network.netmask),
        "network": str(network.network_address),
        "mask_bits": str(prefix),
        "binary": f"{number:0{bits}b}",
        "hex": f"{number:0{bits // 4}x}",
        "first_usable": str(first),
        "last_usable": str(last),
        "octets": " ".join(map(str, ip.packed)),
        "size": str(network.num_addresses),
        "DialPacket": f'"udp{version}" ""',
        "DialStream": f'"tcp{version}" ""',
        "ListenPacket": f'"udp{version}" "{listen}"',
        "ListenStream": f'"tcp{version}" "{listen}"',
        f"uint{bits}": str(number),
    }
    if version == 4:
        described["broadcast"] = str(network.broadcast_address)
    return described

"""Host fingerprinting: the attributes that a client node registers with the servers.

These functions can block briefly, so call them in a thread.

Source: Nomad v1.0.4, client/fingerprint.
"""

import os
import platform
import shutil
import socket
from contextlib import suppress
from pathlib import Path

import psutil

from swimnomad.nomad.client.node_map import NodeFacts
from swimnomad.nomad.config.addresses import first_private_address, is_ip
from swimnomad.nomad.stats import go_arch

CPU_INFO = "/proc/cpuinfo"
CPU_INFO_BYTES_MAX = 64 * 1024
CGROUPS = "/sys/fs/cgroup"


def read_node_facts(ip: str, folder: str) -> NodeFacts:
    """Fingerprint the host, omitting attributes that cannot be read.

    Args:
        ip: The node's address. For a host name, the host's private address is used instead.
        folder: The data directory, whose file system is reported as the node's disk.
    """
    ip = ip if is_ip(ip) else first_private_address() or "127.0.0.1"
    uname = os.uname()
    system, version = _distribution()
    volume, total, free = _disk(folder)
    return NodeFacts(
        kernel=uname.sysname.lower(),
        kernel_version=uname.release,
        arch=go_arch(uname.machine),
        os=system,
        os_version=version,
        hostname=uname.nodename,
        ip=ip,
        interface=_interface(ip),
        cpu_count=os.cpu_count() or 1,
        cpu_mhz=megahertz(),
        cpu_model=_cpu_model(),
        memory_bytes=psutil.virtual_memory().total,
        disk_volume=volume,
        disk_bytes=total,
        disk_free_bytes=free,
        cgroup_mountpoint=CGROUPS if Path(CGROUPS).is_dir() else "",
    )


def _distribution() -> tuple[str, str]:
    with suppress(OSError):
        release = platform.freedesktop_os_release()
        return release.get("ID", ""), release.get("VERSION_ID", "")
    return "", ""


def _disk(folder: str) -> tuple[str, int, int]:
    """Return the device, total bytes and free bytes of a directory's file system."""
    path = Path(os.path.realpath(folder))
    try:
        usage = shutil.disk_usage(path)
    except OSError:
        return "", 0, 0
    return _device(path), usage.total, usage.free


def _device(path: Path) -> str:
    """Return the device name as in the first column of `df`, where Nomad reads it."""
    try:
        mounts = psutil.disk_partitions(all=True)
    except OSError:
        return ""
    # A later mount hides an earlier one at the same place. psutil turns "none" into "".
    devices = {Path(mount.mountpoint): mount.device or "none" for mount in mounts}
    return next((devices[folder] for folder in (path, *path.parents) if folder in devices), "")


def _interface(ip: str) -> str:
    for name, addresses in psutil.net_if_addrs().items():
        for entry in addresses:
            if entry.family in (socket.AF_INET, socket.AF_INET6) and entry.address == ip:
                return name
    return "lo"


def megahertz() -> int:
    """Return the maximum frequency of one CPU core in MHz, or 0 if it is unknown."""
    try:
        frequency = psutil.cpu_freq()
    except OSError, NotImplementedError, RuntimeError, AttributeError:  # absent on some Macs
        return 0
    return int(frequency.max or frequency.current) if frequency is not None else 0


def _cpu_model() -> str:
    try:
        with Path(CPU_INFO).open("rb") as file:
            text = file.read(CPU_INFO_BYTES_MAX).decode("utf-8", "replace")
    except OSError:
        return ""
    for line in text.splitlines():
        key, _, value = line.partition(":")
        if key.strip() == "model name":
            return value.strip()
    return ""

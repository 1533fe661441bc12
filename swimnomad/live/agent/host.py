"""Information about this host and process, read from the operating system.

These functions can block, indefinitely if a file system hangs, so call them in a thread.
"""

import gc
import ipaddress
import os
import socket
import threading
from collections.abc import Iterator
from pathlib import Path

import psutil
import trio

from swimnomad.errors import error_text
from swimnomad.live.gossip.counters import EndpointCounters
from swimnomad.nomad.interfaces.host import SKIPPED_FILE_SYSTEMS, FileSystem, HostFacts
from swimnomad.nomad.telemetry.metrics import Readings

FILE_BYTES_MAX = 64 * 1024
"""Maximum number of bytes reported from a text file."""


def read_host() -> HostFacts:
    """Read the current host facts, omitting unreadable ones or substituting the error."""
    uname = os.uname()
    return HostFacts(
        uname=(uname.machine, uname.nodename, uname.release, uname.sysname, uname.version),
        interfaces=tuple(_interfaces()),
        resolv_conf=_read_text("/etc/resolv.conf"),
        hosts=_read_text("/etc/hosts"),
        environment=dict(os.environ),
        file_systems=tuple(_file_systems()),
    )


def read_command_line() -> list[str]:
    """Return this process's command line, starting with the program name."""
    return psutil.Process().cmdline()


def read_process(counters: EndpointCounters | None) -> Readings:
    """Return the process metrics and the gossip `counters`, without blocking."""
    process = psutil.Process()
    memory = process.memory_info()
    gauges = {
        "runtime.num_goroutines": trio.lowlevel.current_statistics().tasks_living,
        "runtime.num_threads": threading.active_count(),
        "runtime.alloc_bytes": memory.rss,
        "runtime.sys_bytes": memory.vms,
        "runtime.total_gc_runs": sum(generation["collections"] for generation in gc.get_stats()),
    }
    driver = {} if counters is None else counters.as_dict()
    return Readings(
        host=socket.gethostname(),
        gauges=gauges,
        counters={f"swimnomad.driver.{name}": number for name, number in driver.items()},
    )


def _interfaces() -> Iterator[tuple[str, int]]:
    for addresses in psutil.net_if_addrs().values():
        for entry in addresses:
            if entry.family not in (socket.AF_INET, socket.AF_INET6) or not entry.netmask:
                continue
            yield entry.address.partition("%")[0], _prefix_length(entry.netmask)


def _prefix_length(netmask: str) -> int:
    return int(ipaddress.ip_address(netmask)).bit_count()


def _file_systems() -> Iterator[FileSystem]:
    for mount in psutil.disk_partitions(all=True):
        if mount.fstype in SKIPPED_FILE_SYSTEMS:
            continue
        try:
            found = os.statvfs(mount.mountpoint)
        except OSError:
            continue
        total, available = found.f_blocks * found.f_frsize, found.f_bavail * found.f_frsize
        yield FileSystem(mount.mountpoint, total, available)


def _read_text(path: str) -> str:
    try:
        with Path(path).open("rb") as file:
            return file.read(FILE_BYTES_MAX).decode("utf-8", "surrogateescape")
    except OSError as error:
        return f"open {path}: {error_text(error)}"

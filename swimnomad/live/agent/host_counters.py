"""Host statistics: CPU time, memory and file systems.

Source: nomad v1.0.4, client/stats/host.go.
"""

import os
import time

import psutil
import trio

from swimnomad.live.agent.node_facts import megahertz
from swimnomad.nomad.api.agents import DiskStats, MemoryStats
from swimnomad.nomad.process.services import CpuTimes, HostReading

BUSY_LOOK = 0.5
"""Seconds between CPU samples."""
IDLE_FRACTION_MIN = 0.02
"""Idle fraction below which the CPUs count as saturated."""


class BusyMeter:
    """Measures how long all CPUs of this machine were saturated.

    Steal time counts as busy, because no local process could use it.
    """

    def __init__(self) -> None:
        self.seconds = 0.0

    async def run(self) -> None:
        """Sample CPU usage until cancelled."""
        looked, before = trio.current_time(), psutil.cpu_times()
        while True:
            await trio.sleep(BUSY_LOOK)
            now, after = trio.current_time(), psutil.cpu_times()
            passed = _total(after) - _total(before)
            if _idle(after) - _idle(before) < IDLE_FRACTION_MIN * passed:
                self.seconds += now - looked
            looked, before = now, after


def read_counters(folder: str) -> HostReading:
    """Read the current host statistics, skipping unreadable file systems.

    This can block, indefinitely if a file system hangs, so call it in a thread.

    Args:
        folder: A directory on the file system that holds the node's data.
    """
    memory = psutil.virtual_memory()
    buffers, cached = getattr(memory, "buffers", 0), getattr(memory, "cached", 0)
    disks = (_disk(mount.mountpoint, mount.device) for mount in psutil.disk_partitions(all=False))
    return HostReading(
        time_ns=time.time_ns(),
        uptime=max(0, int(time.time() - psutil.boot_time())),
        cpu_mhz=megahertz(),
        cpus=tuple(
            CpuTimes(times.user, times.system, times.idle, _total(times))
            for times in psutil.cpu_times(percpu=True)
        ),
        memory=MemoryStats(
            total=memory.total,
            available=memory.available,
            # Cached memory can be reclaimed, so it does not count as used.
            used=max(0, memory.total - memory.free - buffers - cached),
            free=memory.free,
        ),
        disks=tuple(disk for disk in disks if disk is not None),
        folder=_disk(folder) or DiskStats(),
    )


def _total(times: tuple[float, ...]) -> float:
    """Return the total CPU time, excluding guest time, which Linux also counts as user time."""
    guests = (getattr(times, name, 0.0) for name in ("guest", "guest_nice"))
    return sum(times) - sum(guests)


def _idle(times: tuple[float, ...]) -> float:
    """Return the idle CPU time, including I/O wait."""
    return float(sum(getattr(times, name, 0.0) for name in ("idle", "iowait")))


def _disk(path: str, device: str = "") -> DiskStats | None:
    """Return the file system statistics for a path, with names only if `device` is given."""
    try:
        found = os.statvfs(path)
    except OSError:
        return None
    unit = found.f_frsize
    used, available = (found.f_blocks - found.f_bfree) * unit, found.f_bavail * unit
    inodes_used = found.f_files - found.f_ffree
    return DiskStats(
        device=device,
        mountpoint=path if device else "",
        size=found.f_blocks * unit,
        used=used,
        available=available,
        used_percent=_percent(used, used + available),
        inodes_used_percent=_percent(inodes_used, found.f_files),
    )


def _percent(part: int, whole: int) -> float:
    return part / whole * 100 if whole else 0.0

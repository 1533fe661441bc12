"""The nominal machine of a simulated client. It is always idle."""

from typing import Final

from swimnomad.nomad.api.agents import DiskStats, MemoryStats
from swimnomad.nomad.api.fields import NANOSECONDS
from swimnomad.nomad.client.node_map import NodeFacts, resources_of
from swimnomad.nomad.process.services import CpuTimes, HostReading

GIB: Final = 1 << 30
MACHINE: Final = NodeFacts(
    interface="eth0",
    cpu_count=4,
    cpu_mhz=2500,
    memory_bytes=16 * GIB,
    disk_volume="simulated",
    disk_bytes=100 * GIB,
    disk_free_bytes=100 * GIB,
)
RESOURCES: Final = resources_of(MACHINE)


def idle_reading(wall_time: float, uptime: float) -> HostReading:
    """Return the machine's counters after `uptime` seconds."""
    memory = MACHINE.memory_bytes
    disk = DiskStats(MACHINE.disk_volume, "/", MACHINE.disk_bytes, 0, MACHINE.disk_free_bytes)
    return HostReading(
        time_ns=int(wall_time * NANOSECONDS),
        uptime=int(uptime),
        cpu_mhz=MACHINE.cpu_mhz,
        cpus=(CpuTimes(0.0, 0.0, uptime, uptime),) * MACHINE.cpu_count,
        memory=MemoryStats(total=memory, available=memory, free=memory),
        disks=(disk,),
        folder=disk,
    )

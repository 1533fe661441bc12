"""How busy the host of a client node is: two readings of what the system counts, compared.

Nomad's clients read once a second, whether anybody asks or not. Here the host is read when somebody
does, and what was read then serves the next one who asks soon after.

Source: nomad v1.0.4, client/stats/host.go.
"""

from __future__ import annotations

from swimnomad.nomad.api.agents import CpuStats, HostStats
from swimnomad.nomad.process.services import CpuTimes, HostReading, Services

SPAN_MIN = 0.5
"""Seconds between two readings that are compared; systems count processor time in hundredths."""
SPAN_MAX = 5.0
"""An older reading says nothing of how busy the host is now."""


class HostMeter:
    """The readings of one agent.

    Args:
        services: The clock, and who reads.
        folder: Where the node keeps its data.
    """

    def __init__(self, services: Services, folder: str) -> None:
        self._services = services
        self._folder = folder
        self._latest: tuple[float, HostReading] | None = None
        self._answer: HostStats | None = None

    async def measure(self) -> HostStats:
        """How busy the host is; takes `SPAN_MIN` seconds if nobody asked lately."""
        services = self._services
        if self._latest is None or services.now() - self._latest[0] > SPAN_MAX:
            earlier = await services.host_reading(self._folder)
            await services.sleep(SPAN_MIN)
        else:
            time, earlier = self._latest
            if self._answer is not None and services.now() - time < SPAN_MIN:
                return self._answer
        reading = await services.host_reading(self._folder)
        self._latest = services.now(), reading
        self._answer = compare(earlier, reading)
        return self._answer


def compare(earlier: HostReading, reading: HostReading) -> HostStats:
    """The host as it is in a reading, and what its processors did since an earlier one."""
    # Processors may have been switched on or off between the two.
    pairs = zip(earlier.cpus, reading.cpus, strict=False)
    cpus = tuple(_cpu(f"cpu{number}", *pair) for number, pair in enumerate(pairs))
    return HostStats(
        memory=reading.memory,
        cpus=cpus,
        disks=reading.disks,
        folder=reading.folder,
        uptime=reading.uptime,
        time_ns=reading.time_ns,
        cpu_ticks=sum(cpu.total for cpu in cpus) / 100 * reading.cpu_mhz,
    )


def _cpu(name: str, earlier: CpuTimes, times: CpuTimes) -> CpuStats:
    span = times.total - earlier.total
    if span <= 0:  # Nothing was counted: then nothing was done.
        return CpuStats(name, 0.0, 0.0, 100.0, 0.0)

    def percent(before: float, after: float) -> float:
        return min(max((after - before) / span * 100, 0.0), 100.0)

    idle = percent(earlier.idle, times.idle)
    return CpuStats(
        name,
        user=percent(earlier.user, times.user),
        system=percent(earlier.system, times.system),
        idle=idle,
        total=100.0 - idle,
    )

"""Resource usage of a client's host, computed from two readings of the system counters.

Nomad clients sample once a second. Here the host is only sampled on request, and the result is
reused for requests that follow shortly after.

Source: nomad v1.0.4, client/stats/host.go.
"""

from swimnomad.nomad.api.agents import CpuStats, HostStats
from swimnomad.nomad.process.services import CpuTimes, HostReading, Services

SPAN_MIN = 0.5
"""Minimum seconds between the two readings. The OS counts CPU time in hundredths of a second."""
SPAN_MAX = 5.0
"""Maximum age of the baseline reading, in seconds."""


class HostMeter:
    """A sampler for the resource usage of an agent's host.

    Args:
        services: Provides the clock and the host readings.
        directory: The node's data directory.
    """

    def __init__(self, services: Services, directory: str) -> None:
        self._services = services
        self._directory = directory
        self._latest: tuple[float, HostReading] | None = None
        self._answer: HostStats | None = None

    async def measure(self) -> HostStats:
        """Return the host's resource usage. Takes `SPAN_MIN` seconds without a recent reading."""
        services = self._services
        if self._latest is None or services.now() - self._latest[0] > SPAN_MAX:
            earlier = await services.host_reading(self._directory)
            await services.sleep(SPAN_MIN)
        else:
            time, earlier = self._latest
            if self._answer is not None and services.now() - time < SPAN_MIN:
                return self._answer
        reading = await services.host_reading(self._directory)
        self._latest = services.now(), reading
        self._answer = compare(earlier, reading)
        return self._answer


def compare(earlier: HostReading, reading: HostReading) -> HostStats:
    """Return the host statistics in `reading`, with CPU usage measured since `earlier`."""
    # CPUs may have gone online or offline between the readings.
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
    if span <= 0:  # No ticks elapsed, so report the CPU as idle.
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

"""Host statistics: usage computed from two samples, and sampling times."""

import msgspec

from swimnomad.nomad.api.agents import CpuStats, DiskStats, MemoryStats
from swimnomad.nomad.process.host_stats import SPAN_MAX, SPAN_MIN, HostMeter, compare
from swimnomad.nomad.process.services import CpuTimes, HostReading
from tests.agent_world import AgentWorld
from tests.live.http.http_support import server


def reading(*cpus: CpuTimes, mhz: int = 1000) -> HostReading:
    return HostReading(7, 60, mhz, cpus, MemoryStats(total=1), (), DiskStats(size=2))


def test_cpu_usage_is_computed_from_two_samples() -> None:
    before = reading(CpuTimes(10.0, 10.0, 80.0, 100.0), CpuTimes(0.0, 0.0, 50.0, 50.0))
    after = reading(CpuTimes(11.0, 10.5, 82.5, 104.0), CpuTimes(0.0, 0.0, 54.0, 54.0), mhz=2000)
    found = compare(before, after)
    assert found.cpus == (
        CpuStats("cpu0", user=25.0, system=12.5, idle=62.5, total=37.5),
        CpuStats("cpu1", user=0.0, system=0.0, idle=100.0, total=0.0),
    )
    assert found.cpu_ticks == 750.0  # out of 4000 MHz for both CPUs
    assert (found.memory, found.folder, found.uptime) == (
        MemoryStats(total=1),
        DiskStats(size=2),
        60,
    )


def test_hotplugged_or_unchanged_cpu_is_tolerated() -> None:
    one, two = CpuTimes(1.0, 1.0, 1.0, 3.0), CpuTimes(9.0, 9.0, 9.0, 27.0)
    assert compare(reading(one), reading(one, two)).cpus == (
        CpuStats("cpu0", 0.0, 0.0, 100.0, 0.0),
    )


async def test_host_stats_are_sampled_on_demand_and_rate_limited() -> None:
    services = AgentWorld().start(server(1)).services
    meter = HostMeter(services, "/")
    first = await meter.measure()
    assert services.slept == [SPAN_MIN]
    assert await meter.measure() is first
    await services.sleep(SPAN_MAX / 2)
    second = await meter.measure()
    assert second.time_ns > first.time_ns
    assert services.slept == [SPAN_MIN, SPAN_MAX / 2]
    await services.sleep(SPAN_MAX * 2)
    await meter.measure()
    assert services.slept[3:] == [SPAN_MIN]
    assert second.cpus == (CpuStats("cpu0", 12.5, 12.5, 75.0, 25.0),)
    assert msgspec.structs.replace(second, time_ns=0, uptime=0).cpu_ticks == 500.0

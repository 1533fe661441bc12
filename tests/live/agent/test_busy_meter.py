"""Measuring how long the CPU was saturated."""

from collections import namedtuple

import psutil
import pytest
import trio
from trio.testing import MockClock

from swimnomad.live.agent.host_counters import BusyMeter

CpuTimes = namedtuple("CpuTimes", ["user", "idle", "iowait", "steal"])


async def test_only_cpu_saturation_counts_as_busy_time(
    monkeypatch: pytest.MonkeyPatch, autojump_clock: MockClock
) -> None:
    """Simulates two CPUs: 10 s partly idle, 5 s saturated, 5 s in I/O wait."""

    def cpu_times() -> CpuTimes:
        now = trio.current_time() - start
        free, full, waiting = min(now, 10.0), min(max(now - 10.0, 0.0), 5.0), max(now - 15.0, 0.0)
        return CpuTimes(1.9 * free + full, 0.1 * free, 2.0 * waiting, full)

    start = trio.current_time()
    monkeypatch.setattr(psutil, "cpu_times", cpu_times)
    meter = BusyMeter()
    with trio.move_on_after(20.25):
        await meter.run()
    assert meter.seconds == pytest.approx(5.0)

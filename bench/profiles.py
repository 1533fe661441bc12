"""What it costs a busy program to be profiled: CPU time for the same work with and without.

The work is the gossip of a small simulated cluster, real protocol code from a fixed seed. Runs with
and without take turns; the median of their ratios is shown, with the middle half.
"""

from __future__ import annotations

import gc
import statistics
import time

from rich.console import Console

from swimnomad.live.profiling.profiler import CpuSampler
from swimnomad.sim.cluster import SimCluster
from swimnomad.sim.world import World

SERVERS = 32
VIRTUAL_SECONDS = 60.0
PAIRS = 21
OVERHEAD_MAX_PERCENT = 5.0


def cpu_seconds(*, is_profiled: bool) -> float:
    """CPU time of the work."""
    world = World("profiles")
    SimCluster(world).build_converged({"global": SERVERS}, "lan")
    gc.collect()
    if not is_profiled:
        begin = time.thread_time()
        world.run_for(VIRTUAL_SECONDS)
        return time.thread_time() - begin
    with CpuSampler() as sampler:
        begin = time.thread_time()
        world.run_for(VIRTUAL_SECONDS)
        spent = time.thread_time() - begin
    assert sampler.samples().stacks
    return spent


def main() -> None:
    """Print the overhead."""
    cpu_seconds(is_profiled=True)  # caches fill
    plain, overheads = [], []
    for _ in range(PAIRS):
        plain.append(cpu_seconds(is_profiled=False))
        overheads.append(100 * (cpu_seconds(is_profiled=True) / plain[-1] - 1))
    low, middle, high = statistics.quantiles(overheads, n=4)
    Console().print(
        f"CPU profile of a busy process ({statistics.median(plain):.2f} s of work, {PAIRS} pairs): "
        f"{middle:+.1f} % CPU time, middle half {low:+.1f} … {high:+.1f} % "
        f"(wanted: ≤ {OVERHEAD_MAX_PERCENT:.0f} %)",
        highlight=False,
    )


if __name__ == "__main__":
    main()

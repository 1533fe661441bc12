"""CPU time of five simulated nodes for two minutes, without an application and with an idle one."""

from __future__ import annotations

import statistics
import time
from typing import Any

import swimnomad

SEEDS = range(1, 31)


async def idle(name: str) -> None:
    async with swimnomad.join(["node-1"], name=name) as member:
        async for _ in member.events():
            pass


def main() -> None:
    cases: dict[str, dict[str, Any]] = {"no app": {}}
    cases |= {library: {"app": idle, "app_loop": library} for library in ("asyncio", "trio")}
    times: dict[str, list[float]] = {name: [] for name in cases}
    for seed in SEEDS:
        for name, options in cases.items():
            start = time.process_time()
            with swimnomad.Simulation(5, profile="lan", seed=seed, **options) as sim:
                sim.run("2m")
            times[name].append(time.process_time() - start)
    medians = {name: statistics.median(found) for name, found in times.items()}
    for name, median in medians.items():
        print(f"{name:8} {1000 * median:4.0f} ms  {median / medians['no app'] - 1:+.0%}")


if __name__ == "__main__":
    main()

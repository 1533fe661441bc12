"""Time until 50 simulated members that join at once all know each other, for 200 seeds."""

from __future__ import annotations

import statistics

from bench.app import idle
from swimnomad import Simulation, checks


def seconds_to_converge(seed: int) -> float:
    with Simulation(50, app=idle, app_loop="asyncio", seed=seed) as sim:
        sim.run(until=checks.converged(), timeout="5m")
        return sim.now


def main() -> None:
    times = {seed: seconds_to_converge(seed) for seed in range(1, 201)}
    slowest = sorted(times, key=times.__getitem__, reverse=True)[:5]
    print(f"median {statistics.median(times.values()):.2f} s")
    for seed in slowest:
        print(f"seed {seed}: {times[seed]:.2f} s")


if __name__ == "__main__":
    main()

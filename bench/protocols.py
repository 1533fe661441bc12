"""Detection time and idle traffic of our gossip and of the protocols in `examples/gossip`."""

import statistics
from typing import Any

from bench.app import idle
from swimnomad import Simulation, checks

NODES = 5
SEEDS = range(1, 21)
IDLE_SECONDS = 60


def sent_bytes(sim: Simulation) -> int:
    result = sim.result()
    return (result.bytes or 0) + (result.app_bytes or 0)


def measure(seed: int, options: dict[str, Any]) -> tuple[float, float]:
    """Return the seconds until all peers know of a kill, and idle bytes per node and second."""
    with Simulation(NODES, seed=seed, **options) as sim:
        sim.run("30s")
        before = sent_bytes(sim)
        sim.run(IDLE_SECONDS)
        rate = (sent_bytes(sim) - before) / NODES / IDLE_SECONDS
        sim.kill("node-3")
        return sim.run(until=checks.converged(), timeout="5m"), rate


def main() -> None:
    cases: dict[str, dict[str, Any]] = {"swimnomad": {"app": idle}}
    for name in ("swim_protocol", "aiocluster"):
        module = f"examples.gossip.on_{name}"
        cases[name] = {"app": f"{module}:main", "members": f"{module}:members"}
    for name, options in cases.items():
        times, rates = zip(*(measure(seed, options) for seed in SEEDS), strict=True)
        print(f"{name:14} {statistics.median(times):5.1f} s {statistics.median(rates):6.0f} B/s")


if __name__ == "__main__":
    main()

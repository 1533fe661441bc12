"""CPU time of simulated programs: the shop of `examples/shop`, with one order per second."""

import statistics
import sys
import time
from collections.abc import Callable
from pathlib import Path

import psutil

from swimnomad import Simulation

DIRECTORY = str(Path(__file__).parents[1] / "examples" / "shop")
SERVICE = {
    "command": ["uvicorn", "shop:app", "--host={address}"],
    "env": {"ROLE": "{name}", "LEDGER_URL": "http://ledger:8000", "DB_PATH": "{data}/shop.db"},
    "directory": DIRECTORY,
}
CUSTOMER = {"command": [sys.executable, "customer.py", "1000"], "directory": DIRECTORY}
ROUNDS, RESTARTS = 5, 10


def cpu_seconds() -> float:
    """Return the CPU time of this process and all of its descendants, once those are idle."""
    own = psutil.Process()
    while any(one.status() == psutil.STATUS_RUNNING for one in own.children(recursive=True)):
        time.sleep(0.05)  # A template is still importing.
    return sum(sum(one.cpu_times()[:4]) for one in (own, *own.children(recursive=True)))


def cost(action: Callable[[], object]) -> float:
    before = cpu_seconds()
    action()
    return cpu_seconds() - before


def measure(seed: int) -> tuple[float, float, float]:
    """Return the CPU seconds of the start-up, of two minutes, and of a restart."""
    before = cpu_seconds()
    with Simulation(
        ["shop", "ledger", "customer"],
        seed=seed,
        program=SERVICE,
        programs={"customer": CUSTOMER},
        kind={"customer": "customer"},
    ) as sim:
        sim.run("1s")
        start_up = cpu_seconds() - before
        two_minutes = cost(lambda: sim.run("2m"))

        def restart() -> None:
            for _ in range(RESTARTS):
                sim.restart("ledger")
                sim.run("20ms")

        restarts = cost(restart)
        assert sim.logs()["ledger"].count("Uvicorn running") == RESTARTS + 1
        assert sim.logs()["customer"].count("is confirmed") >= 119
    return start_up, two_minutes, restarts / RESTARTS


def main() -> None:
    first, *later = (measure(seed) for seed in range(ROUNDS + 1))
    start_up, two_minutes, restart = map(statistics.median, zip(*later, strict=True))
    print(f"start-up of three nodes: {first[0]:.2f} CPU-s in the first run, then {start_up:.2f}")
    print(f"two simulated minutes: {two_minutes:.2f} CPU-s; a restart: {restart:.3f} CPU-s")


if __name__ == "__main__":
    main()

"""Compare the distributions of `partition-heal` on real Consul and in the simulator.

`python -m reproduce.real_partition` uses the stored real runs. `--runs 20` repeats them, with
`consul` on PATH, in about seven minutes.
"""

import argparse
import json
import statistics
from collections.abc import Iterable, Sequence
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from reproduce.measurements import write_section
from reproduce.skip_idle import p_value
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.shipped import library_folder
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_file, run_scenario

STORED = Path(__file__).with_suffix(".json")
SCENARIO = library_folder() / "partition-heal.yaml"
CONSUL = """product: consul
  overrides: {retransmit_mult: 2, suspicion_mult: 3, probe_timeout: 200ms, gossip_interval: 100ms}
"""
"""The part of the scenario's profile that Consul can be given."""
CHECKS = {"detection by the majority": 0, "detection by the minority": 1, "recovery": 3}
"""The position of each figure's check in the scenario."""
CLUSTERS_AT_ONCE = 5
SEEDS = 200


def simulate(seeds: int) -> dict[str, list[float]]:
    """Return each figure's values in simulated runs."""
    text = SCENARIO.read_text(encoding="utf-8").replace("profile: local\n", CONSUL)
    # The real agents start together, so their reconnect timers are aligned.
    scenario = load_text(text.replace("start: converged", "start: empty"))
    return _figures(run_scenario(scenario, seed, NO_JOURNAL) for seed in range(1, seeds + 1))


def _run_real(_number: int) -> Result:
    return run_file(SCENARIO, "hosts", program="consul")


def _figures(results: Iterable[Result]) -> dict[str, list[float]]:
    """Return the time of each check in seconds, or its limit if it failed."""
    runs = [result.checks for result in results]
    return {
        name: [round(run[at].after_s or run[at].limit_s or 0.0, 2) for run in runs]
        for name, at in CHECKS.items()
    }


def _cell(values: Sequence[float]) -> str:
    return f"{statistics.median(values):.3g} ({min(values):.3g} to {max(values):.3g})"


def main() -> None:
    """Measure, and update the table."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.real_partition", description=__doc__)
    parser.add_argument("--runs", type=int, default=0, help="real runs; 0 uses the stored ones")
    if runs := parser.parse_args().runs:
        with ProcessPoolExecutor(CLUSTERS_AT_ONCE, max_tasks_per_child=1) as pool:
            STORED.write_text(json.dumps(_figures(pool.map(_run_real, range(runs)))) + "\n")
    real, rows = json.loads(STORED.read_text()), []
    for name, ours in simulate(SEEDS).items():
        cells = name, _cell(real[name]), _cell(ours), f"{p_value(real[name], ours):.2f}"
        rows.append(f"| {' | '.join(cells)} |")
    head = "| Seconds until | Consul | Simulator | p |", "|---|---|---|---|"
    write_section("real partition", [*head, *rows])


if __name__ == "__main__":
    main()

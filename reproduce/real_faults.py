"""Compare faults on real Consul and Nomad with the simulator: `python -m reproduce.real_faults`.

It writes the table in reproduce/measurements.md. The real runs need `consul`, `nomad` and
`strace` on PATH, take about 25 minutes on an otherwise idle machine, and are stored in
`real_faults.json`. `--only TEXT` repeats only the rows whose key there contains the text.
"""

import argparse
import json
import statistics
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import NamedTuple

from reproduce.measurements import write_section
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.real_programs import with_real_version
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

STORED = Path(__file__).with_suffix(".json")
CLUSTERS_AT_ONCE = 8
REAL_RUNS = {"leader": 5, "follower": 2}
SEEDS = range(1, 41)
FAULTS = {
    "kill": "kill: NODE",
    "pause": "pause: {target: NODE, for: 30s}",
    "graceful leave": "leave: NODE",
    "partition": "partition: {side: NODE, for: 30s}",
    "one-way partition": "partition: {side: NODE, one-way: true, for: 30s}",
    "30% loss": "loss: {target: NODE, rate: 30%, transport: both, for: 30s}",
    "disk slow by 2 s": "disk: {target: NODE, slow: 2s, for: 30s}",
    "disk frozen": "disk: {target: NODE, frozen: true, for: 30s}",
    "disk full": "disk: {target: NODE, full: true, for: 30s}",
}
SCENARIO = """
cluster: {{nodes: 3, raft: true, {cluster}}}
duration: 1s
steps:
  # This step only selects nodes: `not of two` is a follower.
  - {{after: leader, loss: {{target: [leader, random], rate: 0.1%, for: 10ms}}, id: two}}
  - {{write: {{from: {source}, rate: 5, for: {seconds}s}}}}
  # By then the followers' timers have lost the phase that the first election gave them.
  - {{after: 12s, {fault}}}
"""
HEAD = (
    "| Product | Fault | On | Leader changed: real; simulated | Write outage (s): real | Simulated "
    "| Agree |",
    "|---|---|---|---|---|---|---|",
)


class Case(NamedTuple):
    """One row of the table. `consul-timings` is real Nomad with Consul's `raft_multiplier`."""

    product: str
    fault: str
    role: str

    @property
    def key(self) -> str:
        """The row's key in the stored runs."""
        return ", ".join(self)

    def text(self, cluster: str) -> str:
        """Return the scenario. Clients write through servers that have no fault."""
        is_leader = self.role == "leader"
        node, source = ("leader", "not of two") if is_leader else ("not of two", "of two")
        fault = FAULTS[self.fault].replace("NODE", node)
        # A follower with a higher term deposes the leader only once it has rejoined.
        seconds = 120 if not is_leader and "partition" in self.fault else 55
        return SCENARIO.format(cluster=cluster, source=source, fault=fault, seconds=seconds)


class Run(NamedTuple):
    """The figures of one run. `version` is that of the real program."""

    leader_changes: int
    outage: float
    version: str = ""


CASES = [
    *(
        Case(product, fault, role)
        for product in ("consul", "nomad")
        for role in REAL_RUNS
        for fault in FAULTS
    ),
    Case("consul-timings", "kill", "leader"),
]


def measure(case: Case, cluster: str, on: str, seed: int) -> Run:
    """Run a case once."""
    scenario = with_real_version(load_text(case.text(cluster), on))
    result = run_scenario(scenario, seed, RunOptions(on=on, has_journal=False))
    assert result.passed, (case, result.checks)
    assert result.leader_changes is not None
    assert result.write_outage_s is not None
    return Run(result.leader_changes, round(result.write_outage_s, 2), scenario.cluster.version)


def measure_real(case: Case, seed: int) -> Run:
    """Run a case once on the real program."""
    cluster = f"program: {case.product}, product: {case.product}"
    if case.product == "consul-timings":
        cluster = "program: nomad, product: nomad, overrides: {raft_multiplier: 5}"
    return measure(case, cluster, "hosts", seed)


def simulate(case: Case, version: str, seeds: Sequence[int] = SEEDS) -> list[Run]:
    """Simulate a case, with the version of the real program or as today's Consul."""
    is_today = case.product == "consul-timings"
    cluster = "product: consul" if is_today else f"product: {case.product}, version: {version}"
    return [measure(case, cluster, "sim", seed) for seed in seeds]


def differences(real: Sequence[Run], simulated: Sequence[Run]) -> Iterator[str]:
    """Yield the figures that differ: whether most runs change the leader, and the median outage."""
    changes = [2 * _changed(runs) > len(runs) for runs in (real, simulated)]
    theirs, ours = (statistics.median(one.outage for one in runs) for runs in (real, simulated))
    if changes[0] != changes[1]:
        yield "leader"
    if abs(ours - theirs) > max(0.3 * theirs, 1.0):
        yield "outage"


def _changed(runs: Sequence[Run]) -> int:
    return sum(one.leader_changes > 0 for one in runs)


def _outage(runs: Sequence[Run]) -> str:
    times = [one.outage for one in runs]
    return f"{statistics.median(times):.1f} ({min(times):.1f} to {max(times):.1f})"


def row(case: Case, real: Sequence[Run]) -> str:
    """Simulate a case, and return its row of the table."""
    simulated = simulate(case, real[0].version)
    product = f"{case.product.title()} {real[0].version}"
    if case.product == "consul-timings":
        product = "Nomad with multiplier 5; simulated Consul"
    changes = "; ".join(f"{_changed(runs)} of {len(runs)}" for runs in (real, simulated))
    differing = ", ".join(differences(real, simulated))
    agrees = f"**no**: {differing}" if differing else "yes"
    cells = product, case.fault, case.role, changes, _outage(real), _outage(simulated), agrees
    return f"| {' | '.join(cells)} |"


def stored_runs() -> dict[Case, list[Run]]:
    """Return the real runs of the latest measurement."""
    found = json.loads(STORED.read_text(encoding="utf-8"))
    return {case: [Run(*one) for one in found[case.key]] for case in CASES}


def main(arguments: Sequence[str] | None = None) -> None:
    """Measure, store the real figures, print the table, and update the page."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.real_faults", description=__doc__)
    parser.add_argument("--only", default="", help="repeat only these real runs, or `none`")
    only = parser.parse_args(arguments).only
    real = stored_runs() if only else {}
    with ProcessPoolExecutor(CLUSTERS_AT_ONCE, max_tasks_per_child=1) as pool:
        runs = {
            case: [pool.submit(measure_real, case, n + 1) for n in range(REAL_RUNS[case.role])]
            for case in CASES
            if only in case.key
        }
        real |= {case: [one.result() for one in its] for case, its in runs.items()}
    lines = [f" {json.dumps(case.key)}: {json.dumps(its)}" for case, its in real.items()]
    STORED.write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="utf-8")
    with ProcessPoolExecutor() as pool:
        write_section("real faults", [*HEAD, *pool.map(row, real, real.values())])


if __name__ == "__main__":
    main()

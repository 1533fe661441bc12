"""Compare the simulator with Grafana's dskit: `python -m reproduce.real_dskit`.

Runs each experiment on `examples/dskit` and in the simulator, and prints a table. The real runs
need `dskit-node` on PATH, take about 20 minutes, mostly idle, and are stored in `real_dskit.json`.
"""

import argparse
import json
import re
import statistics
import tempfile
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

import yaml

from swimnomad.scenario.backends.sim.node_logs import NodeLogs
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_scenario

STORED = Path(__file__).with_suffix(".json")
PROGRAM = Path(__file__).resolve().parent.parent / "examples" / "dskit" / "program.yaml"
CLUSTERS_AT_ONCE = 12
MINORITY = ("node-5", "node-6")
RANDOM_DELAY = ["bash", "-c", 'sleep $((RANDOM % 5)).$((RANDOM % 10)); exec "$@"', "bash"]
"""Spreads the starts over 5 s, the period of both probes and heartbeats, as in a deployment."""

FailedProbes = list[tuple[str, str]]
"""The prober and the target of each failed probe."""
Measure = Callable[[Result, FailedProbes], float]
Figures = dict[str, float]


@dataclass(frozen=True)
class Experiment:
    """A scenario for six nodes, and what to measure in it."""

    title: str
    scenario: str
    measures: Mapping[str, Measure]
    settings: Mapping[str, object] = field(default_factory=dict)
    """Settings that differ from dskit's defaults."""


def _pause(seconds: int) -> Experiment:
    return Experiment(
        f"pause of {seconds} s",
        f"steps: [{{at: 10s, pause: node-3}}, {{at: {10 + seconds}s, resume: node-3}}]\n"
        f"duration: {20 + seconds}s",
        _FLAPS,
    )


def _within_sides(_: Result, probes: FailedProbes) -> int:
    return sum((prober in MINORITY) == (target in MINORITY) for prober, target in probes)


_KILL = "steps: [{at: 10s, kill: node-3, id: crash}]\nexpect: [{detected: , within: 3m, of: crash}]"
_LOSS = "steps: [{at: 10s, loss: {rate: 20%, transport: both}}]\nduration: 130s"
_LATENCY = "steps: [{at: 10s, latency: {delay: 260ms}}]\nduration: 130s"
_PARTITION = f"""
steps:
  - {{at: 10s, partition: {{side: [{", ".join(MINORITY)}]}}, id: cut}}
  - {{at: 130s, heal: cut, id: healed}}
expect: [{{converged: , within: 100s, of: healed}}]
"""
_ROLLOUT = "steps: [{at: 10s, rolling: {wait: converged, steps: [leave: each, restart: each]}}]"
_FLAPS: dict[str, Measure] = {"marked failed": lambda result, _: result.flaps > 0}
_DETECTION: dict[str, Measure] = {
    "until all peers know (s)": lambda result, _: round(result.detection.max_s or 0.0, 1)
}
_PROBES: dict[str, Measure] = {"failed probes": lambda _, probes: len(probes)}
_SPLIT: dict[str, Measure] = {
    "failed probes within a side": _within_sides,
    "healed within 100 s": lambda result, _: result.passed,
}
_MANY_WRITERS = {"max_concurrent_writes": 100}
_MIMIR = {
    "packet_dial_timeout": "500ms",
    "packet_write_timeout": "500ms",
    "max_concurrent_writes": 5,
    "acquire_writer_timeout": "1s",
}

EXPERIMENTS = {
    "kill": Experiment("one node killed", _KILL, _DETECTION),
    "short-pause": _pause(20),
    "long-pause": _pause(60),
    "loss": Experiment("20% loss for 120 s", _LOSS, _PROBES),
    "loss-writers": Experiment("… with 100 writers", _LOSS, _PROBES, _MANY_WRITERS),
    "loss-mimir": Experiment("… with Mimir's settings", _LOSS, _PROBES, _MIMIR),
    "latency": Experiment("520 ms round trips for 120 s", _LATENCY, _PROBES | _FLAPS),
    "latency-mimir": Experiment("… with Mimir's settings", _LATENCY, _PROBES | _FLAPS, _MIMIR),
    "partition": Experiment("partition of 4 and 2 for 120 s", _PARTITION, _SPLIT),
    "partition-writers": Experiment("… with 100 writers", _PARTITION, _SPLIT, _MANY_WRITERS),
    "rollout": Experiment("graceful rolling restart", _ROLLOUT, _FLAPS),
}


def _real_program(experiment: Experiment) -> dict[str, object]:
    """Return the example program with the experiment's settings."""
    command = yaml.safe_load(PROGRAM.read_text(encoding="utf-8"))["command"]
    flags = [f"-memberlist.{k.replace('_', '-')}={v}" for k, v in experiment.settings.items()]
    # Following the log takes a fraction of the CPU time that polling does.
    members = {"log": {"alive": r"member_up=(\S+)", "failed": r"member_down=(\S+)"}}
    return {"command": [*RANDOM_DELAY, *command, *flags, "-log-members"], "members": members}


def measure(experiment: Experiment, on: str, seed: int = 1) -> Figures:
    """Run an experiment once, on `sim` or on `hosts`."""
    cluster: dict[str, object] = {"nodes": 6, "product": "dskit"}
    if on == "hosts":
        cluster["program"] = _real_program(experiment)
    else:
        # Simulated nodes that start together would all send their heartbeats at the same time.
        cluster |= {"overrides": dict(experiment.settings), "start": "converged"}
    document = {"expect": ["agree"], **yaml.safe_load(experiment.scenario), "cluster": cluster}
    scenario = load_text(yaml.safe_dump(document), on)
    lines: list[tuple[str, str]] = []
    with tempfile.TemporaryDirectory() as kept:
        logs = NodeLogs(lambda node, line: lines.append((node, line)))
        result = run_scenario(
            scenario, seed, RunOptions(on=on, keep_in=Path(kept), logs=logs, allow_commands=True)
        )
        for path in Path(kept).rglob("*.log"):
            lines += [(path.stem, line) for line in path.read_text(encoding="utf-8").splitlines()]
    probes = [
        (node, found[1])
        for node, line in lines
        if (found := re.search(r"Suspect (node-\d+)\S* has failed", line))
    ]
    return {name: one(result, probes) for name, one in experiment.measures.items()}


def _measure_real(name: str) -> Figures:
    return measure(EXPERIMENTS[name], "hosts")


def _cell(values: Sequence[float]) -> str:
    if isinstance(values[0], bool):
        return f"{sum(values)} of {len(values)}"
    return f"{statistics.median(values):.3g} ({min(values):.3g} to {max(values):.3g})"


def table_rows(experiment: Experiment, real: Sequence[Figures], seeds: int) -> list[str]:
    """Simulate an experiment, and return a row for each of its measures."""
    simulated = [measure(experiment, "sim", seed) for seed in range(1, seeds + 1)]
    rows, title = [], experiment.title
    for name in experiment.measures:
        theirs, ours = ([run[name] for run in runs] for runs in (real, simulated))
        expected = statistics.median(theirs)
        agrees = "yes" if abs(statistics.median(ours) - expected) <= 0.25 * expected else "**no**"
        agrees = "both zero" if expected == statistics.median(ours) == 0 else agrees
        rows.append(f"| {title} | {name} | {_cell(theirs)} | {_cell(ours)} | {agrees} |")
        title = ""
    return rows


def main(arguments: Sequence[str] | None = None) -> None:
    """Measure, store the real figures, and print the table."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.real_dskit", description=__doc__)
    parser.add_argument("names", nargs="*", help=f"experiments: {', '.join(EXPERIMENTS)}")
    parser.add_argument("--runs", type=int, default=5, help="real runs; 0 uses the stored ones")
    parser.add_argument("--seeds", type=int, default=20, help="simulated runs")
    options = parser.parse_args(arguments)
    names = options.names or list(EXPERIMENTS)
    if unknown := set(names) - set(EXPERIMENTS):
        parser.error(f"unknown experiment {unknown.pop()!r}")
    with ProcessPoolExecutor(CLUSTERS_AT_ONCE, max_tasks_per_child=1) as pool:
        runs = {name: pool.map(_measure_real, [name] * options.runs) for name in names}
        measured = {name: list(figures) for name, figures in runs.items() if options.runs}
    real = json.loads(STORED.read_text(encoding="utf-8")) | measured
    if measured:
        lines = [f" {json.dumps(name)}: {json.dumps(runs)}" for name, runs in real.items()]
        STORED.write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="utf-8")
    print("| Experiment | Figure | dskit | Simulator | Medians within 25% |\n|---|---|---|---|---|")
    for name in names:
        print(*table_rows(EXPERIMENTS[name], real[name], options.seeds), sep="\n", flush=True)


if __name__ == "__main__":
    main()

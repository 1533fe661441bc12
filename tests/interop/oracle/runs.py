"""Runs an experiment on real memberlist or the simulator, with a common result format."""

import json
import os
import subprocess
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec

from swimnomad.protocol.cluster_events import TrafficSampled, ViewChanged
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.run import RunOptions, run_scenario


class Fault(msgspec.Struct, frozen=True):
    kind: str
    """`kill`, `pause` or `partition`."""
    nodes: tuple[int, ...]
    at: float
    length: float = 0.0


class Experiment(msgspec.Struct, frozen=True):
    members: int
    duration: float
    faults: tuple[Fault, ...]
    loss: float = 0.0


class Run(msgspec.Struct):
    messages: int
    """UDP packets and TCP connections."""
    bytes: int
    push_pull_bytes: int
    kinds: dict[str, int]
    """Number of messages of each kind; a packet can carry several."""
    changes: list[tuple[float, int, int, bool]] | None
    """Status changes: time, observer, subject, and whether it failed or recovered."""


def build_oracle(directory):
    """Compile the Go program in this package and return its path."""
    program = Path(directory) / "oracle"
    command = ["go", "test", "-c", "-vet=off", "-o", program]
    built = subprocess.run(command, cwd=Path(__file__).parent, capture_output=True, text=True)
    assert built.returncode == 0, built.stderr
    return program


def run_memberlist(program, experiment, count):
    with TemporaryDirectory() as directory:
        output = Path(directory) / "runs.jsonl"
        command = [program, f"-experiment={msgspec.json.encode(experiment).decode()}"]
        command += [f"-runs={count}", f"-output={output}", "-test.timeout=20m"]
        # Virtual time advances only when all goroutines wait, so more threads only add overhead.
        env = {**os.environ, "GOMAXPROCS": "1"}
        # A higher GOGC is faster, but 1,000 members already need over 1 GB of live heap.
        env["GOGC"] = "100" if experiment.members > 300 else "400"
        done = subprocess.run(command, env=env, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr
        return msgspec.json.Decoder(Run).decode_lines(output.read_bytes())


def run_simulator(experiment, count):
    cluster = {"nodes": experiment.members, "profile": "lan", "compat": "upstream"}
    document = {
        "cluster": {**cluster, "start": "converged"},
        "network": {"loss": experiment.loss},
        "duration": f"{experiment.duration}s",
        "steps": [_step(fault) for fault in sorted(experiment.faults, key=lambda one: one.at)],
    }
    scenario = load_text(json.dumps(document))
    return [_simulate(scenario, seed) for seed in range(1, count + 1)]


def _step(fault):
    names = [f"node-{number}" for number in fault.nodes]
    arguments = {"side" if fault.kind == "partition" else "target": names}
    if fault.length:
        arguments["for"] = f"{fault.length}s"
    return {"at": f"{fault.at}s", fault.kind: arguments}


def _simulate(scenario, seed):
    changes, failed, kinds, sizes = [], set(), Counter(), Counter()

    def observe(event):
        if isinstance(event, TrafficSampled):
            for kind, (count, size) in event.kinds.items():
                kinds[kind] += count
                sizes[kind] += size
        elif isinstance(event, ViewChanged) and event.seen in ("alive", "failed"):
            pair = tuple(
                int(name.removeprefix("node-")) for name in (event.observer, event.subject)
            )
            if (event.seen == "failed") != (pair in failed):
                failed.symmetric_difference_update({pair})
                changes.append((event.time, *pair, pair in failed))

    result = run_scenario(scenario, seed, RunOptions(has_journal=False, watched_by=observe))
    return Run(result.messages, result.bytes, sizes["push-pull"], kinds, changes)

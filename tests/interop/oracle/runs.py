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
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from tests.interop.oracle.details import Recorder

GO_VARIABLES = {
    # Virtual time advances only when all goroutines wait, so more threads only add overhead.
    "GOMAXPROCS": "1",
    # memberlist allocates a compressor for each packet, so by default a third of the time goes
    # to the garbage collector. The limit is for 1,000 members, whose live heap exceeds 1 GB.
    "GOGC": "600",
    "GOMEMLIMIT": "3GiB",
}


class Fault(msgspec.Struct, frozen=True):
    kind: str
    """A scenario step: `kill`, `pause`, `partition`, `leave`, `start`, `restart`, `join`, `tags` or
    `event`. `wipe` is a restart without data and without a join address."""
    nodes: tuple[int, ...]
    at: float
    length: float = 0.0
    count: int = 0
    """Number of user events, which are sent at even intervals during `length`."""
    to: tuple[int, ...] = ()
    """The nodes to join."""


class Updates(msgspec.Struct, frozen=True):
    """The step `broadcast` from the start of a run, and the sizes of the members, in bytes."""

    rate: float
    length: float
    size: int = 300
    metadata: int = 0
    state: int = 0
    retransmit_mult: int = 4


class Experiment(msgspec.Struct, frozen=True):
    members: int
    duration: float
    faults: tuple[Fault, ...]
    loss: float = 0.0
    event_buffer: int = 512
    is_detailed: bool = False
    """Whether to record the deliveries, the queue depths and the wrong entries."""
    updates: Updates | None = None
    """If given, the members run plain memberlist instead of Serf, and there are no faults."""


class Run(msgspec.Struct):
    messages: int
    """UDP packets and TCP connections."""
    bytes: int
    push_pull_bytes: int
    kinds: dict[str, int] | None
    """Number of messages of each kind; a packet can carry several."""
    changes: list[tuple[float, int, int, bool]] | None
    """Status changes: time, observer, subject, and whether it failed or recovered."""
    deliveries: list[tuple[float, int, str, int]] = []
    """Serf's events: time, observer, Serf's name of the kind, and the member or event number."""
    depths: list[tuple[int, int, int]] = []
    """The greatest depth of each of `details.QUEUES` on any node, once per sample interval."""
    returns: list[float] = []
    """The times at which the calls to leave or to change tags returned."""
    wrong_entries: int = 0
    """Entries in all member lists that are missing, or have a wrong status or tags, at the end."""
    delays: dict[int, int] = {}
    """The number of deliveries of updates, by their delay in milliseconds."""
    update_depths: list[int] = []
    """The greatest depth of the queue of updates on any node, once per sample interval."""


def build_oracle(directory):
    """Compile the Go program in this package and return its path."""
    program = Path(directory) / "oracle"
    command = ["go", "test", "-c", "-vet=off", "-o", program]
    built = subprocess.run(command, cwd=Path(__file__).parent, capture_output=True, text=True)
    assert built.returncode == 0, built.stderr
    return program


def run_memberlist(program, experiment, count, wrapper=()):
    """Return `count` runs of the Go program, which the command `wrapper` may start."""
    with TemporaryDirectory() as directory:
        output = Path(directory) / "runs.jsonl"
        command = [*wrapper, program, f"-experiment={msgspec.json.encode(experiment).decode()}"]
        command += [f"-runs={count}", f"-output={output}", "-test.timeout=20m"]
        done = subprocess.run(
            command, env=os.environ | GO_VARIABLES, capture_output=True, text=True
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return msgspec.json.Decoder(Run).decode_lines(output.read_bytes())


def run_simulator(experiment, count):
    scenario = scenario_of(experiment)
    return [simulate(experiment, scenario, seed)[0] for seed in range(1, count + 1)]


def scenario_of(experiment):
    if experiment.updates:
        return load_text(updates_file(experiment))
    cluster = {"nodes": experiment.members, "profile": "lan", "compat": "upstream"}
    # Serf's defaults apply to the Go program, and swimnomad's own agent rejoins after a leave.
    overrides = {"event_buffer": experiment.event_buffer, "rejoin_after_leave": False}
    faults = sorted(experiment.faults, key=lambda one: one.at)
    document = {
        "cluster": {**cluster, "start": "converged", "overrides": overrides},
        "network": {"loss": experiment.loss},
        "duration": f"{experiment.duration}s",
        "steps": [step for fault in faults for step in _steps(fault)],
    }
    return load_text(json.dumps(document))


def updates_file(experiment):
    """Return the scenario file of an experiment with updates."""
    load = experiment.updates
    sizes = {key: f"{size}B" for key in ("metadata", "state") if (size := getattr(load, key))}
    cluster = {"product": "memberlist", "nodes": experiment.members, "start": "converged", **sizes}
    step = {"rate": load.rate, "size": f"{load.size}B", "for": f"{load.length}s"}
    document = {
        "cluster": {**cluster, "overrides": {"retransmit_mult": load.retransmit_mult}},
        "network": {"loss": experiment.loss},
        "duration": f"{experiment.duration}s",
        "steps": [{"broadcast": step}],
    }
    return json.dumps(document)


def _names(numbers):
    return [f"node-{number}" for number in numbers]


def _steps(fault):
    names, at = _names(fault.nodes), f"{fault.at}s"
    if fault.kind == "wipe":
        return [{"at": at, "restart": {"target": names, "data": "empty", "join": False}}]
    if fault.kind == "join":
        return [{"at": at, "join": {"target": names, "to": _names(fault.to)}}]
    if fault.kind == "event":
        return [
            {
                "at": f"{fault.at + fault.length * number / fault.count:.6f}s",
                "event": {"name": "deploy", "payload": str(number), "target": names},
            }
            for number in range(fault.count)
        ]
    if fault.kind == "tags":  # A single step would change one node after another.
        return [
            {"at": at, "tags": {"target": name, "set": {"color": "green"}}, "background": True}
            for name in names
        ]
    arguments = {"side" if fault.kind == "partition" else "target": names}
    if fault.length:
        arguments["for"] = f"{fault.length}s"
    return [{"at": at, fault.kind: arguments}]


def simulate(experiment, scenario, seed):
    """Run the experiment's scenario once. Return the `Run`, and the result that a user gets."""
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

    recorder = Recorder(experiment.duration)
    attach = recorder.attach if experiment.is_detailed else None
    options = RunOptions(has_journal=False, watched_by=observe, observe=attach)
    result = run_scenario(scenario, seed, options)
    assert result.passed, result.headline
    details = recorder.deliveries, recorder.depths, recorder.returns, recorder.wrong_entries
    return Run(result.messages, result.bytes, sizes["push-pull"], kinds, changes, *details), result

"""Synthetic and simulated records for page tests."""

from pathlib import Path

from swimnomad.protocol.cluster_events import (
    ClaimRefuted,
    LeadershipChanged,
    LifeChanged,
    RunEvent,
    StepDone,
    SuspicionResolved,
    TrafficSampled,
    ViewChanged,
)
from swimnomad.protocol.swim.remarks import SuspicionEnded
from swimnomad.scenario.facts.events import CheckDecided, PacketsCaptured, StartedConverged
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import Result, RunEnded
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.report.record import VERSION, Header
from swimnomad.tools.report.recorder import Recorder
from tests.tools.report.results import UNDECIDED

NODES = tuple(f"node-{number}" for number in range(1, 6))
NO_NOTABLE_GAP = """
cluster: {nodes: 3, product: nomad, raft: true, start: ready}
steps:
  - {at: 1s, write: {rate: 2, for: 30s}}
  - {at: 10s, kill: leader}
duration: 32s
"""
CLOSE_CALL_CAUSE = """
cluster: {nodes: 5, product: consul, start: converged}
steps:
  - {at: 1s, duplicate: {rate: 0.01, for: 1s}}
  - {at: 5s, partition: {side: node-5, for: 4s}}
duration: 30s
"""


def write_run(path: Path, text: str, seed: int = 1) -> Result:
    """Simulate a scenario, write its record, and return its result."""
    options = RunOptions(has_journal=False, watched_by=Recorder(path))
    return run_scenario(load_text(text), seed, options)


def write_frozen_leader(path: Path, name: str = "frozen", *, is_whole: bool = True) -> None:
    """Write a run in which leader node-1 pauses from 5 to 8 s and refutes with 700 ms left."""
    recorder = Recorder(path)
    recorder.start(Header(VERSION, scenario=name, backend="sim", seed=7, nodes=len(NODES)))
    for node in NODES:
        recorder(LifeChanged(0, node, "global", "running"))
    recorder(StartedConverged(0, NODES))
    recorder(LeadershipChanged(1, "node-1", 2, "global"))
    recorder(StepDone(5, "freeze", "pause", "freeze node-1 for 3 s", ["node-1"], 8))
    recorder(LifeChanged(5, "node-1", "global", "paused"))
    recorder(PacketsCaptured([(5.5, "node-3", "node-1", "udp", 5.501, ("ping node-1 #17",))]))
    recorder(
        PacketsCaptured([(5.7, "node-3", "node-2", "udp", 5.701, ("indirect-ping node-1 #17",))])
    )
    recorder(PacketsCaptured([(5.701, "node-2", "node-1", "udp", None, ("ping node-1 #4",))]))
    recorder(PacketsCaptured([(5.9, "node-2", "node-3", "udp", 5.901, ("nack #17",))]))
    recorder(PacketsCaptured([(5.95, "node-4", "node-5", "udp", 5.951, ("ping node-5 #9",))]))
    for delay, observer in enumerate(["node-3", "node-2", "node-4", "node-5"]):
        recorder(ViewChanged(6 + delay / 10, observer, "node-1", "suspect", 1, "node-3"))
    recorder(LeadershipChanged(6.2, None, 2, "global"))  # Real agents report the election, too.
    recorder(LeadershipChanged(6.5, "node-5", 3, "global"))
    recorder(LifeChanged(8, "node-1", "global", "running"))
    recorder(ClaimRefuted(8, "node-1", "suspect", "node-3", 2))
    for number, observer in enumerate(NODES[1:]):
        recorder(ViewChanged(8.01, observer, "node-1", "alive", 2))
        ended = SuspicionEnded("node-1", 3, 0.7 + number, "refuted")
        recorder(SuspicionResolved(8.01, observer, ended, True, "pause", "node-1", 5.0, True))
    recorder(TrafficSampled(10, {"ping": (50, 4000), "ack": (48, 900)}))
    if is_whole:
        period = {"region": "global", "start_s": 5.0, "length_s": 1.5, "is_lower_bound": False}
        recorder.stop(10, {"leaderless_periods": [period]})
    recorder.close()


def write_crowd(path: Path, lossy: int = 0) -> None:
    """Write a run of 100 nodes: one is killed, 50 are suspected, the last `lossy` lose packets."""
    nodes = [f"node-{number}" for number in range(1, 101)]
    recorder = Recorder(path)
    recorder.start(Header(VERSION, scenario="crowd", backend="sim", seed=7, nodes=len(nodes)))
    for node in nodes:
        recorder(LifeChanged(0, node, "global", "running"))
    recorder(StartedConverged(0, nodes))
    if lossy:
        recorder(StepDone(1, "loss", "loss", "drop packets", nodes[-lossy:], None))
    recorder(LifeChanged(2, "node-77", "global", "killed"))
    recorder(ViewChanged(4, "node-1", "node-77", "suspect", 1, "node-1"))
    recorder(ViewChanged(9, "node-1", "node-77", "failed", 1, "node-1"))
    for time in range(3, 30, 3):
        for node in nodes[:50]:
            recorder(ViewChanged(time, "node-90", node, "suspect", time, "node-90"))
            recorder(ViewChanged(time + 1, "node-90", node, "alive", time + 1))
    recorder.stop(30)
    recorder.close()


def write_followed(path: Path) -> None:
    """Write a `swimnomad record` file: no steps or result, and s4 is not monitored."""
    recorder = Recorder(path)
    recorder.start(Header(VERSION, scenario="followed", backend="agents"))
    names = ["s1", "s2", "s3", "s4"]
    for node in names:
        recorder(LifeChanged(0, node, "global", "absent" if node == "s4" else "running"))
    recorder(StartedConverged(0, names))
    recorder(ViewChanged(2, "s1", "s2", "suspect", None, "s1"))
    recorder(ClaimRefuted(3, "s2", "suspect", "s1", 2))
    recorder(ViewChanged(3, "s1", "s2", "alive"))
    recorder(ViewChanged(5, "s1", "s3", "suspect", None, "s1"))
    recorder(SuspicionResolved(9, "s1", SuspicionEnded("s3", 0, 0.0, "failed")))
    recorder(ViewChanged(9, "s1", "s3", "failed"))
    recorder(ViewChanged(9.1, "s2", "s3", "failed"))
    for observer in ("s1", "s2"):
        recorder(ViewChanged(11.5, observer, "s3", "alive"))
        recorder(ViewChanged(15, observer, "s4", "failed"))
    recorder.stop(20)
    recorder.close()


def write_unknown(path: Path) -> None:
    """Write the record of a run with one check that passed, and one that is unknown."""
    recorder = Recorder(path)

    def observe(event: RunEvent) -> None:
        if isinstance(event, RunEnded):
            recorder(CheckDecided(event.time, UNDECIDED))
            event = RunEnded(event.time, event.result.with_checks(UNDECIDED))
        recorder(event)

    scenario = load_text("{cluster: {start: converged}, duration: 2s, expect: [flaps: 0]}")
    run_scenario(scenario, 1, RunOptions(has_journal=False, watched_by=observe))

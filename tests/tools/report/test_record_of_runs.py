"""Records of simulated runs: their content, and that recording does not affect the run."""

import subprocess
import sys

import pytest

from swimnomad.features.servers.history import ANSWER_TIME
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import (
    CheckLine,
    CutLine,
    ErrorLine,
    LeadsLine,
    LifeLine,
    MeetsLine,
    MessageLine,
    OperationLine,
    OverLine,
    QueuesLine,
    RefutesLine,
    SeesLine,
    SentLine,
    StepLine,
    SuspicionLine,
)
from swimnomad.tools.report.recorder import Recorder
from tests.scenario.gossip.runs import burst, converged, scenario_text

FROZEN = """
cluster: {nodes: 5, raft: true}
steps:
  - after: leader
    pause: leader
    id: freeze
  - after: 4s
    resume: of freeze
duration: 10s
expect:
  - false-positives: 0
"""
CUT = """
cluster: {nodes: 4, start: converged, encrypt: true}
steps:
  - {at: 1s, partition: {side: node-1, for: 10s}, id: cut}
  - {at: 2s, loss: {rate: 100%, target: node-2}, id: deaf}
  - {at: 12s, heal: deaf}
  - {at: 13s, kill: node-4}
expect:
  - converged:
    within: bound
    of: cut
"""


@pytest.fixture
def run(tmp_path):
    """Return a function that runs a scenario and returns its result and record."""

    def run(text, seed=1):
        path = tmp_path / "scenario.yaml"
        path.write_text(text)
        record = tmp_path / "record.jsonl"
        result = run_scenario(
            load_scenario(path, "sim"), seed, RunOptions(watched_by=Recorder(record))
        )
        return result, read_record(record)

    return run


def of(record, kind):
    return [line for line in record.lines if isinstance(line, kind)]


def test_paused_leader_and_its_close_calls_are_recorded(run):
    result, record = run(FROZEN)
    names = record.names
    first, second = of(record, StepLine)
    (leader,) = first.nodes
    assert (first.id, first.text) == ("freeze", f"pause {names[leader]}")
    assert second.text == f"resume {names[leader]}"
    lives = [(line.time, line.life) for line in of(record, LifeLine) if line.node == leader]
    assert lives == [(0.0, "running"), (first.time, "paused"), (second.time, "running")]
    leads = of(record, LeadsLine)
    assert leads[0].node == leader
    assert leads[-1].node not in (None, leader)
    assert leads[-1].term > leads[0].term
    suspects = [line for line in of(record, SeesLine) if line.seen == "suspect"]
    assert {line.subject for line in suspects} == {leader}
    assert len(suspects) == 4
    (refutation,) = of(record, RefutesLine)
    assert (refutation.node, refutation.claim) == (leader, "suspect")
    ends = of(record, SuspicionLine)
    assert {line.outcome for line in ends} == {"refuted"}
    assert result.close_calls == sum(line.is_close_call for line in ends) == 4
    assert min(line.seconds_left for line in ends) == pytest.approx(
        result.closest_call.left_s, abs=0.001
    )
    assert record.ending.result["close_calls"] == 4
    assert record.ending.result["wall_seconds"] == result.wall_seconds


def test_close_calls_include_only_suspicions_counted_in_the_result(run):
    result, record = run(
        "cluster: {nodes: 5, start: converged, profile: lan}\n"
        "steps: [{at: 1s, kill: node-2}, {after: 4s, restart: node-2}]\n"
        "duration: 10s\nexpect: [{converged: }]"
    )
    ends = of(record, SuspicionLine)
    assert {(line.outcome, line.is_close_call) for line in ends} == {("refuted", False)}
    assert result.close_calls == 0


def test_client_operations_are_recorded_with_outcome_and_latency(run):
    _, record = run(
        "cluster: {nodes: 3, raft: true}\n"
        "steps: [{after: leader, write: {rate: 10, for: 3s, clients: 30}},"
        " {after: 1s, pause: node-2}, {kill: node-3}]\nexpect: [{linearizable: }]"
    )
    operations = of(record, OperationLine)
    _, pause, _ = of(record, StepLine)
    assert len(operations) == 30
    before = [line for line in operations if line.time < pause.time - 0.05]
    assert {(line.action, line.outcome) for line in before} == {("read", "ok"), ("write", "ok")}
    assert all(0 < line.latency < 0.05 for line in before)
    after = [line for line in operations if line.time > pause.time]
    assert {line.outcome for line in after if line.server == 2} == {"failed"}
    unanswered = {(line.outcome, line.latency) for line in after if line.server == 1}
    assert unanswered == {("indeterminate", ANSWER_TIME)}


def test_messages_before_a_suspicion_are_recorded(run):
    _, record = run(FROZEN)
    names = record.names
    suspicion = next(line for line in of(record, SeesLine) if line.seen == "suspect")
    accused, accuser = names[suspicion.subject], suspicion.accuser
    before = [
        (line.source, line.target, line.transport, line.contents[0].partition(" #")[0])
        for line in of(record, MessageLine)
        if suspicion.time - 1.01 < line.time < suspicion.time
    ]
    assert (accuser, suspicion.subject, "udp", f"ping {accused}") in before
    assert (accuser, suspicion.subject, "tcp", f"ping {accused}") in before
    assert f"indirect-ping {accused}" in [text for source, *_, text in before if source == accuser]
    assert "nack" in [text for _, target, _, text in before if target == accuser]
    said = f"suspect {accused} by {names[accuser]} (incarnation {suspicion.incarnation})"
    assert said in [text for line in of(record, MessageLine) for text in line.contents]


def test_partitions_and_lost_encrypted_packets_are_recorded(run):
    result, record = run(CUT)
    assert of(record, MeetsLine)[0] == MeetsLine(0.0, None, (0, 1, 2, 3))
    cut, deaf, _, _ = of(record, StepLine)
    assert (cut.text, cut.until) == ("partition node-1 from the other nodes for 10 s", 11.0)
    assert deaf.text == "drop 100% of UDP packets (not TCP) to and from node-2"
    assert [(line.time, line.id) for line in of(record, OverLine)] == [
        (11.0, "cut"),
        (12.0, "deaf"),
    ]
    cuts = [(line.time, line.is_cut) for line in of(record, CutLine) if line.node == 0]
    assert cuts == [(1.0, True), (11.0, False)]
    lost = [line for line in of(record, MessageLine) if line.arrived is None]
    assert lost
    assert not [text for line in lost for text in line.contents if "undecodable" in text]
    check = of(record, CheckLine)[-1]
    assert (check.name, check.passed) == ("converged", result.passed)


@pytest.mark.parametrize(
    ("step", "expected"),
    [
        ("partition: {side: [node-1, node-2]}", {0, 1}),
        ("partition: {side: [node-3, node-4, node-5]}", {0, 1}),
        ("block: {target: node-3, direction: in}", {2}),
        ("block: {target: node-3, peers: node-4}", set()),
        ("block: {target: node-3, transport: tcp}", set()),
    ],
)
def test_node_is_marked_partitioned_only_if_it_cannot_reach_a_majority(run, step, expected):
    _, record = run(
        f"cluster: {{nodes: 5, start: converged}}\nsteps: [{{at: 1s, {step}}}]\n"
        "duration: 2s\nexpect: [{false-positives: 0}]"
    )
    assert {line.node for line in of(record, CutLine)} == expected


@pytest.mark.parametrize(("change", "until"), [("jump: 5s", 1.0), ("rate: 2", None)])
def test_clock_jump_is_instantaneous_and_clock_drift_persists(run, change, until):
    _, record = run(f"steps: [{{at: 1s, skew: {{target: node-1, {change}}}}}]\nduration: 2s")
    assert [line.until for line in of(record, StepLine)] == [until]


@pytest.mark.parametrize(
    ("network", "nodes"),
    [
        ("{loss: 5%}", [(0, 1, 2, 3)]),
        ("{links: [{between: [node-1, node-3], loss: 5%}]}", [(0, 2)]),
        ("{links: [{from: node-2, to: '*', loss: 5%}]}", [(1,)]),
        ("{links: [{between: [node-1, node-3], latency: 5ms}]}", []),
    ],
)
def test_packet_loss_in_the_network_section_is_recorded_as_a_fault(run, network, nodes):
    _, record = run(f"cluster: {{nodes: 4}}\nnetwork: {network}\nduration: 1s")
    steps = of(record, StepLine)
    assert [line.nodes for line in steps] == nodes
    assert all(line.word == "loss" and "5%" in line.text for line in steps)


def test_recorded_traffic_adds_up_to_the_total(run):
    result, record = run(CUT)
    kinds = [pair for line in of(record, SentLine) for pair in line.kinds.values()]
    assert sum(size for _, size in kinds) == result.bytes


def test_recording_does_not_change_the_run(run, tmp_path):
    watched, _ = run(FROZEN, seed=7)
    alone = run_scenario(load_scenario(tmp_path / "scenario.yaml", "sim"), 7)
    assert watched.journal_sha256 == alone.journal_sha256
    assert watched.close_calls == alone.close_calls


def test_failed_step_is_recorded(run):
    result, record = run("steps: [{resume: node-1}]\nexpect: [{converged: }]")
    assert not result.passed
    failed = [line.measured for line in of(record, CheckLine) if not line.passed]
    assert "it must be paused" in failed[0]
    assert record.ending is not None
    assert of(record, ErrorLine) == []


def test_aborted_run_record_has_no_end_line(tmp_path):
    path = tmp_path / "scenario.yaml"
    path.write_text("duration: 5s\nexpect: [{converged: }]")

    def fail(world):
        if world.now > 2:
            raise AssertionError("a bug")

    record = Recorder(tmp_path / "record.jsonl")
    with pytest.raises(AssertionError):
        run_scenario(
            load_scenario(path, "sim"), options=RunOptions(observe=fail, watched_by=record)
        )
    found = read_record(tmp_path / "record.jsonl")
    assert found.ending is None
    assert found.lines[-1].time > 1


@pytest.mark.slow
def test_run_without_report_does_not_import_the_recorder():
    command = [sys.executable, "-X", "importtime", "-m", "swimnomad", "run", "kill-one"]
    done = subprocess.run(command, capture_output=True, text=True, check=True, timeout=60)
    loaded = {line.rpartition("|")[2].strip() for line in done.stderr.splitlines()}
    assert "swimnomad.scenario.backends.sim.backend" in loaded
    assert not loaded & {"swimnomad.tools.report", "swimnomad.scenario.backends.sim.watch"}


def test_record_has_the_peak_of_each_queue_and_its_end(run):
    result, record = run(scenario_text(converged(4), burst(60), seconds=20))
    depths = [line.depths.get("events", 0) for line in of(record, QueuesLine)]
    assert max(depths) == result.queues.events.peak
    assert depths[-1] == 0 < depths[-2] < max(depths)
    first, *_, last = of(record, QueuesLine)
    assert (first.since, list(first.depths)) == (0, ["events"])
    assert last.since - 1 <= 0.3 + result.queues.events.drained_s <= last.since + 0.01

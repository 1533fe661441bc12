"""`run --packets` and `replay --packets`: the decoded trace of a simulated run."""

import base64
import json
import re
from collections import Counter
from pathlib import Path

import pytest

from tests.cli.cli_support import CommandLine
from tests.released import EIGHTH, FIRST

EVERYTHING = """
cluster: {nodes: 6, %s}
steps:
  - {at: 2s, loss: {rate: 20%%, target: node-1, for: 5s}}
  - {at: 3s, kill: node-3}
  - {at: 5s, partition: {side: node-4, for: 8s}}
  - {at: 15s, restart: {target: node-3, address: new}}
  - {at: 16s, pause: {target: node-5, for: 3s}}
  - {at: 22s, leave: node-6}
duration: 70s
"""


@pytest.fixture
def command(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    return CommandLine(capsys, monkeypatch)


def trace(command, steps, *options, cluster="nodes: 3, start: converged", duration="12s"):
    text = f"{{cluster: {{{cluster}}}, steps: [{steps}], duration: {duration}}}"
    Path("s.yaml").write_text(text)
    outcome = command("run", "s.yaml", "--packet-json", "-", *options)
    assert outcome.status == 0, outcome
    return [json.loads(line) for line in outcome.out.splitlines()]


def problems(lines, start=0, end=10, **wanted):
    return {
        line["problem"]
        for line in lines
        if start < line["time"] < end and all(line[key] == one for key, one in wanted.items())
    }


@pytest.mark.parametrize(
    "cluster",
    [
        "start: converged",
        "encrypt: true, raft: true",
        "product: consul, labels: {blue: node-*}, encrypt: true",
        "product: dskit",
    ],
)
def test_trace_has_every_message_that_the_record_counts_and_its_journal_gives_the_same(
    command, cluster
):
    Path("s.yaml").write_text(EVERYTHING % cluster)
    outcome = command("run", "s.yaml", "--packet-json", "trace.jsonl", "--report", "out")
    assert outcome.status == 0, outcome
    traced = Path("trace.jsonl").read_text()
    lines = [json.loads(line) for line in traced.splitlines()]
    counted = Counter()
    for line in map(json.loads, Path("out/record.jsonl").read_text().splitlines()):
        if isinstance(line, list) and line[1] == "sent":
            counted.update({kind: messages for kind, (messages, _) in line[2].items()})
    assert Counter(line["kind"] for line in lines) == counted
    assert [line["time"] for line in lines] == sorted(line["time"] for line in lines)
    unread = [line for line in lines if line["read_at"] is None and line["time"] < 69]
    assert unread
    assert all(line["problem"].startswith(("lost", "not read: ")) for line in unread)
    assert command("replay", "out/journal", "--packets", "--json").out == traced


def test_text_has_one_line_for_each_message_and_then_the_result(command):
    Path("s.yaml").write_text(
        "{cluster: {nodes: 4, start: converged}, steps: [kill: node-3], duration: 3s}"
    )
    lines, _, summary = command("run", "s.yaml", "--packets").out.partition("\n\n")
    for pattern in (
        r"\d\.\d{3}  node-\d > node-3  udp  ping seq=\d+ +lost: node-3 is killed",
        r"\d\.\d{3}  node-\d > node-\d  udp  indirect-ping node-3 seq=\d+",
        r"\d\.\d{3}  node-\d > node-\d  udp  suspect node-3 incarnation=1 from=node-\d",
    ):
        assert re.search(f"(?m)^{pattern}$", lines)
    assert "Ran 4 nodes" in summary


def test_tracing_does_not_change_the_run(command):
    def journal(*options):
        command("run", "partition-heal", "--journal", "j", *options)
        return Path("j").read_bytes()

    assert journal() == journal("--packets")


@pytest.mark.parametrize(
    ("step", "problem"),
    [
        ("kill: node-2", "lost: node-2 is killed"),
        ("pause: node-2", "not read: node-2 is paused"),
        ("{partition: node-2, id: cut}", "lost: the link is blocked (cut)"),
        ("loss: {target: node-2, rate: 100%, direction: in}", "lost: packet loss (step-1)"),
        ("loss: {target: node-1, rate: 100%, direction: out}", "lost: packet loss (step-1)"),
        ("corrupt: {target: node-2, rate: 100%}", "corrupted by a fault"),
        ("duplicate: {target: node-2, rate: 100%}", None),
        (
            "restart: {target: node-2, label: other, join: false}",
            "discarded: label b'' is not ours",
        ),
    ],
)
def test_line_names_the_fault_that_stopped_its_packet(command, step, problem):
    lines = trace(command, step)
    assert problems(lines, 0.1, sender="node-1", receiver="node-2", transport="udp") == {problem}


def test_one_way_partition_drops_udp_in_one_direction_and_tcp_in_both(command):
    lines = trace(command, "block: {target: node-1, peers: node-2, direction: out}")
    blocked = {"lost: the link is blocked (step-1)"}
    assert problems(lines, sender="node-1", receiver="node-2") == blocked
    assert problems(lines, sender="node-2", receiver="node-1", transport="udp") == {None}
    assert problems(lines, sender="node-2", receiver="node-1", transport="tcp") == blocked


def test_packets_for_a_paused_node_are_read_when_it_resumes(command):
    lines = trace(command, "{at: 1s, pause: {target: node-2, for: 3s}}")
    waiting = [one for one in lines if one["receiver"] == "node-2" and 1 < one["time"] < 4]
    assert {one["read_at"] for one in waiting if one["transport"] == "udp"} == {4}


def test_repeated_packet_is_not_taken_for_an_earlier_one_that_was_lost(command):
    lines = trace(command, "loss: {rate: 50%}, {event: deploy}, {kill: node-3}", duration="30s")
    udp = [line for line in lines if line["transport"] == "udp"]
    assert "lost: packet loss (step-1)" in problems(udp)
    assert max(line["read_at"] - line["time"] for line in udp if line["read_at"]) < 0.01


def test_filters_select_nodes_and_a_period(command):
    everything = trace(command, "kill: node-3")
    some = trace(command, "kill: node-3", "--packet-nodes", "*-3", "--packet-period", "2s..4s")
    assert some
    assert some == [
        line
        for line in everything
        if 2 <= line["time"] <= 4 and "node-3" in (line["sender"], line["receiver"])
    ]


def test_rotated_keys_are_followed_and_never_shown(command):
    outcome = command("run", "keys-rotated-through-loss", "--packets", "--journal", "j")
    assert "user query _serf_install-key" in outcome.out
    assert "undecodable" not in outcome.out
    keys = set(re.findall(r'"key":"(\w+)"', Path("j").read_text()))
    assert len(keys) > 1
    for key in keys:
        assert key not in outcome.out
        assert base64.b64encode(bytes.fromhex(key)).decode() not in outcome.out


def test_text_from_peers_stays_one_quoted_word(command):
    Path("s.yaml").write_text(
        '{cluster: {nodes: 2, start: converged}, steps: [event: "a\\ec\\n b=1"], duration: 1s}'
    )
    out = command("run", "s.yaml", "--packets").out
    assert r'user event "a\u001bc\n b=1" ltime=' in out
    assert "\x1b" not in out


@pytest.mark.parametrize("journal", [FIRST / "journal.jsonl.gz", EIGHTH / "raft-journal.jsonl.gz"])
def test_journals_of_earlier_releases_are_traced(command, journal):
    out = command("replay", str(journal), "--packets", "--node", "node-2").out
    assert "is killed" in out
    assert all("node-2" in line for line in out.splitlines())


def test_unknown_node_and_empty_trace_are_reported(command):
    outcome = command("run", "kill-one", "--packet-nodes", "node-9")
    assert "no traced node matches 'node-9'" in outcome.err
    assert "no gossip messages were traced" in outcome.err


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        (["--packets", "--on", "live"], "monitor --level trace"),
        (["--packets", "--seeds", "1..2"], "a single local run"),
        (["--packets", "--narrate"], "use --packet-json FILE"),
        (["--packet-period", "4s"], "such as 4s..10s"),
        (["--packet-period", "4s..1s"], "ends after it starts"),
    ],
)
def test_impossible_trace_is_refused(command, options, problem):
    outcome = command("run", "kill-one", *options)
    assert outcome.status == 2
    assert problem in outcome.err


@pytest.mark.parametrize("damage", ['"data":"zz', '"to":7,"x":"', '"data":null,"y":"'])
def test_damaged_journal_is_refused_with_its_line(command, damage):
    command("run", "kill-one", "--journal", "j")
    lines = Path("j").read_text().splitlines(keepends=True)
    number = next(index for index, line in enumerate(lines) if "SendDatagram" in line)
    lines[number] = lines[number].replace('"data":"', damage)
    Path("j").write_text("".join(lines))
    outcome = command("replay", "j", "--packets")
    assert (outcome.status, f"j: line {number + 1}: " in outcome.err) == (2, True)


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="needs /dev/full")
def test_replay_names_a_trace_file_that_cannot_be_written(command):
    assert command("run", "kill-one", "--journal", "run.journal").status == 0
    outcome = command("replay", "run.journal", "--packet-json", "/dev/full")
    assert outcome.status == 1
    assert outcome.err == "swimnomad: /dev/full cannot be written: no space left on device\n"


@pytest.mark.parametrize(
    ("step", "problem"),
    [
        ("kill: node-2", "lost: node-2 is killed"),
        ("{partition: node-2, id: cut}", "lost: the link is blocked (cut)"),
        # The handshake needs the other direction too.
        (
            "block: {target: node-2, peers: node-1, direction: out}",
            "lost: the link is blocked (step-1)",
        ),
        ("loss: {target: node-2, rate: 80%}", "lost: the sender could not connect"),
    ],
)
def test_packets_of_dskit_travel_over_tcp_and_name_their_fault(command, step, problem):
    cluster = "nodes: 3, start: converged, product: dskit"
    lines = trace(command, step, "--report", "out", cluster=cluster, duration="60s")
    assert {line["transport"] for line in lines} == {"tcp"}
    record = map(json.loads, Path("out/record.jsonl").read_text().splitlines())
    assert {line[4] for line in record if isinstance(line, list) and line[1] == "message"} == {
        "tcp"
    }
    found = problems(lines, 0.1, 30, sender="node-1", receiver="node-2", kind="ping")
    assert found - {None, "lost: the sender had no idle TCP writer"} == {problem}

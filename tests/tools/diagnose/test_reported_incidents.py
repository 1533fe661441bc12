"""Reports and real incidents, diagnosed from logs, configuration and status output together."""

import cProfile
import pstats
import tarfile
from pathlib import Path

import pytest

from bench.diagnose import week_of_pauses
from reproduce.diagnosis import scoring
from reproduce.diagnosis.varied import VIEWS, logs_of, varied
from swimnomad.cli.simulate.diagnose_output import echo_diagnosis
from swimnomad.tools.diagnose.descriptions import origin, without_findings
from swimnomad.tools.diagnose.diagnosis import diagnose
from swimnomad.tools.diagnose.page import diagnosis_page

REPORTS = Path(__file__).with_name("reports")
INCIDENTS = Path(__file__).with_name("incidents") / "configured"
BAD, WRONG = "bad-advertise-address", "misconfiguration"
EXPECTED = {
    "alertmanager-udp-unpublished": ([WRONG, BAD], "9094, for TCP but not for UDP"),
    "alertmanager-udp-unpublished/docker-compose.yml": ([WRONG, BAD], "docker-compose.yml:4"),
    "dskit-bridge-advertise": ([BAD], "FinalAdvertiseAddr"),
    "empty-ring-wal-replay": ([], "none has registered yet"),
    "fails-after-rejoin": ([], "Add that member's own log"),
    "ipv6-link-local": ([BAD], "from 1 node (logs-distributor-0-0a1b2c3d),"),
    "leader-disk-hung": (["stalled-leader"], "disk hangs"),
    "ring-too-few-replicas": ([WRONG], "backend.replicas = 1, too few"),
    "ring-too-few-replicas/input.log": ([], "replication factor needs, or some have an expired"),
    "two-of-three-no-leader": (["no-quorum"], "Cause: not established"),
    "wan-mesh-gateway-reset": ([], "went to 192.0.2.40:443"),
    "weaviate-founder-no-join": ([WRONG], "Unconfirmed: vec1 has no join address"),
    "mimir-fast-join": (["join-failed"], "10.0.0.2:7946 did not answer"),
    "weaviate-raft-join": (["join-failed"], "Logs of Weaviate"),
    "partition-duration": (["partition", "crash"], "split for about 34 s"),
    "two-servers-killed": (["crash", "crash"], "crash (node-3.global)"),
    "consul-cpu-starved": (["pause"], "pause (server-2)"),
    "consul-disk-full": (["resource-exhausted"], "resource-exhausted (server-2)"),
    "consul-flapping-link": (["partition"], "15 times for about 7 s each"),
    "consul-key-rotation-half": (["wrong-key"], "wrong-key (client-2)"),
    "consul-nat-tcp-only": ([], "client-2 binds 172.17.0.2 but advertises 10.77.0.15"),
    "consul-two-bootstrap": ([WRONG], "Raft lists 2 leaders"),
    "loki-label-half": ([WRONG], "finish the rollout"),
    # The first election is won after 77 s. From then on, only server-3 lacks a leader.
    "nomad-advertise-serf-wrong": ([BAD], "77 s (1 election). server-3.global had no contact"),
    "nomad-disk-frozen": ([], "No cause was identified"),
}


@pytest.mark.parametrize("name", EXPECTED)
def test_input_gives_the_expected_causes_and_no_all_clear(name, capsys):
    causes, phrase = EXPECTED[name]
    diagnosis = diagnose(
        REPORTS / name if (REPORTS / name).exists() else INCIDENTS / f"{name}.tar.gz"
    )
    echo_diagnosis(diagnosis, suggests_scenario=True)
    output = " ".join(capsys.readouterr().out.split())
    assert [one.cause for one in diagnosis.findings] == causes
    assert phrase in output
    assert "No evidence" not in output
    assert all(cause in diagnosis_page(diagnosis) for cause in causes)


@pytest.mark.parametrize(
    ("name", "part"),
    [
        *(("consul-two-bootstrap", part) for part in ("logs", "config", "status")),
        *(("loki-label-half", part) for part in ("logs", "config")),
        ("consul-disk-full", "logs"),
        ("nomad-advertise-serf-wrong", "logs"),
    ],
)
def test_one_kind_of_evidence_is_enough(name, part):
    with tarfile.open(INCIDENTS / f"{name}.tar.gz") as archive:
        files = [one for one in archive if one.isfile() and one.name.startswith(part)]
        texts = {one.name: archive.extractfile(one).read().decode() for one in files}
    assert [one.cause for one in diagnose(texts).findings] == EXPECTED[name][0]


@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize("name", ["early-latency", "corruption"])
def test_latency_and_corruption_are_blamed_on_the_faulty_link(name, seed):
    findings = diagnose(logs_of((REPORTS / name / "scenario.yaml").read_text(), seed)).findings
    assert [(one.cause, one.nodes) for one in findings] == [("packet-loss", ("node-2.global",))]


def test_failure_after_a_rejoin_is_not_harmless():
    assert [one.is_harmless for one in diagnose(REPORTS / "fails-after-rejoin").unexplained] == [
        False,
        False,
    ]


def test_failed_fast_join_is_harmless_if_the_process_continues():
    *lines, _ = (REPORTS / "mimir-fast-join" / "mimir-ingester-0.log").read_text().splitlines()
    diagnosis = diagnose({"a.log": "\n".join(lines)})
    assert not diagnosis.findings
    assert {one.is_harmless for one in diagnosis.unexplained} == {True}


@pytest.mark.parametrize(
    ("message", "causes"),
    [
        ("memberlist: Error accepting TCP connection: too many open files", ["resource-exhausted"]),
        ("an unknown message: no space left on device", ["resource-exhausted"]),
        ("http: Request error: rpc error making call: no space left on device", []),
    ],
)
def test_error_outranks_its_message_unless_another_node_returned_it(message, causes):
    assert [one.cause for one in diagnose({"a.log": f"[ERR] {message}"}).findings] == causes


def test_reset_by_the_peer_itself_is_not_blamed_on_a_gateway():
    line = (REPORTS / "wan-mesh-gateway-reset" / "input.log").read_text().splitlines()[3]
    (group,) = diagnose({"a.log": line.replace("192.0.2.40", "10.8.1.10")}).unexplained
    assert "gateway" not in group.meaning


@pytest.mark.parametrize(("last", "causes"), [("00:02", []), ("05:00", ["foreign-cluster"])])
def test_one_probe_without_a_label_is_not_a_foreign_cluster(last, causes):
    line = '[ERR] memberlist: discarding stream with unacceptable label "": from=10.0.0.9:4000'
    text = "\n".join(f"2024-03-01T10:{time}Z {line}" for time in ("00:00", last))
    assert [one.cause for one in diagnose({"a.log": text}).findings] == causes


@pytest.mark.slow
def test_work_grows_linearly_with_the_number_of_pauses():
    def calls(pauses):
        profile = cProfile.Profile()
        profile.runcall(diagnose, week_of_pauses(pauses))
        return pstats.Stats(profile).total_calls

    calls(1)
    assert calls(400) < 4.2 * calls(100)


@pytest.mark.long
def test_confidence_levels_meet_their_targets():
    incidents = [varied(seed) for seed in range(400)]
    for view in VIEWS:
        results = [scoring.diagnose(part) for parts in incidents for part in parts[view]]
        table, is_met = scoring.calibration(results)
        assert is_met, f"{view}:\n{table}"


ELECTION = "[WARN] raft: Election timeout reached, restarting election"
VOTE = "[ERR] raft: Failed to make RequestVote RPC to 10.0.0.9:8300: i/o timeout"
HAS_LEADER = "[WARN] raft: rejecting vote request since we have a leader"


@pytest.mark.parametrize(
    ("logs", "causes"),
    [
        ({"a": [ELECTION], "b": [ELECTION], "c": [HAS_LEADER]}, []),
        ({"a": [VOTE, ELECTION] * 3}, ["no-quorum"]),
        ({"a": ["[WARN] memberlist: Refuting a suspect message (from: b)"]}, []),
    ],
    ids=["a leader exists", "an old voter", "one refutation"],
)
def test_short_excerpt_gives_no_false_outage_or_firewall_advice(logs, causes):
    texts = {
        name: "\n".join(f"2024-03-01T10:00:0{at}Z {line}" for at, line in enumerate(lines))
        for name, lines in logs.items()
    }
    assert [one.cause for one in diagnose(texts).findings] == causes


def test_lost_follower_at_debug_level_prevents_an_all_clear():
    text = "[DEBUG] raft: Failed to contact 10.0.0.9:4647 in 2h\n" * 2
    assert [one.is_harmless for one in diagnose({"a.log": text}).unexplained] == [False]


@pytest.mark.parametrize(("peer", "causes"), [("01ABC", []), ("", ["join-failed"])])
def test_reconnect_to_a_former_alertmanager_peer_is_not_a_failed_join(peer, causes):
    prefix = "ts=2024-03-01T10:00:00Z caller=cluster.go:1 level=debug component=cluster"
    text = (
        f'{prefix} memberlist="[DEBUG] memberlist: Failed to join 10.0.0.9: i/o timeout"\n'
        f"{prefix} msg=reconnect result=failure peer={peer} addr=10.0.0.9:9094"
    )
    diagnosis = diagnose({"a.log": text})
    assert [one.cause for one in diagnosis.findings] == causes
    assert causes or without_findings(diagnosis).startswith("No cause")


@pytest.mark.parametrize(("last", "phrase"), [("00:05", "too short"), ("05:00", "No evidence")])
def test_all_clear_needs_more_than_a_few_seconds_of_logs(last, phrase):
    line = "[INFO] serf: EventMemberUpdate: b"
    text = "\n".join(f"2024-03-01T10:{time}Z {line}" for time in ("00:00", last))
    assert phrase in without_findings(diagnose({"a.log": text}))


def test_group_of_lines_names_every_peer_that_it_is_about():
    text = "\n".join(f"[WARN] raft: Failed to contact 10.0.0.{n}:4647 in 0.5s" for n in (1, 2, 3))
    (group,) = diagnose({"a.log": text}).unexplained
    assert origin(group) == "3 lines from a about 10.0.0.1, 10.0.0.2 and 10.0.0.3"
    assert "check the leader" in group.check


@pytest.mark.parametrize(
    ("line", "node"),
    [
        ("[WARN] nomad: error getting server health: server=s2.global error=EOF", "10.0.0.2"),
        ("[ERROR] nomad.raft: failed to heartbeat to: peer=10.0.0.3:4647 error=EOF", "a"),
    ],
)
def test_name_and_address_of_a_server_do_not_count_as_two_peers(line, node):
    text = "[ERROR] nomad.raft: failed to heartbeat to: peer=10.0.0.2:4647 error=EOF\n" * 3 + line
    assert [one.nodes for one in diagnose({"a.log": text}).findings] == [(node,)]


@pytest.mark.parametrize(
    ("line", "is_timed"),
    [(f'"s1","2024/03/01 10:00:00 {ELECTION}"', True), (f"{ELECTION} 2024/03/01 10:00:00", False)],
)
def test_raft_line_in_an_unknown_format_is_dated_only_by_its_prefix(line, is_timed):
    assert diagnose({"a.log": line}).clusters[0].logs.timed == is_timed


@pytest.mark.parametrize("won_at", [0, 2])
def test_lines_within_one_second_keep_their_order(won_at):
    lines = ["[ERR] agent: coordinate update error: No cluster leader", ELECTION]
    lines.insert(won_at, "[INFO] consul: cluster leadership acquired")
    findings = diagnose(
        {"a.log": "\n".join(f"2024/03/01 10:00:00 {one}" for one in lines)}
    ).findings
    assert any(one.impact.ongoing for one in findings) == (won_at == 0)


@pytest.mark.parametrize(
    "message",
    [
        "member '{}' failed, marking health critical",
        "member failed, marking health critical: member={}",
    ],
)
def test_failures_of_several_members_are_not_shown_as_one(message):
    text = "\n".join(f"[INFO] consul: {message.format(name)}" for name in "bc")
    assert [one.peers for one in diagnose({"a.log": text}).unexplained] == [("b", "c")]

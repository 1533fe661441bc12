"""`diagnose`, `cluster status` and `record` on HTTP addresses."""

import json
import os
import shlex
from pathlib import Path

import pytest

from swimnomad.clusters.places import addresses
from swimnomad.clusters.state import reader
from swimnomad.tools.diagnose.state import assessment
from swimnomad.tools.report.reader import read_record
from tests.cli.cli_support import CommandLine
from tests.clusters.fake_apis import SERVERS, consul_cluster, member, send, serving

pytestmark = pytest.mark.live
N1, N2, N3 = SERVERS.values()
HOSTILE = "-x'; <script>\x1b]0;x\x07\u202e"


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    for name in [name for name in os.environ if name.startswith("CONSUL_")]:
        monkeypatch.delenv(name)
    for module in (reader, addresses):
        monkeypatch.setattr(module, "INTERVAL", 0.001)
    monkeypatch.setattr(assessment, "WATCH_TIME", 0.001)
    return CommandLine(capsys, monkeypatch)


def words(outcome):
    return " ".join(outcome.out.split())


def raft_of(replies, host):
    return replies[host]["/v1/agent/self"]["Stats"]["raft"]


def test_healthy_answer_gives_the_failure_tolerance(swimnomad):
    with serving(consul_cluster()) as apis:
        outcome = swimnomad("diagnose", apis.url("n2"))
        attached = swimnomad("diagnose", "--attach", apis.url("n2"), "--json", "-").json()
    assert words(outcome).startswith(
        "Healthy. Consul in dc1 has 3 voters, and n1 is the leader. It tolerates 1 more server"
        " failure. Checked: all servers follow one stable leader;"
    )
    assert "do not show it: whether the followers can connect to each other" in words(outcome)
    assert "Took 2 readings of n2, n1 and n3" in words(outcome)
    assert {result["status"] for result in attached["state"]["invariants"]} == {"passed"}
    assert (attached["findings"], attached["state"]["healthy"]) == ([], True)
    assert attached["state"]["clusters"] == [
        {"name": "dc1", "leader": "n1", "voters": ["n1", "n2", "n3"], "failure_tolerance": 1}
    ]


def test_unread_server_prevents_an_all_clear_whatever_autopilot_says(swimnomad):
    replies = consul_cluster()
    del replies[N3]
    with serving(replies) as apis:
        text = words(swimnomad("diagnose", apis.url("n1")))
    assert text.startswith("Unknown. No lasting fault was found, but not everything could be")
    assert "could not be verified" in text
    assert f"Could not read n3: cannot connect (port {apis.port})." in text
    assert "`client_addr`" in text


def test_missing_permission_is_named(swimnomad):
    replies = consul_cluster()
    replies[N1]["/v1/operator/autopilot/health"] = lambda to: send(to, 403)
    with serving(replies) as apis:
        text = words(swimnomad("diagnose", apis.url("n1")))
    assert text.startswith("Unknown.")
    assert "Missing: Autopilot's health." in text
    assert "on n1: CONSUL_HTTP_TOKEN is not set. This needs operator:read." in text


def test_address_comes_from_the_environment_if_nothing_is_piped(swimnomad):
    with serving(consul_cluster()) as apis, open(os.devnull) as null:
        swimnomad.environment.setattr("sys.stdin", null)
        swimnomad.environment.setenv("CONSUL_HTTP_ADDR", apis.url("n1").removeprefix("http://"))
        assert swimnomad("diagnose").out.startswith("Healthy.")
        swimnomad.environment.setenv("NOMAD_ADDR", "http://127.63.0.9:1")
        swimnomad("diagnose").assert_usage_error("CONSUL_HTTP_ADDR and NOMAD_ADDR are both set")


def test_unreachable_address_exits_with_1(swimnomad):
    with serving({N1: {}}) as apis:
        url = apis.url("n2")
        for flags in ((), ("--product", "consul")):
            outcome = swimnomad("diagnose", url, *flags)
            assert outcome.status == 1
            outcome.assert_one_line(f"cannot read {url}: cannot connect")


def test_report_has_no_secrets_and_gives_the_same_diagnosis_again(swimnomad):
    swimnomad.environment.setenv("CONSUL_HTTP_TOKEN", "s3cr3t-token")
    replies = consul_cluster(member("c1", "127.63.0.9", status=4))
    config = replies[N1]["/v1/agent/self"]["DebugConfig"]
    config |= {"EncryptKey": "s3cr3t", "RetryJoinLAN": ["provider=aws secret_access_key=s3cr3t"]}
    with serving(replies) as apis:
        assert swimnomad("diagnose", apis.url("n1"), "--report", "out").status == 0
    assert not [file for file in Path("out").iterdir() if "s3cr3t" in file.read_text("utf-8")]
    assert "Who sees what" in Path("out/report.html").read_text("utf-8")
    first = json.loads(Path("out/diagnosis.json").read_text())
    assert [finding["cause"] for finding in first["findings"]] == ["failed-members"]
    assert swimnomad("diagnose", "out", "--json", "-").json() == first
    assert swimnomad("diagnose", "out", "--report", "out").status == 0
    Path("ticket.txt").write_text(Path("out/cluster-state.json").read_text("utf-8"), "utf-16")
    assert swimnomad("diagnose", "ticket.txt", "--json", "-").json() == first


def test_names_stay_text_in_commands_the_terminal_and_the_page(swimnomad):
    with serving(consul_cluster(member(HOSTILE, "127.63.0.9", status=4))) as apis:
        outcome = swimnomad("diagnose", apis.url("n1"), "--report", "out")
    assert not {"\x1b", "\x07", "\u202e"} & set(outcome.out)
    assert "<script" not in Path("out/report.html").read_text("utf-8")
    (finding,) = json.loads(Path("out/diagnosis.json").read_text())["findings"]
    (step,) = finding["repairs"][1]["steps"]
    assert shlex.split(step["command"])[-2:] == ["--", HOSTILE]


def test_status_lists_the_nodes_at_an_address(swimnomad):
    with serving(consul_cluster()) as apis:
        status = swimnomad("cluster", "status", "--attach", apis.url("n1"), "--json").json()
        text = words(swimnomad("cluster", "status", "--attach", apis.url("n1")))
    assert [(node["name"], node["alive_seen"]) for node in status["nodes"]] == [
        (name, 3) for name in SERVERS
    ]
    assert status["leaders"] == ["n1"]
    assert f"n2 server running {apis.url('n2')} {N2}:8301 3" in text


def test_record_follows_the_nodes_at_an_address(swimnomad):
    with serving(consul_cluster(member("c1", "127.63.0.9"))) as apis:
        outcome = swimnomad("record", "--attach", apis.url("n1"), "--for", "200ms", "-o", "r")
    assert "cannot follow c1: cannot connect" in outcome.err
    assert list(read_record(Path("r")).names.values()) == ["n1", "c1", "n2", "n3"]
    assert "killed" not in Path("r").read_text()


@pytest.mark.parametrize("command", [("cluster", "kill", "n1"), ("run", "drill"), ("probe",)])
def test_addresses_are_read_only(swimnomad, command):
    with serving(consul_cluster()) as apis:
        outcome = swimnomad(*command, "--attach", apis.url("n1"))
    assert outcome.status == 1
    assert "is read-only" in outcome.err


def gate(swimnomad, apis, node, *flags):
    return swimnomad(
        "cluster", "status", "--attach", apis.url("n1"), "--safe-to-stop", node, *flags
    )


@pytest.mark.parametrize("node", ["n2", N3, "c1"])
def test_follower_or_client_of_a_healthy_cluster_is_safe_to_stop(swimnomad, node):
    with serving(consul_cluster(member("c1", "127.63.0.9"))) as apis:
        outcome = gate(swimnomad, apis, node)
    assert outcome.status == 0
    assert outcome.out.startswith(f"It is safe to stop {node}: ")
    assert "would remain, and 2 of 3 are needed" in words(outcome)


@pytest.mark.parametrize(
    ("change", "verdict", "why"),
    [
        (None, "unknown", "does not respond"),
        ({"term": "3"}, "unsafe", "does not follow the leader"),
        ({"last_contact": "4s"}, "unsafe", "has not heard from the leader for 4 s"),
        ({"last_log_term": "0", "last_log_index": "0"}, "unsafe", "has not caught up"),
        ({"last_log_index": "9"}, "unsafe", "has not caught up"),
    ],
)
def test_stop_is_refused_while_another_voter_is_not_healthy(swimnomad, change, verdict, why):
    replies = consul_cluster()
    if change is None:
        del replies[N3]
    else:
        raft_of(replies, N3).update(change)
    with serving(replies) as apis:
        outcome, as_json = gate(swimnomad, apis, "n2"), gate(swimnomad, apis, "n2", "--json")
        assert gate(swimnomad, apis, "n3").status == 0
    assert (outcome.status, as_json.status, as_json.json()["safe"]) == (1, 1, False)
    assert f"n3 {why}" in words(outcome)
    assert as_json.json()["verdict"] == verdict
    assert ("To decide: Pass the address of each voter" in words(outcome)) == (verdict == "unknown")


def test_gate_waits_for_a_voter_to_catch_up(swimnomad):
    replies, asked = consul_cluster(), []
    agent = replies[N3]["/v1/agent/self"]

    def catch_up(handler):
        asked.append(handler)
        agent["Stats"]["raft"]["last_log_term"] = "2" if len(asked) > 4 else "1"
        send(handler, 200, json.dumps(agent).encode())

    replies[N3]["/v1/agent/self"] = catch_up
    with serving(replies) as apis:
        assert gate(swimnomad, apis, "n2", "--wait", "5m").status == 0
    assert len(asked) == 6


def test_gate_rejects_an_unknown_node_and_a_product_without_raft(swimnomad):
    with serving(consul_cluster()) as apis:
        gate(swimnomad, apis, "n4").assert_usage_error("unknown node 'n4'", "n1, n2, n3")
    with serving({N1: {"/memberlist": {"SortedMembers": []}}}) as apis:
        gate(swimnomad, apis, "n1").assert_usage_error("Loki has none")

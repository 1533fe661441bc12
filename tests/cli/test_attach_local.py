"""Scenarios and faults on the cluster of `cluster up`."""

import json
import os
import re
import signal
import subprocess
import sys
from contextlib import contextmanager

import httpx
import pytest

from swimnomad.scenario.run import run_file
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import CutLine, NodeLine, StepLine
from tests.containers.containers_support import wait_for

pytestmark = [pytest.mark.live, pytest.mark.real_clock, pytest.mark.long]
NAMED_DRILL = """\
cluster: {nodes: [s1, s2, s3, s4, s5], raft: true}
steps:
  - {after: leader, kill: leader, id: crash}
  - {after: 10s, restart: of crash}
  - {after: converged, partition: {side: [s4, s5], for: 12s}}
expect:
  - {leader: , within: 10s, of: crash}
  - {converged: , within: 60s}
"""


def start(*words):
    command = [sys.executable, "-m", "swimnomad", *map(str, words)]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def run(*words, status=0):
    with start(*words) as process:
        output = process.communicate(timeout=600)[0]
    assert process.returncode == status, output
    return " ".join(output.split())


def cluster_status():
    return json.loads(run("cluster", "status", "--json"))


@pytest.fixture
def cluster_at(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    for name in [name for name in os.environ if name.startswith("NOMAD_")]:
        monkeypatch.delenv(name)

    @contextmanager
    def up(base, *words):
        run("cluster", "up", "--base", base, "--detach", *words)
        try:
            yield f"http://{base}:4646"
        finally:
            run("cluster", "down")

    return up


def test_gc_pause_passes(cluster_at):
    with cluster_at("127.62.1.1", "-n", "3"):
        output = run("run", "gc-pause", "--attach", "local")
        assert re.search(r"paused s3 for .{1,12} s \(5 times\)", output)


def test_scenarios_act_on_the_running_agents_and_undo_their_faults(cluster_at, tmp_path):
    with cluster_at("127.62.2.1") as url:
        for name in ("leader-killed", "kill-one", "drill"):
            output = run("run", name, "--attach", "local")
            assert output.startswith("Attached to the local cluster at 127.62.2.1: 5 nodes")
        assert httpx.get(f"{url}/v1/acl/tokens", trust_env=False).json() == []
        assert "the local cluster at 127.62.2.1" in run("run", "drill", "--like", "local")
        before = cluster_status()
        (tmp_path / "drill.yaml").write_text(NAMED_DRILL)
        result = run_file(tmp_path / "drill.yaml", attach="local")
        assert (result.passed, result.backend) == (True, "attach")
        after = cluster_status()
        pairs = zip(before["nodes"], after["nodes"], strict=True)
        assert [old["name"] for old, new in pairs if old["pid"] != new["pid"]] == before["leaders"]
        assert [node["alive_seen"] for node in after["nodes"]] == [5] * 5
        assert after["faults"] == []


@pytest.mark.parametrize(("on", "base"), [("live", "127.62.41.1"), ("sim", "127.62.42.1")])
def test_status_with_datacenter_shows_only_that_region(cluster_at, tmp_path, on, base):
    path = tmp_path / "regions.yaml"
    path.write_text("cluster: {regions: {eu: 2, us: 1}, raft: true}\n")
    with cluster_at(base, path, "--on", on):
        wait_for("both leaders", lambda: len(cluster_status()["leaders"]) == 2)
        assert cluster_status()["datacenters"] == {"eu": ["eu-1", "eu-2"], "us": ["us-1"]}

        status_of = ("cluster", "status", "--attach", "local", "--datacenter")
        selected = json.loads(run(*status_of, "us", "--json"))
        assert [node["name"] for node in selected["nodes"]] == selected["leaders"] == ["us-1"]
        text = run(*status_of, "us")
        assert "Leader: us-1" in text
        assert "eu-1" not in text
        refusal = run(*status_of, "asia", status=2)
        assert "no member is running in 'asia'; running: eu, us" in refusal


def test_step_waits_for_the_election_of_its_leader(cluster_at, tmp_path):
    steps = "steps: [{after: leader, kill: leader}, {kill: leader}]\n"
    (tmp_path / "twice.yaml").write_text(f"cluster: {{nodes: 5, raft: true}}\n{steps}")
    with cluster_at("127.62.19.1"):
        assert run_file(tmp_path / "twice.yaml", attach="local").passed


def test_partition_is_listed_recorded_and_healed(cluster_at, tmp_path):
    path = tmp_path / "record.jsonl"

    def seen():
        return [node["alive_seen"] for node in cluster_status()["nodes"][:5]]

    with cluster_at("127.62.3.1", "--clients", "1") as url:
        with start("record", "--address", url, "-o", path) as record:
            try:
                wait_for("the record", lambda: path.exists() and path.read_text().count("\n") > 5)
                run("cluster", "partition", "s4", "s5")
                assert cluster_status()["faults"] == ["partition s4 and s5 from the other nodes"]
                wait_for("both sides give up", lambda: seen() == [3, 3, 3, 2, 2])
                assert f"Faults on {url}" in run("faults", "--address", url)
                assert "Undone: partition s4 and s5" in run("cluster", "heal")
                assert f"No faults on {url}" in run("faults", "--address", url)
            finally:
                record.send_signal(signal.SIGINT)
                record.communicate(timeout=60)
        lines = read_record(path).lines
        names = [line.name for line in lines if isinstance(line, NodeLine)]
        assert names == [f"s{number}.global" for number in range(1, 6)]
        steps = [(line.word, line.nodes) for line in lines if isinstance(line, StepLine)]
        assert steps == [("partition", (3, 4))]
        assert {line.node for line in lines if isinstance(line, CutLine)} == {3, 4}

        wait_for("a leader", lambda: bool(cluster_status()["leaders"]))
        killed = run("cluster", "kill", "leader").split()[1]
        run("faults", "set", "slow", "--delay", "1ms", "--address", "http://127.62.3.5:4646")
        faults = cluster_status()["faults"]
        assert faults == [f"kill {killed}", "fault slow of s5: delay 1ms, on links to all hosts"]
        run("cluster", "heal")
        assert cluster_status()["faults"] == []
        assert {node["state"] for node in cluster_status()["nodes"]} == {"running"}


def test_leader_is_safe_to_stop_only_while_its_followers_reach_each_other(cluster_at):
    hosts = {f"s{number}": f"127.62.23.{number}" for number in (1, 2, 3)}
    urls = {name: f"http://{host}:4646" for name, host in hosts.items()}

    def gate(name, *flags, status=0):
        words = ("--attach", ",".join(urls.values()), "--safe-to-stop", name, *flags)
        return run("cluster", "status", *words, status=status)

    with cluster_at(hosts["s1"], "-n", "3", "--raft-protocol", "3"):
        for name in hosts:
            assert gate(name, "--wait", "2m").startswith(f"It is safe to stop {name}")
        (leader,) = cluster_status()["leaders"]
        first, second = (name for name in hosts if name != leader)
        assert f"{first} and {second} reach each other's RPC port" in gate(leader)
        run("faults", "set", "cut", "--block", "--to", hosts[second], "--address", urls[first])
        refusal = gate(leader, status=1)
        assert refusal.startswith(f"It is not safe to stop {leader}")
        assert f"{first} gets no RPC reply from {second}" in refusal
        assert gate(first, "--wait", "2m").startswith("It is safe")


def test_compare_predicts_the_attached_cluster(cluster_at, tmp_path):
    path = tmp_path / "idle.yaml"
    path.write_text("duration: 1s\nexpect: [converged]")
    with cluster_at("127.62.4.1", "-n", "3"):
        words = ["--on", "sim", "--attach", "local", "--sim-runs", "3", "--json", tmp_path / "j"]
        with start("compare", path, *words) as compare:  # Traffic may differ in so short a run.
            output = compare.communicate(timeout=120)[0]
    assert (tmp_path / "j").exists(), output
    table = json.loads((tmp_path / "j").read_text())
    assert table["runs"] == {"sim": 3, "attach": 1}
    assert [cell["middle"] for cell in table["rows"][0]["cells"].values()] == [3, 1]


def test_run_without_attach_says_that_it_starts_a_cluster(tmp_path):
    (tmp_path / "one.yaml").write_text("cluster: {nodes: 1}\nduration: 1s")
    output = run("run", tmp_path / "one.yaml", "--on", "live")
    assert output.startswith("Starting a new cluster on live")


def test_clients_take_part_only_in_a_scenario_that_has_clients(cluster_at, tmp_path):
    path = tmp_path / "s.yaml"
    # A single server cannot lose its leadership. A new leader would give c2 five more minutes.
    with cluster_at("127.62.9.1", "-n", "1", "--clients", "2"):
        path.write_text("duration: 1s")
        assert "the scenario has no clients: c1 and c2." in run("run", path, "--attach", "local")
        path.write_text("""
            cluster: {product: nomad, zones: {a: 1, b: 0}, clients: 60}
            steps: [{block: {target: b, for: 35s}}]
            duration: 36s
        """)
        result = run_file(path, attach="local")
        assert [(one.client, one.was_running) for one in result.client_down_periods] == [
            ("c2", True)
        ]
        assert cluster_status()["faults"] == []
        path.write_text("cluster: {product: nomad, clients: 1}\nsteps: [block: c1]\nduration: 1s")
        run("run", path, "--attach", "local", "--keep-faults")
        faults = "http://127.62.9.2:4646/v1/swimnomad/faults"
        assert httpx.get(faults, trust_env=False).json() != {}
        run("cluster", "heal")
        assert httpx.get(faults, trust_env=False).json() == {}


@pytest.mark.parametrize(("flags", "status"), [((), 404), (("--no-acl",), 400)])
def test_own_token_without_a_token_is_no_server_error(cluster_at, flags, status):
    with cluster_at(f"127.62.{20 + len(flags)}.1", "-n", "1", *flags) as url:
        assert httpx.get(f"{url}/v1/acl/token/self", trust_env=False).status_code == status


def test_diagnose_reports_an_injected_fault_after_it_is_healed(cluster_at):
    with cluster_at("127.62.22.1", "-n", "3"):
        run("cluster", "partition", "s3")
        wait_for("s3 is marked failed", lambda: cluster_status()["nodes"][0]["alive_seen"] == 2)
        run("cluster", "heal")
        assert "Injected by swimnomad: partition s3 for" in run("diagnose", "--attach", "local")


def test_idle_traffic_is_within_the_predicted_range(cluster_at, tmp_path):
    (tmp_path / "idle.yaml").write_text("duration: 30s\nexpect: [{flaps: 0}]\n")
    with cluster_at("127.62.31.1", "-n", "5"):
        words = "--on", "sim", "--attach", "local", "--sim-runs", "20"
        assert "bytes sent by a node" in run("compare", tmp_path / "idle.yaml", *words)


def test_attached_run_does_not_claim_to_start_nodes(cluster_at, tmp_path):
    (tmp_path / "s.yaml").write_text("duration: 1s")
    with (
        cluster_at("127.62.120.1", "-n", "3", "--on", "sim"),
        start("compare", tmp_path / "s.yaml", "--attach=local", "--sim-runs=2") as process,
    ):
        output = process.communicate(timeout=300)[0]
    assert "attaching to 3 nodes" in output
    assert "starting" not in output

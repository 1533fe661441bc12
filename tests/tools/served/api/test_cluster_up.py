"""`cluster up --on sim`, and the other commands on that cluster."""

import os
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import httpx
import pytest

from swimnomad.live.cluster.control import read_control_port
from tests.cli.test_attach_local import cluster_at, cluster_status, run  # noqa: F401 - a fixture
from tests.containers.containers_support import wait_for

# ruff: noqa: F811 - that fixture
pytestmark = [pytest.mark.live, pytest.mark.real_clock, pytest.mark.long]


def get(url, timeout=60):
    return httpx.get(url, trust_env=False, timeout=timeout)


def test_commands_inject_and_undo_faults(cluster_at):
    with cluster_at("127.63.1.1", "--on", "sim", "--clients", "700", "--speed", "4") as url:
        members = get(f"{url}/v1/agent/members").json()["Members"]
        urls = {member["Name"][:2]: f"http://{member['Addr']}:4646" for member in members}
        assert get(f"{urls['s4']}/v1/agent/self").json()["config"]["NodeName"] == "s4"
        status = cluster_status()
        assert [node["node_status"] for node in status["nodes"][5:]] == ["ready"] * 700
        (leader,) = status["leaders"]
        follower = next(name for name in urls if name != leader)

        run("cluster", "partition", "leader")
        wait_for("another leader", lambda: cluster_status()["leaders"] not in ([], [leader]))
        run("cluster", "kill", "c9")
        run("cluster", "pause", follower)
        with pytest.raises(httpx.ReadTimeout):
            get(f"{urls[follower]}/v1/regions", timeout=0.5)
        with pytest.raises(httpx.ConnectError):
            get(status["nodes"][5 + 8]["http"])
        assert "c9 - stopped" in run("cluster", "status")
        assert run("cluster", "heal").count("Undone") == 3

        def is_whole():
            return [node["alive_seen"] for node in cluster_status()["nodes"][:5]] == [5] * 5

        wait_for("convergence", is_whole)
        assert "cluster leadership lost" in run("cluster", "logs", leader, "-n", "500")
        assert "has the speed" in run("run", "kill-one", "--attach", "local", status=1)
    with pytest.raises(httpx.ConnectError):
        get(url)


def test_scenario_and_diagnose_attach(cluster_at):
    with cluster_at("127.63.5.1", "--on", "sim", "-n", "3"):
        assert run("diagnose", "--attach", "local").startswith("Healthy")
        assert "passed: kill-one on the attached" in run("run", "kill-one", "--attach", "local")


def test_slow_machine_falls_behind_without_flaps(cluster_at):
    with cluster_at("127.63.6.1", "--on", "sim", "-n", "80", "--speed", "1000"):
        wait_for("the notice", lambda: "cannot keep up" in run("cluster", "status"))
        assert "Suspect" not in run("cluster", "logs")


def test_diagnose_does_not_expect_a_leader_of_nodes_that_only_gossip(cluster_at):
    with cluster_at("127.63.7.1", "--on", "sim", "-n", "65"):
        output = run("diagnose", "--attach", "local")
        assert output.startswith("Healthy")
        assert "leader" not in output


def test_control_port_needs_the_token_and_a_dead_simulator_is_reported(cluster_at):
    with cluster_at("127.63.8.1", "--on", "sim", "-n", "1"):
        status = cluster_status()
        directory = Path(status["directory"])
        assert (directory / "nodes/control.json").stat().st_mode & 0o077 == 0
        kill = {"type": "SignalNodes", "signals": [{"action": "kill", "node": "s1"}]}
        url = f"http://{read_control_port(directory).address}"
        assert httpx.post(url, json=kill, trust_env=False).status_code == 403
        with ExitStack() as stack:
            for _ in range(150):
                stack.enter_context(socket.create_connection(read_control_port(directory).address))
            assert cluster_status()["leaders"] == ["s1"]
        assert "already up" in run("cluster", "up", "--base", "127.63.8.1", status=1)
        os.kill(status["nodes"][0]["pid"], signal.SIGKILL)
        assert "`swimnomad cluster down`" in run("cluster", "status", status=1)


def test_soft_file_limit_is_raised_and_hard_limit_is_reported(cluster_at):
    def up(limit):
        words = "-m swimnomad cluster up --on sim --clients 300 --base 127.63.9.1 --detach"
        command = ["sh", "-c", f'ulimit {limit} 256; exec "$0" {words}', sys.executable]
        return subprocess.run(command, capture_output=True, text=True, timeout=300)

    (line,) = up("-n").stderr.splitlines()
    assert line.endswith("use fewer nodes, or raise it as root with `ulimit -Hn 648`")
    assert up("-Sn").returncode == 0
    assert run("cluster", "down") == "Stopped 305 agents"


def test_leader_is_unknown_if_its_server_rejects_the_request(cluster_at):
    with cluster_at("127.63.12.1", "--on", "sim", "-n", "1"), ExitStack() as stack:
        for _ in range(100):  # The limit for one client address.
            stack.enter_context(socket.create_connection(("127.63.12.1", 4646)))
        assert "Leader: unknown" in run("cluster", "status")

"""`swimnomad cluster` with real agents; each test stops the processes it starts."""

import json
import signal
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import psutil
import pytest

from swimnomad.live.runtime.processes import mark_of
from tests.cli.cli_support import CommandLine, Outcome
from tests.cli.test_end_to_end import PROGRAM, STOP_SECONDS, Machine, lines_until

pytestmark = pytest.mark.live


class Commands:
    """Runs `swimnomad cluster` with a temporary home directory.

    Commands that start agents run as processes; all others run in-process, which is faster.
    """

    def __init__(self, machine: Machine, here: CommandLine) -> None:
        self.machine = machine
        self._here = here
        here.environment.setenv("XDG_STATE_HOME", str(machine.home / "state"))

    def done(self, words: str) -> str:
        """Run a command, assert that it succeeds without errors, and return its output."""
        if words.startswith(("up", "restart")):
            process = self.machine.run("cluster", *words.split())
            outcome = Outcome(process.returncode, process.stdout, process.stderr)
        else:
            outcome = self._here("cluster", *words.split())
        assert (outcome.status, outcome.err) == (0, ""), outcome
        return outcome.out

    def refused(self, words: str, status: int = 1) -> str:
        """Run a command that must fail, and return its one-line error."""
        outcome = self._here("cluster", *words.split())
        assert (outcome.status, outcome.out) == (status, ""), outcome
        outcome.assert_one_line()
        return outcome.err

    def status(self, words: str = "") -> dict[str, dict[str, Any]]:
        """Return the nodes of a cluster by name."""
        listed = json.loads(self.done(f"status --json {words}"))["nodes"]
        return {node["name"]: node for node in listed}

    def states(self, words: str = "") -> dict[str, str]:
        """Return the state of each process in a cluster."""
        return {name: node["state"] for name, node in self.status(words).items()}


@pytest.fixture
def cluster(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> Iterator[Commands]:
    machine = Machine(tmp_path)
    yield Commands(machine, CommandLine(capsys, monkeypatch))
    machine.kill_agents()


@pytest.mark.real_clock
def test_up_returns_only_once_there_is_a_leader(cluster: Commands) -> None:
    cluster.done("up -n 3 --profile lan --base 127.0.121.101 --detach")
    assert len(json.loads(cluster.done("status --json"))["leaders"]) == 1


@pytest.mark.real_clock
@pytest.mark.parametrize(("on", "base"), [("live", "127.0.121.111"), ("sim", "127.0.121.121")])
def test_profile_of_nomad_removes_dead_servers(cluster: Commands, on: str, base: str) -> None:
    cluster.done(f"up -n 1 --on {on} --profile nomad --base {base} --detach")
    url = f"http://{base}:4646/v1/operator/autopilot/configuration"
    assert httpx.get(url, trust_env=False).json()["CleanupDeadServers"]
    cluster.done("down")


@pytest.mark.real_clock
def test_killed_agents_restart_with_their_settings(cluster: Commands) -> None:
    up = cluster.done("up -n 2 --clients 1 --base 127.0.121.1 --detach")
    assert "http://127.0.121.3:4646  ready" in up
    before = cluster.status()
    assert {name: (node["role"], node["http"]) for name, node in before.items()} == {
        "s1": ("server", "http://127.0.121.1:4646"),
        "s2": ("server", "http://127.0.121.2:4646"),
        "c1": ("client", "http://127.0.121.3:4646"),
    }
    assert [node["alive_seen"] for node in before.values()] == [2, 2, None]
    assert [node["node_status"] for node in before.values()] == [None, None, "ready"]
    commands = {name: psutil.Process(node["pid"]).cmdline() for name, node in before.items()}
    [node] = (cluster.machine.home / "state").glob("**/c1/data/client/client-id")
    node_id = node.read_text()

    assert "'S2'; did you mean 's2'?" in cluster.refused("kill s1 S2", 2)
    assert "unknown node 'x'; nodes: s1, s2 and c1" in cluster.refused("logs x", 2)
    killed = cluster.done("kill s2.global c1 c1")
    pids = {name: node["pid"] for name, node in before.items()}
    assert killed == f"Killed s2 (process {pids['s2']})\nKilled c1 (process {pids['c1']})\n"
    assert cluster.states() == {"s1": "running", "s2": "stopped", "c1": "stopped"}
    assert "s2 is already stopped" in cluster.refused("kill s1 s2")
    assert cluster.states()["s1"] == "running"

    # Run concurrently: neither command may overwrite the other's state.
    starts = [cluster.machine.running("cluster", "restart", name) for name in ("s2", "c1")]
    with starts[0] as one, starts[1] as other:
        for process in (one, other):
            output, _ = process.communicate(timeout=STOP_SECONDS)
            *notes, started = output.splitlines()
            assert started.startswith("Started "), output
            assert all(note.endswith("waiting for it") for note in notes), output
    after = cluster.status()
    assert after["c1"]["node_status"] == "ready"
    assert node.read_text() == node_id
    for name, node_after in after.items():
        assert node_after["http"] == before[name]["http"]
        assert psutil.Process(node_after["pid"]).cmdline() == commands[name]

    assert cluster.done("pause s2 c1").startswith("Paused s2 (process ")
    assert cluster.states() == {"s1": "running", "s2": "paused", "c1": "paused"}
    assert cluster.done("resume s2 c1").count("Resumed") == 2
    assert "s2 is not paused" in cluster.refused("resume s2")
    assert cluster.done("down") == "Stopped 3 agents\n"
    assert cluster.machine.agents() == []


@pytest.mark.real_clock
def test_logs_command_tails_the_log(cluster: Commands) -> None:
    cluster.done("up -n 1 --clients 1 --base 127.0.122.1 --detach")
    [log] = (cluster.machine.home / "state").glob("**/s1/log")
    with log.open("ab") as file:
        file.write(b"one\n\x1b[2Jtwo\n")
        file.flush()
        assert cluster.done("logs s1 -n 2") == "one\n\\x1b[2Jtwo\n"
        both = cluster.done("logs -n 1").splitlines()
        assert both[0] == "s1 | \\x1b[2Jtwo"
        assert both[1].startswith("c1 | ")
        with cluster.machine.running("cluster", "logs", "s1", "--follow", "-n", "1") as follower:
            lines_until(follower, "two")
            file.write(b"three\n")
            file.flush()
            lines_until(follower, "three")
            follower.send_signal(signal.SIGINT)
            follower.communicate(timeout=STOP_SECONDS)
            assert follower.returncode == 0
    with cluster.machine.running("cluster", "logs", "s1", "--follow") as follower:
        lines_until(follower, "three")
        assert cluster.done("down") == "Stopped 2 agents\n"
        follower.communicate(timeout=STOP_SECONDS)
        assert follower.returncode == 0


@pytest.mark.real_clock
def test_multiple_clusters_run_concurrently(cluster: Commands) -> None:
    one, other = "--base 127.0.123.1", "--base 127.0.124.1"
    cluster.done(f"up -n 2 {one} --detach")
    overlap = cluster.refused("up -n 2 --base 127.0.123.2 --detach")
    assert "127.0.123.2 to 127.0.123.3 overlaps the cluster at 127.0.123.1 to" in overlap
    assert "a cluster is already up at 127.0.123.1" in cluster.refused(f"up {one}")
    cluster.done(f"up -n 1 {other} --detach")
    for words in ("status", "down", "kill s1", "restart s1", "logs s1"):
        both = "there are 2 clusters, at 127.0.123.1 (2 agents), 127.0.124.1 (1 agent)"
        assert both in cluster.refused(words)
    assert "no cluster is up at 127.0.125.1" in cluster.refused("status --base 127.0.125.1")
    assert "'here'" in cluster.refused("status --base here", 2)

    cluster.done(f"kill s1 {other}")
    assert cluster.states(other) == {"s1": "stopped"}
    assert cluster.states() == {
        "s1": "running",
        "s2": "running",
    }  # Defaults to the only running cluster.
    assert "Started s1" in cluster.done(f"restart s1 {other}")
    assert cluster.done(f"down {one}") == "Stopped 2 agents\n"
    assert cluster.states() == {"s1": "running"}
    assert cluster.done("down") == "Stopped 1 agent\n"
    assert cluster.machine.agents() == []


@pytest.mark.real_clock
def test_cluster_started_by_older_version_can_only_be_stopped(cluster: Commands) -> None:
    """Uses a version 0.1.0 state file, with the node's command and process replaced."""
    directory = cluster.machine.home / "state" / "swimnomad" / "cluster"
    data = directory / "nodes" / "s1" / "data"
    words = ["agent", "--server", "--node", "s1", "--bind", "127.0.126.1", "--data-dir", str(data)]
    data.parent.mkdir(parents=True)
    with cluster.machine.running(*words) as process:
        lines_until(process, "agent started")
        mark = mark_of(process.pid)
        assert mark is not None
        node = {
            "name": "s1",
            "place": {"host": "127.0.126.1", "ports": {"http": 4646, "rpc": 4647, "serf": 4648}},
            "command": [*PROGRAM, *words],
            "process": {"pid": mark.pid, "start": mark.start},
            "paused": False,
            "label": "",
            "enter": [],
        }
        state = {"version": 1, "profile": "local", "nodes": [node]}
        (directory / "cluster.json").write_text(json.dumps(state))
        assert "run `swimnomad cluster down`" in cluster.refused("kill s1", 2)
        cluster.done("up -n 1 --base 127.0.127.1 --detach")
        assert cluster.done("down --base 127.0.126.1") == "Stopped 1 agent\n"
        process.wait(STOP_SECONDS)
    assert cluster.done("down") == "Stopped 1 agent\n"
    assert cluster.machine.agents() == []


@pytest.mark.real_clock
def test_ctrl_c_also_stops_restarted_agents(cluster: Commands) -> None:
    with cluster.machine.running("cluster", "up", "-n", "1", "--base", "127.0.128.1") as process:
        lines_until(process, "Ctrl-C")
        cluster.done("kill s1")
        assert cluster.states() == {"s1": "stopped"}
        cluster.done("restart s1")
        process.send_signal(signal.SIGINT)
        output, _ = process.communicate(timeout=STOP_SECONDS)
        assert output == "Stopped 1 agent\n"
    assert cluster.machine.agents() == []


@pytest.mark.real_clock
def test_foreground_cluster_exits_on_cluster_down(
    cluster: Commands,
) -> None:
    with cluster.machine.running("cluster", "up", "-n", "1", "--base", "127.0.129.1") as process:
        lines_until(process, "Ctrl-C")
        cluster.done("down")
        output, _ = process.communicate(timeout=STOP_SECONDS)
        assert (process.returncode, output) == (0, "The cluster was stopped by another command\n")


@pytest.mark.real_clock
def test_failed_start_leaks_no_processes(cluster: Commands) -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.130.2", 7373))
        taken.listen()
        error = cluster.refused("up -n 2 --serf-rpc --base 127.0.130.1")
    assert "node s2 stopped with status 1" in error
    assert error.endswith("127.0.130.2:7373: address already in use\n")
    assert cluster.machine.agents() == []
    assert "no cluster is up" in cluster.refused("status")
